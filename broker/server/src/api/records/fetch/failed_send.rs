//! Finds out whether records could not be sent from their file because of a disk error.

use host::{FileRange, Host, on_disk};
use model::PartitionId;
use protocol::messages::topic_id;
use protocol::wire::Response;
use storage::StorageError;

use crate::api::Services;

/// Called when the records of the partition at `position` in a response could not be sent from their file. Reads them
/// again and reports a disk error to the replica manager, or else the client would retry forever.
pub(crate) async fn check_failed_send<H: Host>(
    services: &Services<H>,
    response: &Response,
    position: usize,
    range: &FileRange,
) {
    let Response::Fetch(response) = response else { return };
    let unsent = response
        .responses
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |data| (topic, data.partition_index)))
        .nth(position);
    let Some((topic, index)) = unsent else { return };
    let id = match topic.topic_id.is_nil() {
        false => Some(topic_id(topic.topic_id)),
        true => services.cluster.applied.borrow().topic_by_name(&topic.topic).map(|topic| topic.id),
    };
    let Some(partition) = id.and_then(|topic| services.replicas.partition(PartitionId { topic, index })) else {
        return;
    };
    let (directory, own) = (services.replicas.directories.path(partition.directory()), range.clone());
    match on_disk(&services.host, directory, async move { own.read().map(|_| ()) }).await {
        // A range that has been truncated in the meantime is not a disk error.
        Err(error) if error.kind() != std::io::ErrorKind::UnexpectedEof => {
            model::reached!("records could not be read while they were sent");
            let (file, position) = (format!("{directory}/{}", partition.id), range.position());
            let unreadable = StorageError::Unreadable { file, position, reason: error.to_string() };
            services.replicas.handle_error(partition.id, &unreadable.into());
        }
        Ok(()) | Err(_) => {}
    }
}
