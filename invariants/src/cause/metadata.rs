//! From wrong metadata to the controller's decision, and from an admin request to where it got stuck.

use std::time::Duration;

use evidence::{Entry, NodeName, OperatorStep, What};
use model::Event::{self, Appended, MetadataApplied, SnapshotTaken};
use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, PartitionId, StateField, Time};

use super::logs::leaders_append;
use super::{StateChange, Tracer, find, on, symptom};

const METADATA: PartitionId = PartitionId::METADATA;

/// The trace does not say which request a metadata record is for. One later than this is taken to be for another.
const DECISION_MAX: Duration = Duration::from_millis(100);

impl<'a> Tracer<'a> {
    pub(super) fn election(&mut self, entry: &'a Entry, id: PartitionId, epoch: LeaderEpoch) -> Option<()> {
        // A broker that leads in the same epoch as before its restart was not elected again.
        let mut earlier = on(&entry.node, self.before(entry.index)).rev();
        let last_role = find!(
            earlier, Event::BecameLeader { partition, .. } | Event::BecameFollower { partition, .. } if partition == id
        );
        let applied = find!(self.in_process(entry), Event::PartitionChanged { partition, .. } if partition == id)?;
        let decision = self.metadata_append(applied)?;
        let resumes = find!(last_role.iter(), Event::BecameLeader { epoch: led, .. } if led == epoch)
            .is_some_and(|led| decision.index < led.index);
        if resumes {
            return None;
        }
        self.link(decision, "the controller elects that leader");
        let What::Witnessed(Event::PartitionChanged { leader: Some(leader), .. }) = applied.what else { return None };
        let earlier = || self.before(decision.index).iter().rev();
        let state = find!(earlier(), Event::PartitionChanged { partition, .. } if partition == id);
        find!(state.iter(), Event::PartitionChanged { ref in_sync, .. } if in_sync.contains(&leader))?;
        // Only its previous process had earned the place in the in-sync set.
        let last = find!(earlier(), Event::BrokerRegistered { broker, .. } if broker == leader)?;
        let registered = self.entries.iter().find(|first| first.what == last.what)?;
        last_role.filter(|role| role.index < registered.index)?;
        // Its log directories are registered in a second batch.
        let first = self.metadata_append(registered)?;
        let mut soon =
            on(&first.node, self.before(decision.index)).rev().filter(|later| later.time <= first.time + DECISION_MAX);
        self.link(
            find!(soon, Appended { partition: METADATA, .. })?,
            "the controller registers its new process, and keeps it in sync",
        )
    }

    pub(super) fn restore(&mut self) -> Option<()> {
        let restored = self.entries.iter().rfind(|entry| entry.what == What::Operator(OperatorStep::BackupRestored))?;
        let elected = find!(self.after(restored.index).iter(), Event::QuorumLeader { .. })?;
        let decided = |entry: &&Entry| matches!(entry.what, What::Witnessed(Appended { partition: METADATA, .. }));
        // Skip the new controller's first record, which only starts its epoch.
        let takeover = on(&elected.node, self.after(elected.index)).filter(decided).nth(1)?;
        self.link(takeover, "the first controller after the restore takes over")
    }

    pub(super) fn controller_decision(&mut self, applied: &Entry) -> Option<()> {
        self.link(self.metadata_append(applied)?, "the controller decides that")
    }

    pub(super) fn last_decision(&mut self, id: PartitionId) -> Option<()> {
        let last = find!(self.entries.iter().rev(), Event::PartitionChanged { partition, .. } if partition == id)?;
        let first = self.entries.iter().find(|first| first.what == last.what)?;
        self.link(first, symptom::UNSETTLED);
        self.controller_decision(first)
    }

