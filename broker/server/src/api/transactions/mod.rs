//! What producers with a transactional id ask, and brokers of each other for their sake (KIP-98, KIP-890).

pub(crate) mod add_offsets;
pub(crate) mod add_partitions;
pub(crate) mod describe;
pub(crate) mod end;
pub(crate) mod init_producer_id;
pub(crate) mod list;
pub(crate) mod offset_commit;
pub(crate) mod verification;
pub(crate) mod write_markers;

use model::ProducerId;
use protocol::messages::{TransactionalId, WireProducerId};
use roles::transaction::Writer;

pub(crate) use self::verification::join;

/// Since KIP-588 clients know that they can be fenced; before, they were told that their epoch was not valid.
const KNOWS_FENCED: i16 = 2;

fn writer(id: &TransactionalId, producer: WireProducerId, epoch: i16) -> Writer {
    Writer { id: id.as_str().into(), producer: ProducerId(producer.0), epoch }
}
