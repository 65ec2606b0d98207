//! A broker at an address.

use host::real::RealHost;
use model::Endpoint;
use tokio::runtime::{Builder, Runtime};

use crate::judge::Broker;
use crate::program::{Program, Reply};
use crate::session::{Error, Pace, Session};
use crate::wire::Versions;

/// Cleans up after each program, and deletes its own topic when it is dropped.
pub struct Remote {
    session: Session<RealHost>,
    runtime: Runtime,
}

impl Remote {
    /// # Errors
    /// See [`Session::open`].
    pub fn open(endpoint: &Endpoint) -> Result<Remote, Error> {
        let failed =
            |error: std::io::Error| Error::Unreachable { endpoint: endpoint.clone(), reason: error.to_string() };
        let runtime = Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let session = runtime.block_on(async {
            // No file is used, but every host has a directory.
            Session::open(RealHost::new(".").map_err(failed)?, endpoint.clone()).await
        })?;
        Ok(Remote { session, runtime })
    }

    pub fn versions(&self) -> &Versions {
        self.session.versions()
    }

    pub fn has_logins(&self) -> bool {
        self.session.has_logins()
    }

    pub fn auto_creates_topics(&self) -> bool {
        self.session.auto_creates_topics()
    }
}

impl Broker for Remote {
    fn run(&mut self, program: &Program, pace: Pace) -> Result<Vec<Reply>, Error> {
        self.runtime.block_on(async {
            let replies = self.session.run(program, pace).await;
            // If the program has killed the broker, its replies say so.
            let _unreachable = self.session.clean_up().await;
            replies
        })
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        let _unreachable = self.runtime.block_on(self.session.close());
    }
}
