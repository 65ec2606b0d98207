//! The quorum's own requests: Vote, BeginQuorumEpoch, EndQuorumEpoch, FetchSnapshot, and Fetch of the metadata log.

use std::sync::Arc;

use host::Host;
use protocol::Request;

use crate::api::dispatch::{Answer, Reply};
use crate::cluster::Cluster;

pub(crate) fn handle<H: Host>(cluster: &Arc<Cluster<H>>, version: i16, request: Request) -> Answer {
    let metadata = cluster.metadata.clone();
    Answer::Later(Box::pin(async move { metadata.handle(version, request).await.map(Reply::from) }))
}