    /// Where the controller wrote the batch that a node is applying at this entry.
    fn metadata_append(&self, applied: &Entry) -> Option<&'a Entry> {
        leaders_append(self.before(applied.index), METADATA, self.applied_end(&applied.node, applied.index)?.plus(-1))
    }

    /// The end of the next batch of metadata that a node applies.
    fn applied_end(&self, node: &NodeName, after: u64) -> Option<Offset> {
        on(node, self.after(after)).find_map(|entry| match entry.what {
            What::Witnessed(MetadataApplied { end, .. }) => Some(end),
            _ => None,
        })
    }

    pub(super) fn image_difference(&mut self, entry: &Entry, offset: Offset, own: u64) -> Option<()> {
        let other =
            find!(self.before(entry.index).iter(), MetadataApplied { end, digest } if end == offset && digest != own)?;
        let (ours, theirs) = (self.image(entry), self.image(other));
        let value =
            |change: Option<&&'a StateChange>| change.and_then(|change| change.to.as_deref()).unwrap_or("absent");
        let field =
            ours.keys().chain(theirs.keys()).find(|field| value(ours.get(*field)) != value(theirs.get(*field)))?;
        let (here, there) = (value(ours.get(field)), value(theirs.get(field)));
        let since = theirs.get(field).and_then(|change| self.applied_end(&change.node, change.event));
        let since = since.map_or(String::new(), |end| format!(" since the batch that ends at offset {end}"));
        self.chain.last_mut()?.note = format!("{} is {here} here, and {there} on {}{since}", field.name, other.node);
        Some(())
    }

    /// The last change of each field of a node's image.
    fn image(&self, at: &Entry) -> SortedMap<&'a StateField, &'a StateChange> {
        let earlier = self.changes.iter().take_while(|change| change.event < at.index);
        let own = earlier.filter(|change| change.partition == METADATA && change.node == at.node);
        own.map(|change| (&change.field, change)).collect()
    }

    pub(super) fn loaded_snapshot(&mut self, entry: &Entry, offset: Offset, loaded: u64) -> Option<()> {
        let taken = find!(
            self.before(entry.index).iter(), SnapshotTaken { end, digest, .. } if end == offset && digest != loaded
        )?;
        self.link(taken, "the snapshot was made of a different image");
        self.snapshot_content(taken, offset)
    }

    pub(super) fn snapshot_content(&mut self, taken: &'a Entry, offset: Offset) -> Option<()> {
        let last = find!(self.in_process(taken), MetadataApplied { end, .. } if end <= offset)?;
        self.link(last, "the last committed batch of that snapshot")
    }

    pub(super) fn order(&mut self, asked: Time, node: Option<&NodeName>) -> Option<()> {
        let (request, id) = orders(self.until(asked)).next_back()?;
        let later = self.after(request.index);
        let Some(done) = later.iter().position(|entry| entry.what == What::OrderDone { id }) else {
            return self.link(request, symptom::UNCONFIRMED);
        };
        let mut soon = later[..done].iter().rev().filter(|entry| entry.time <= asked + DECISION_MAX);
        let written = soon.find_map(|entry| match entry.what {
            What::Witnessed(Appended { partition: METADATA, base, .. }) => Some(base),
            _ => None,
        });
        let Some(offset) = written else {
            return self
                .link(request, format!("no metadata record follows, but event {} confirms it", later[done].index));
        };
        match node.and_then(|node| find!(on(node, later), MetadataApplied { end, .. } if offset < end)) {
            Some(applied) => {
                self.link(applied, format!("it should now carry out the request of event {}", request.index))
            }
            None => {
                let note = format!("the controller handles the request of event {}", request.index);
                self.link(leaders_append(&later[..done], METADATA, offset)?, note)
            }
        }
    }

    pub(super) fn unfinished_order(&mut self, topic: Option<&str>) -> Option<()> {
        let is_meant = |request: &Entry| {
            matches!(&request.what,
                What::Ordered { order, .. } if topic.is_none() || order.topic() == topic)
        };
        let is_done = |id| self.entries.iter().any(|entry| entry.what == What::OrderDone { id });
        let (request, _) = orders(self.entries).find(|(request, id)| is_meant(request) && !is_done(*id))?;
        self.link(request, symptom::UNCONFIRMED)
    }

    pub(super) fn unfinished_procedure(&mut self) -> Option<()> {
        let joined = find!(self.entries.iter().rev(), Event::QuorumJoined { .. })?;
        self.link(joined, symptom::LAST_START)
    }
}

fn orders(entries: &[Entry]) -> impl DoubleEndedIterator<Item = (&Entry, u32)> {
    entries.iter().filter_map(|entry| match entry.what {
        What::Ordered { id, .. } => Some((entry, id)),
        _ => None,
    })
}
