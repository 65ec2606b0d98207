//! What ListOffsets and OffsetForLeaderEpoch may return.

use evidence::audit::EdgeKind;
use model::{LeaderEpoch, Offset};

use super::{Exchange, within};

impl Exchange<'_> {
    pub(super) fn judge_offset(&self, offset: Offset, epoch: LeaderEpoch) -> Result<(), String> {
        let (current, log) = (self.before.role.epoch, &self.replica.log);
        let allowed_epochs = match self.request.kind {
            EdgeKind::Earliest => {
                within("the offset", offset, self.log_starts())?;
                log.holding(offset).map_or(LeaderEpoch::NONE..=current, |batch| batch.epoch..=batch.epoch)
            }
            EdgeKind::Latest => {
                let committed = self.high_watermarks();
                if *committed.end() < self.replica.leading_from {
                    let began = self.replica.leading_from;
                    return Err(format!(
                        "the error must be OffsetNotAvailable while {began} is not committed (KIP-207)"
                    ));
                }
                let stable = || self.last_stable_offsets(*committed.end());
                within("the offset", offset, if self.request.read_committed { stable() } else { committed.clone() })?;
                current..=current
            }
            // `lookups by time find the first record` judges which record it is.
            EdgeKind::AtTime(_) if offset == Offset(-1) => LeaderEpoch::NONE..=LeaderEpoch::NONE,
            EdgeKind::AtTime(_) => {
                let committed = *self.high_watermarks().end();
                let end =
                    if self.request.read_committed { *self.last_stable_offsets(committed).end() } else { committed };
                within("the offset", offset, *self.log_starts().start()..=end.plus(-1))?;
                log.holding(offset).map_or(LeaderEpoch::NONE..=current, |batch| batch.epoch..=batch.epoch)
            }
            EdgeKind::EndOf(asked) if current < asked => {
                within("the offset", offset, Offset(-1)..=Offset(-1))?;
                LeaderEpoch::NONE..=LeaderEpoch::NONE
            }
            EdgeKind::EndOf(asked) if asked == current => {
                within("the offset", offset, self.before.end..=self.replica.end)?;
                current..=current
            }
            EdgeKind::EndOf(asked) => {
                let later = log.overlapping(Offset::ZERO, self.replica.end).find(|batch| asked < batch.epoch);
                let end = later.map_or(self.replica.leading_from, |batch| batch.base);
                // Otherwise the epoch has ended in a part of the log that is deleted or not traced.
                let Some(last) = log.holding(end.plus(-1)).filter(|_| self.replica.start < end) else { return Ok(()) };
                within("the offset", offset, end..=end)?;
                // An epoch without records leaves no entry in the leader epoch cache.
                last.epoch..=last.epoch
            }
            EdgeKind::Fetch(_) | EdgeKind::Metadata | EdgeKind::Produce(_) => return Ok(()),
        };
        let number = |epoch: &LeaderEpoch| Offset(epoch.0.into());
        within("the epoch", number(&epoch), number(allowed_epochs.start())..=number(allowed_epochs.end()))
    }
}
