//! A broker's transaction state matches its log (KIP-98).
//!
//! Violated if the open or aborted transactions that a replica reports after a truncation or on becoming leader differ
//! from a replay of its log. An extra one blocks `read_committed` consumers forever; a missing one exposes undecided or
//! aborted records. Not checked for transactions that start below the log start, or if a fault has damaged the log on
//! this node.
//!
//! Compaction removes the batches of a transaction from the first on. A replica may then know it by a later first
//! offset, and need not know it once the last batch is gone.

use evidence::{Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, ProducerId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct TransactionsAreWhatTheLogTells {
    /// The last entry listed the transactions of a replica. One that knows of none reports only its producers.
    were_listed: bool,
    judged: u64,
}

impl Invariant for TransactionsAreWhatTheLogTells {
    fn name(&self) -> &'static str {
        "transactions are what the log tells"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let is_list = matches!(entry.what, What::Witnessed(Event::TransactionsKnown { .. }));
        let were_listed = std::mem::replace(&mut self.were_listed, is_list);
        let (partition, start, end, open, aborted) = match entry.what {
            What::Witnessed(Event::TransactionsKnown { partition, start, end, ref open, ref aborted }) => {
                (partition, start, end, &open[..], &aborted[..])
            }
            What::Witnessed(Event::ProducersKnown { partition, start, end, .. }) if !were_listed => {
                (partition, start, end, &[][..], &[][..])
            }
            _ => return Ok(()),
        };
        let Some(replica) = before.replica(partition, node) else { return Ok(()) };
        let Some(in_log) = replica.transactions.summary().filter(|_| before.is_seen_from_start(node)) else {
            return Ok(());
        };
        self.judged += u64::from(is_list || !replica.transactions.is_empty());
        let is_compacted = |offset: Offset| replica.log.holding(offset).is_some_and(|batch| batch.is_compacted());
        // Only an unclean election can take the marker of a transaction that was compacted.
        let is_reopened = |producer| {
            in_log
                .open
                .get(&producer)
                .is_some_and(|(first, _)| is_compacted(*first) && before.excuses_loss_after(node, partition, *first))
        };
        let lies_in = |first: &Offset| start <= *first;
        let known: SortedSet<(ProducerId, Offset)> = open.iter().copied().filter(|(_, first)| lies_in(first)).collect();
        let really =
            in_log.open.iter().map(|(producer, (first, _))| (*producer, *first)).filter(|(_, first)| lies_in(first));
        let really: SortedSet<(ProducerId, Offset)> = really.collect();
        let name = before.name(node);
        if let Some((producer, first)) = known.symmetric_difference(&really).find(|(id, _)| !is_reopened(*id))
            && !before.excuses(Excuse::DamagedLog, node, partition)
        {
            let (says, is) =
                if known.contains(&(*producer, *first)) { ("open", "not open") } else { ("not open", "open") };
            return Err(format!(
                "{partition}: {name} treats the transaction of producer {producer} at offset {first} as {says}, but \
                 in its log it is {is} (offsets {start}..{end})"
            ));
        }
        let inside = |list: &[(ProducerId, Offset, Offset)]| -> SortedSet<(ProducerId, Offset, Offset)> {
            list.iter().copied().filter(|(_, first, _)| lies_in(first)).collect()
        };
        let firsts = |list: &[(ProducerId, Offset, Offset)]| -> SortedMap<(ProducerId, Offset), Offset> {
            list.iter().map(|&(producer, first, marker)| ((producer, marker), first)).collect()
        };
        let (known_firsts, real_firsts) = (firsts(aborted), firsts(&in_log.aborted));
        let is_explained = |&(producer, _, marker): &(ProducerId, Offset, Offset)| {
            let Some(&first) = real_firsts.get(&(producer, marker)) else { return false };
            let Some(last) = replica.transactions.last(producer, marker).map(|last| last.offset) else { return false };
            let is_gone = |offset| offset < start || is_compacted(offset);
            match known_firsts.get(&(producer, marker)) {
                Some(known) => is_gone(first) && (first..=last).contains(known),
                None => is_gone(last),
            }
        };
        let (known, really) = (inside(aborted), inside(&in_log.aborted));
        if let Some((producer, first, marker)) = known.symmetric_difference(&really).find(|one| !is_explained(one))
            && !before.excuses(Excuse::DamagedLog, node, partition)
        {
            let says = if aborted.contains(&(*producer, *first, *marker)) { "was" } else { "was not" };
            return Err(format!(
                "{partition}: according to {name}, the transaction of producer {producer} from offset {first} to \
                 {marker} {says} aborted, but its log says otherwise"
            ));
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
