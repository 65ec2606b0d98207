//! Share groups get nothing above the high watermark; with `read_committed`, nothing of an open or aborted transaction.

use model::{ShareEvent, ShareStep};

use super::{Leader, Rule};
use crate::trace::world::Visibility;

#[derive(Clone, Default)]
pub(crate) struct OnlyCommitted;

impl Rule for OnlyCommitted {
    const NAME: &'static str = "share groups get only committed records";
    const REMEMBERS: bool = false;

    fn observe(&mut self, event: &ShareEvent, &Leader { world, partition, node }: &Leader<'_>) -> Result<bool, String> {
        let ShareStep::Acquired { offsets, read_committed, .. } = &event.step else { return Ok(false) };
        let Some(replica) = world.replica(partition, node) else { return Ok(false) };
        let high_watermark = world.high_watermark(partition);
        if high_watermark < offsets.end {
            return Err(format!(
                "delivers offset {}, but the high watermark is {high_watermark}",
                offsets.end.plus(-1)
            ));
        }
        for batch in replica.log.overlapping(offsets.start, offsets.end).filter(|_| *read_committed) {
            let state = match replica.transactions.visibility(batch.base, high_watermark) {
                Some(Visibility::Open) => "open",
                Some(Visibility::Aborted) => "aborted",
                Some(Visibility::Visible | Visibility::Marker) | None => continue,
            };
            return Err(format!("delivers offset {}, whose transaction is {state}", batch.base.max(offsets.start)));
        }
        Ok(true)
    }
}
