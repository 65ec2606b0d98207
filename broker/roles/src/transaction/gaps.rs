//! Transactional ids whose latest records may be lost in a damaged log.
//!
//! Each record has the whole state of its id, so an id with a record after the gap has lost nothing. Any other id may
//! have opened a transaction or added partitions in the gap. Its producer is fenced, or the coordinator could
//! acknowledge a commit that some partitions never see. The fencing records follow the gap, so the next coordinator
//! does not fence it again.

use super::{Output, Record, State, Status, Transactions};
use crate::group::Name;

impl Transactions {
    /// Records of the log are lost at this place of the replay.
    pub fn replay_gap(&mut self) {
        self.in_doubt = self.by_id.keys().cloned().collect();
    }

    /// The ids that [`Transactions::begin`] will fence, each with its last known state.
    pub fn in_doubt(&self) -> impl Iterator<Item = (&Name, &State)> {
        self.in_doubt.iter().filter_map(|id| Some((id, &self.by_id.get(id)?.state)))
    }

    pub(super) fn fence_in_doubt(&mut self, out: &mut Vec<Output>) {
        for id in std::mem::take(&mut self.in_doubt) {
            let Some(transaction) = self.by_id.get_mut(&id) else { continue };
            let state = &mut transaction.state;
            if !state.status.is_under_way() {
                // As if it had expired. A new producer id keeps its next transaction apart from one that may hang.
                self.by_id.remove(&id);
                out.push(Output::Append(Record { id, state: None }));
                continue;
            }
            if state.status == Status::Ongoing {
                state.status = Status::PrepareAbort;
            }
            state.fence();
            // Otherwise the producer's EndTxn would pass for a retry of the one that raised the epoch.
            (state.bumps_epoch, state.last_epoch) = (false, None);
            out.push(Output::Append(Record { id, state: Some(state.clone()) }));
        }
    }
}
