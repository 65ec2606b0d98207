//! Readers get past what compaction took: an answer from which it took records brings the next ones there are, or leads to the end of what is
//! committed.
//!
//! Broken if a client is given batches that hold no record, and that end below the high watermark which came with them. Clients of Kafka
//! take such an answer for a record that did not fit, or ask for the same again.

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
        if *records == 0 && to < high_watermark {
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
