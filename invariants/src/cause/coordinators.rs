//! Traces a group's or transaction's failure to a change in its coordinator. Fields are named as in `trial inspect`.

use std::ops::Range;

use evidence::{Entry, Key, What};
use model::{Event, ProducerId, StateField, Time};

use super::{Link, StateChange, Tracer, find, symptom};

impl<'a> Tracer<'a> {
    pub(super) fn assignment(&mut self, group: Option<&str>, seen: Time) -> Option<()> {
        let last = self.of_group(group, seen).next_back()?;
        let mut later = self.after(last.event).iter().rev().filter(|entry| entry.time <= seen);
        let role = find!(
            later,
            Event::BecameLeader { partition, .. } | Event::CoordinatorLoaded { partition, .. }
                if partition == last.partition
        );
        if let Some(elected) = find!(role.into_iter(), Event::BecameLeader { .. }) {
            return self.link(elected, format!("it never loads {}", last.field.subject));
        }
        let target = self.of_group(group, seen).rfind(|change| change.field.name == "assignment epoch");
        let is_stable = |change: &&StateChange| change.field.name == "state" && change.to.as_deref() == Some("Stable");
        self.link_change(target.or_else(|| self.of_group(group, seen).rfind(is_stable))?)
    }

    pub(super) fn abandoned(&mut self, group: &str, since: Time, seen: Time) -> Option<()> {
        let leaves = |change: &&StateChange| {
            since <= change.time && change.field.name.contains("member ") && change.to.is_none()
        };
        match self.of_group(Some(group), seen).find(leaves) {
            Some(removal) => self.link_change(removal),
            None => self.assignment(Some(group), seen),
        }
    }

    pub(super) fn fenced(&mut self, producer: ProducerId, epoch: i16, seen: Time) -> Option<()> {
        let earlier = || self.changes.iter().filter(|change| change.time <= seen);
        let id = earlier().find(|change| change.field.name == "producer" && change.to == Some(producer.to_string()))?;
        let (field, epoch) = (StateField::new(&id.field.subject, "epoch"), Some(epoch.to_string()));
        self.link_change(earlier().rfind(|change| change.field == field && change.from == epoch)?)
    }

    pub(super) fn stale_commit(&mut self, group: &str, owned: Range<Time>, committed: Time) -> Option<()> {
        let commit = self.of_group(Some(group), committed).rfind(|change| change.field.name.starts_with("offset"));
        commit.and_then(|commit| self.link_change(commit));
        let mut members = self.of_group(Some(group), owned.end).filter(|change| change.field.name.contains("member "));
        let removal = members.clone().rfind(|change| owned.start < change.time && change.to.is_none());
        match removal {
            Some(removal) if self.is_load(removal) => self.link_change(removal),
            // The old owner has left the group, so the reassignment was right and the commit was not.
            Some(_) => None,
            None => {
                let gain = members.clone().rfind(|change| gains_a_partition(change));
                self.link_change(gain.or_else(|| members.next_back())?)
            }
        }
    }

    pub(super) fn committed_offset(&mut self, group: &str, key: &Key, seen: Time) -> Option<()> {
        self.link_time(seen, symptom::WRONG_RESUME);
        self.field(&StateField::new(&format!("group {group}"), format!("offset of {}", key.0)), seen)
    }

    pub(super) fn state_difference(&mut self, entry: &'a Entry) -> Option<()> {
        let What::Witnessed(Event::StateDiffers { difference, .. }) = &self.in_process(entry).next()?.what else {
            return None;
        };
        self.field(&difference.field, entry.time)
    }

    /// A value that a new coordinator lacks was either not loaded, or never written.
    fn field(&mut self, field: &StateField, until: Time) -> Option<()> {
        let mut changes = self.changes.iter().rev().filter(|change| change.time <= until && change.field == *field);
        let last = changes.next()?;
        self.link_change(last);
        let previous = if self.is_load(last) { changes.next()? } else { last };
        let mut at_once = self.after(previous.event).iter().take_while(|entry| entry.time == previous.time);
        if find!(at_once, Event::Appended { partition, .. } if partition == previous.partition).is_none() {
            if self.is_load(last) {
                self.link_change(previous);
            }
            self.chain.last_mut()?.note += ", and writes no record";
        }
        Some(())
    }

    pub(super) fn open_transaction(&mut self, producer: Option<ProducerId>, since: Time) -> Option<()> {
        let changes = self.changes;
        let has = |change: &StateChange, state| change.to.as_ref().is_some_and(|to| to.starts_with(state));
        let states = |of: &'a StateChange| {
            changes
                .iter()
                .filter(move |change| change.field.subject == of.field.subject && change.field.name == "state")
        };
        let mut ids = changes.iter().filter(|change| change.field.name == "producer");
        let last = match producer {
            Some(producer) => {
                let id = ids.find(|change| change.to == Some(producer.to_string()))?;
                states(id).find(|change| since < change.time && has(change, "Complete")).or(states(id).next_back())?
            }
            None => {
                ids.filter_map(|id| states(id).next_back()).find(|last| has(last, "Prepare") || has(last, "Ongoing"))?
            }
        };
        let load = find!(
            self.after(last.event).iter(), Event::CoordinatorLoaded { partition, .. } if partition == last.partition
        );
        match load.filter(|_| has(last, "Prepare")) {
            Some(load) => self.link(load, format!("it never finishes {}, which is decided", last.field.subject)),
            None => self.link_change(last),
        }
    }

    fn of_group<'g>(
        &self,
        group: Option<&'g str>,
        until: Time,
    ) -> impl DoubleEndedIterator<Item = &'a StateChange> + Clone + use<'a, 'g> {
        self.changes.iter().filter(move |change| {
            let name = change.field.subject.strip_prefix("group ");
            change.time <= until && name.is_some() && (group.is_none() || group == name)
        })
    }

    /// Whether this is a difference between a coordinator and its predecessor.
    fn is_load(&self, change: &StateChange) -> bool {
        let mut last = self.before(change.event + 1).last().into_iter().filter(|entry| entry.time == change.time);
        find!(last, Event::CoordinatorLoaded { partition, .. } if partition == change.partition).is_some()
    }

    fn link_change(&mut self, change: &StateChange) -> Option<()> {
        let StateChange { node, field: StateField { subject, name }, .. } = change;
        let [from, to] = [&change.from, &change.to].map(|value| value.as_deref().unwrap_or("absent"));
        let note = format!("{node} changes {subject}: {name} from {from} to {to}");
        self.chain.push(Link { event: change.event, note, is_event: self.is_load(change) });
        Some(())
    }
}

/// A member that only gives partitions up cannot have become a second owner.
fn gains_a_partition(change: &StateChange) -> bool {
    fn assigned(member: Option<&str>) -> Vec<&str> {
        let list = member.and_then(|member| member.split_once("assigned {")?.1.split('}').next());
        list.unwrap_or_default().split_whitespace().collect()
    }
    let before = assigned(change.from.as_deref());
    assigned(change.to.as_deref()).iter().any(|partition| !before.contains(partition))
}
