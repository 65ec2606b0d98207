//! The super user that the cluster starts with. Its password keeps changing, and its clients keep trying the old ones.
//!
//! A starting node may take it for another voter and accept its login for the time being. So a password counts as
//! accepted once a request has been served.

use client::{CallError, Channel};
use evidence::Seen;
use model::ScramCredential;
use protocol::messages::DescribeLogDirsRequest;

use super::guest::{TIMEOUT, Visit};
use crate::cluster::security::{FIRST_ADMIN, FIRST_ADMIN_MECHANISM};

impl Visit<'_> {
    pub(super) async fn try_old_password(&mut self) -> Result<(), CallError> {
        let initial = *ScramCredential::ITERATIONS.start();
        let newest = self.guest.passwords.lock().get(FIRST_ADMIN).copied().unwrap_or(initial);
        let iterations =
            Some(initial.max([initial, newest - 2, newest - 1, newest - 1, newest][self.below(5) as usize]));
        let (security, sent) = (self.security(iterations), self.host.world_time());
        let is_accepted = match Channel::connect_securely(self.host, self.broker, FIRST_ADMIN, &security, TIMEOUT).await
        {
            Ok(mut channel) => channel.call(4, &DescribeLogDirsRequest::default(), TIMEOUT).await.map(|_| true)?,
            Err(CallError::Authentication(_)) => false,
            Err(other) => return Err(other),
        };
        self.sent = sent;
        self.record(Seen::ScramLogin { mechanism: FIRST_ADMIN_MECHANISM, iterations, is_accepted });
        Ok(())
    }
}
