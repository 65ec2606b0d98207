//! Requests of transactional producers, and those that brokers send each other on their behalf (KIP-98, KIP-890).

mod add_offsets;
mod add_partitions;
mod describe;
mod end;
mod init_producer_id;
mod list;
mod offset_commit;
mod verification;
mod write_markers;

use model::ProducerId;
use protocol::messages::{TransactionalId, WireProducerId};
use roles::transaction::Writer;

pub(super) use self::verification::verify_partition;

/// First version with PRODUCER_FENCED (KIP-588). Earlier ones get INVALID_PRODUCER_EPOCH.
const PRODUCER_FENCED_SINCE: i16 = 2;

fn writer(id: &TransactionalId, producer: WireProducerId, epoch: i16) -> Writer {
    Writer { id: id.as_str().into(), producer: ProducerId(producer.0), epoch }
}
