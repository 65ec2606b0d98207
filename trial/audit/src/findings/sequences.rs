//! Idempotent producers that give different batches one sequence number. The broker must take the second for a retry
//! of the first, so it acknowledges records that it does not write (KIP-98).

use model::sorted::SortedMap;
use model::text::counted;

use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::traffic::{Send, Traffic};
use crate::trail::Subject;

/// The attempts that share their sequence numbers, where they do not all have the same records.
pub(crate) fn conflicts(traffic: &Traffic) -> impl Iterator<Item = Vec<&Send>> {
    let mut by_sequence: SortedMap<_, Vec<&Send>> = SortedMap::new();
    for send in traffic.sends.iter().filter(|send| send.sequence.is_some()) {
        by_sequence.entry((&send.partition, send.sequence, send.records.len())).or_default().push(send);
    }
    by_sequence.into_values().filter(|sends| sends.iter().any(|send| !send.hashes().eq(sends[0].hashes())))
}

/// `stored` gives the hash of the record at an offset of a send's partition, if that is known.
pub(super) fn reused(traffic: &Traffic, stored: impl Fn(&Send, i64) -> Option<u64>) -> Option<Finding> {
    let mut instances = SortedMap::new();
    for sends in conflicts(traffic) {
        let acknowledged = sends.iter().filter(|send| traffic.is_confirmed(send.outcome, send.transaction));
        for send in acknowledged {
            let (Some(base), Some((producer, epoch, sequence))) = (send.base_offset, send.sequence) else { continue };
            let first = sends.iter().find(|other| other.base_offset == Some(base)).unwrap_or(send);
            for ((offset, record), earlier) in (base..).zip(&send.records).zip(first.hashes()) {
                if stored(send, offset).unwrap_or(earlier) == record.hash {
                    continue;
                }
                let text = format!(
                    "{} to {} from {} at {}: sequence {sequence} of producer {producer} in epoch {epoch} was that of \
                     the record at offset {offset}",
                    record.label(),
                    send.partition,
                    traffic.clients[send.client],
                    traffic.clock(send.sent)
                );
                let cause = Cause::Interrupted { client: send.client, from: sends[0].sent, to: send.sent };
                let subject = Subject::written_by(&[sends[0], send]);
                instances
                    .insert((&send.partition, offset, record.hash), Instance { at: send.sent, text, cause, subject });
            }
        }
    }
    finding(traffic, Kind::ReusedSequence, instances.into_values().collect(), |count| {
        format!("the client library reused a sequence number, and so lost {}", counted(count, "acknowledged record"))
    })
}
