//! Where the idempotent producers of an old cluster continue. `old/logs` writes the same state into the partitions.

use model::ProducerId;
use scenarios::Scenario;

/// Far above the ids that the controller allocates during a run.
const IDEMPOTENT_IDS: i64 = 1 << 40;

/// An idempotent producer that has been writing since long before the run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OldProducer {
    pub(crate) id: ProducerId,
    pub(crate) epoch: i16,
    /// The same in each partition that its topic is created with.
    pub(crate) next_sequence: i32,
}

/// The past of the run's producer with this number, from 1, if it is idempotent.
pub(crate) fn old_producer(scenario: &Scenario, number: u32) -> Option<OldProducer> {
    let scenarios::Old { epochs_left, sequences_left, .. } = scenario.old;
    epochs_left.or(sequences_left)?;
    Some(OldProducer {
        id: ProducerId(IDEMPOTENT_IDS + i64::from(number)),
        epoch: epochs_left.map_or(0, |left| i16::MAX - i16::try_from(left).unwrap_or(i16::MAX)),
        next_sequence: sequences_left.map_or(1, |left| i32::MAX - i32::try_from(left).unwrap_or(i32::MAX) + 1),
    })
}
