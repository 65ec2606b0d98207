//! Requests of transactional producers, and those that brokers send each other on their behalf (KIP-98, KIP-890).

mod add_offsets;
pub(super) mod add_partitions;
mod describe;
mod end;
mod init_producer_id;
mod list;
mod offset_commit;
mod verification;
mod verification_queue;
mod write_markers;

use std::sync::Arc;

use host::Host;
use model::ProducerId;
use protocol::messages::{TransactionalId, WireProducerId};
use roles::transaction::{Answer, Ask, Refusal, Transactions, Writer};

pub(super) use self::verification::{ClientSupport, verify_partition};
pub(super) use self::verification_queue::Verifications;
use super::Services;
use crate::coordinator::CoordinatorError;

/// First version with PRODUCER_FENCED (KIP-588). Earlier ones get INVALID_PRODUCER_EPOCH.
const PRODUCER_FENCED_SINCE: i16 = 2;

fn writer(id: &TransactionalId, producer: WireProducerId, epoch: i16) -> Writer {
    Writer { id: id.as_str().into(), producer: ProducerId(producer.0), epoch }
}

/// Queues a producer's request for its coordinator.
fn send<H: Host>(
    services: &Arc<Services<H>>,
    request: Ask,
) -> impl Future<Output = Result<Answer, CoordinatorError<Refusal>>> + Send + use<H> {
    services.coordinators.send::<Transactions>(request)
}

/// Sends a request that may need a new producer id, and repeats it with one if it does. Most do not, and these work
/// without a controller.
async fn send_with_producer_id<H: Host>(
    services: &Arc<Services<H>>,
    knows_fenced: bool,
    request: impl Fn(Option<ProducerId>) -> Ask,
) -> Result<Answer, i16> {
    let mut result = send(services, request(None)).await;
    if result == Err(CoordinatorError::Refused(Refusal::NeedsProducerId)) {
        let spare = services.cluster.next_producer_id().await?;
        result = send(services, request(Some(spare))).await;
    }
    result.map_err(|error| error.transaction_code(knows_fenced))
}
