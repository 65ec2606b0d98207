//! One file an API: a request of the wire in, a response of the wire out.

pub(crate) mod admin;
pub(crate) mod asked;
pub(crate) mod controller;
pub(crate) mod discovery;
pub(crate) mod dispatch;
pub(crate) mod forward;
pub(crate) mod groups;
pub(crate) mod records;
pub(crate) mod transactions;

use model::BrokerId;
use protocol::messages;

/// A broker's id as the wire says it; -1 for none.
fn wire_id(id: Option<BrokerId>) -> messages::BrokerId {
    messages::BrokerId(id.map_or(-1, |id| id.0))
}

fn wire_ids(ids: &[BrokerId]) -> Vec<messages::BrokerId> {
    ids.iter().map(|id| messages::BrokerId(id.0)).collect()
}
