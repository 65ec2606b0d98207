//! A transactional batch is appended once its transaction is verified, and in its producer's order.

use std::sync::Arc;

use host::Host;
use model::Bug;
use protocol::ErrorCode;
use roles::group::Name;
use roles::replica::Acks;
use roles::transaction::Writer;

use super::{Accepted, Append, Refused};
use crate::api::Services;
use crate::api::transactions::{ClientSupport, verify_partition};
use crate::replication::partition::{Partition, Transaction};

pub(super) struct Batch<H: Host> {
    pub(super) writer: Writer,
    /// Of its first record.
    pub(super) sequence: i32,
    pub(super) topic: Name,
    pub(super) partition: Arc<Partition<H>>,
    /// `None` if the value is invalid.
    pub(super) acks: Option<Acks>,
    /// As in Kafka, an invalid batch is refused only after the verification, which may add its partition.
    pub(super) append: Result<Append<H>, Refused>,
}

impl<H: Host> Batch<H> {
    pub(super) fn append(self, services: &Arc<Services<H>>, version: i16) -> Result<Accepted, Refused> {
        let Batch { writer, sequence, topic, partition, acks, append } = self;
        if partition.leads().is_none() {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        let (producer, epoch) = (writer.producer, writer.epoch);
        let (key, transaction) = ((partition.id, producer), partition.transaction_of(producer, epoch, sequence));
        if transaction == Transaction::Fenced && !services.host.planted().has(Bug::UnverifiedTransaction) {
            return Err(ErrorCode::InvalidProducerEpoch.into());
        }
        if !transaction.needs_verification() && services.append_order.is_free(key) {
            return append?.now(transaction).map(Accepted::Now);
        }
        if acks == Some(Acks::None) {
            // No response would wait for the verification, so the next request could overtake it.
            return Err(Refused::new(ErrorCode::InvalidRequiredAcks, "a transaction cannot begin with acks=0"));
        }
        let (services, mut permit) = (services.clone(), services.append_order.take(key));
        Ok(Accepted::Deferred(Box::pin(async move {
            permit.ready().await;
            let mut transaction = partition.transaction_of(producer, epoch, sequence);
            if !services.host.planted().has(Bug::UnverifiedTransaction) {
                let (place, support) = ((topic, partition.id.index), ClientSupport::of_produce(version));
                transaction =
                    verify_partition(&services, &writer, place, transaction, support).await.map_err(refusal)?;
            }
            append?.now(transaction)
        })))
    }
}

fn refusal(code: i16) -> Refused {
    match ErrorCode::try_from_code(code).unwrap_or(ErrorCode::UnknownServerError) {
        error @ ErrorCode::InvalidTxnState => Refused::new(error, "the partition was not added to the transaction"),
        error @ ErrorCode::NotEnoughReplicas => Refused::new(error, "the transaction coordinator is not available"),
        error => error.into(),
    }
}
