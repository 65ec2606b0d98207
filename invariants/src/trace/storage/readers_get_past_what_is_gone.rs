//! Consumers get past compacted ranges: a fetch response has the next remaining records, or reaches the high watermark.
//!
//! Violated if a response has only empty batches that end below its high watermark. Kafka clients take that for an
//! oversized record, or repeat the same fetch. A repair can leave such batches just below the last stable offset, where
//! a `read_committed` response must end.

use evidence::{Entry, What};
use model::Event;

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ReadersGetPastWhatIsGone {
    judged: u64,
}

impl Invariant for ReadersGetPastWhatIsGone {
    fn name(&self) -> &'static str {
        "readers get past what compaction took"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let What::Witnessed(Event::CompactedRead { partition, from, to, records, high_watermark }) = &entry.what else {
            return Ok(());
        };
        self.judged += 1;
        let is_stable_end =
            || before.replicas(*partition).any(|(_, one)| one.transactions.stable_offset(*high_watermark) == *to);
        if *records == 0 && to < high_watermark && !is_stable_end() {
            let (words, name) = (before.words(*partition), before.name(node));
            return Err(format!(
                "{words}: {name} fetched from offset {from} and got only empty batches up to {to}, although the high \
                 watermark is {high_watermark}"
            ));
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
