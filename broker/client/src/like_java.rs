//! The mode in which the simulator's clients react to failures as Kafka's Java clients do.
//!
//! | | usually | like Java |
//! |---|---|---|
//! | metadata comes from | the same broker, until a request fails | any broker that responds |
//! | `metadata.max.age.ms` | applies to `acks=0` and to followers | always causes a refresh |
//! | a batch takes records | for `linger.ms` | until it can be sent |
//! | `retries` | on or off | counts the attempts that were sent |
//! | a poll returns | all that has arrived | up to `max.poll.records` |
//! | an auto-commit | blocks the poll | runs in the background |
//! | a committed offset in a truncated log | is reset if it is out of range | moves to where the log diverges |
//! | a silent coordinator | ends the membership | is looked up again |
//! | a member rejoins | at once | at its next poll, with heartbeats until then |

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::Endpoint;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use protocol::messages::AnyRequest;

use crate::node::Node;
use crate::{ClientError, Cluster};

/// The next broker is asked too if there is no response by then.
const NEXT_BROKER_AFTER: Duration = Duration::from_millis(100);

/// What the parts of one client share in this mode. Java has one connection to a broker where we have several.
pub(crate) struct LikeJava<H: Host> {
    idle: Mutex<SortedMap<Endpoint, Node<H>>>,
    /// How often a connection to the coordinator has failed. That ends the others too.
    pub(crate) coordinator_failures: AtomicU64,
}

impl<H: Host> LikeJava<H> {
    pub(crate) fn new() -> LikeJava<H> {
        LikeJava { idle: Mutex::default(), coordinator_failures: AtomicU64::new(0) }
    }

    /// Java asks the broker with the fewest requests in flight, and so avoids one that has stopped responding.
    pub(crate) async fn ask_any<R: AnyRequest + Sync>(
        &self,
        cluster: &Cluster<H>,
        request: impl Fn(i16) -> R,
    ) -> Result<(Endpoint, R::Response), ClientError> {
        let (mut candidates, mut attempts) = (cluster.candidates().into_iter(), FuturesUnordered::new());
        let mut last = ClientError::NoBootstrap;
        loop {
            if let Some(endpoint) = candidates.next() {
                attempts.push(self.ask(cluster, endpoint, &request));
            }
            tokio::select! {
                biased;
                result = attempts.next() => match result {
                    Some(Ok(response)) => return Ok(response),
                    Some(Err(error)) => last = error,
                    None => return Err(last),
                },
                () = cluster.host().sleep(NEXT_BROKER_AFTER), if 0 < candidates.len() => {}
            }
        }
    }

    async fn ask<R: AnyRequest + Sync>(
        &self,
        cluster: &Cluster<H>,
        endpoint: Endpoint,
        request: &impl Fn(i16) -> R,
    ) -> Result<(Endpoint, R::Response), ClientError> {
        let idle = self.idle.lock().remove(&endpoint);
        let mut node = match idle.and_then(|mut node| node.channel.is_open().then_some(node)) {
            Some(node) => node,
            None => cluster.connect(&endpoint).await.map_err(ClientError::NoBroker)?,
        };
        let response = node.ask(request, cluster.config().request_timeout).await?;
        self.idle.lock().insert(endpoint.clone(), node);
        Ok((endpoint, response))
    }
}
