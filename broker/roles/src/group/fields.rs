//! The state of all groups as text.

use model::{StateField, StateFields};

use super::{ClassicState, Committed, Groups, Partitions};

const SUBJECT: &str = "group ";
/// The one field that no record holds.
const STATE: &str = "state";
/// The prefix of the fields that are written only when a classic group has completed its rebalance.
const CLASSIC: &str = "classic ";

impl Groups {
    pub fn fields(&self) -> StateFields {
        let mut fields = StateFields::new();
        for (name, group) in self.groups.iter().filter(|(_, group)| !group.is_nothing()) {
            let subject = format!("{SUBJECT}{name}");
            let mut add = |name: String, value: String| _ = fields.insert(StateField::new(&subject, name), value);
            if let Some(streams) = group.streams() {
                add(STATE.into(), streams.state().name().into());
                streams.fields(&mut add);
            } else if group.consumers.is_nothing() {
                add(STATE.into(), format!("{:?}", group.classic.state()));
            } else {
                add(STATE.into(), format!("{:?}", group.consumers.state()));
                group.consumers.fields(&mut add);
            }
            if !group.classic.is_nothing() {
                self.classic_fields(&group.classic.saved(), &mut add);
            }
            for (topic, partition, committed) in group.offsets.each() {
                add(format!("offset of {topic}/{partition}"), offset(committed));
            }
            group.staged.fields(&mut add);
        }
        self.shares.add_fields(&mut fields);
        fields
    }

    /// Whether a replay of the log must give this field the value that it has now.
    pub fn is_logged(&self, field: &StateField) -> bool {
        let group = field.subject.strip_prefix(SUBJECT).and_then(|name| self.groups.get(name));
        let is_rebalancing = group.is_some_and(|group| group.classic.meets());
        field.name != STATE && !(is_rebalancing && field.name.starts_with(CLASSIC))
    }

    fn classic_fields(&self, state: &ClassicState, add: &mut impl FnMut(String, String)) {
        add(format!("{CLASSIC}generation"), state.generation.to_string());
        for (name, value) in [("protocol", &state.protocol), ("leader", &state.leader)] {
            add(format!("{CLASSIC}{name}"), value.as_deref().unwrap_or("none").to_owned());
        }
        for member in &state.members {
            let assigned = (self.settings.assignments.read)(&member.assignment).unwrap_or_default();
            add(format!("{CLASSIC}member {}", member.member), format!("{}, assigned {assigned:?}", member.client_id));
        }
    }
}

pub(super) fn offset(committed: &Committed) -> String {
    format!("{} (leader epoch {}, committed at {})", committed.offset, committed.leader_epoch, committed.at.0)
}

/// Such as `{<topic id>/0 <topic id>/2}`.
pub(super) fn partitions(partitions: &Partitions) -> String {
    let each = partitions.iter().flat_map(|(topic, all)| all.iter().map(move |index| format!("{topic}/{index}")));
    format!("{{{}}}", each.collect::<Vec<_>>().join(" "))
}
