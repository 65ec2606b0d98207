//! Share groups (KIP-932) in the group coordinator: their members, and which partitions have state.
//!
//! A partition is assigned once the share coordinator has its state. Creating, resetting and deleting that state is a
//! [`StateChange`]: it is logged, then performed, and repeated by the next coordinator if it was not completed. A group
//! has one at a time. Its epoch is higher than that of all earlier ones, so a delayed copy has no effect.

mod assignor;
mod footprint;
mod members;
mod messages;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::sorted::SortedMap;
use model::{StateField, StateFields, Time};

pub use self::messages::{
    ChangeKind, ShareAssignment, ShareDescription, ShareHeartbeat, ShareMember, ShareRecord, ShareRequest,
    ShareResponse, ShareTopics, StateChange,
};
use super::{Answer, Ask, Kind, Listed, Moment, Name, Output, Outputs, Partitions, Record, Refusal, State, fields};
use crate::footprint::release_if_empty;
use crate::replica::Ticket;

/// The broker's configuration of share groups.
#[derive(Clone, Copy, Debug)]
pub struct ShareSettings {
    /// `group.share.session.timeout.ms`
    pub session_timeout: Duration,
    /// `group.share.max.size`
    pub size_max: usize,
}

impl Default for ShareSettings {
    fn default() -> ShareSettings {
        ShareSettings { session_timeout: Duration::from_secs(45), size_max: 200 }
    }
}

/// The share groups of one coordinator.
#[derive(Debug, Default)]
pub(super) struct ShareGroups {
    pub(super) settings: ShareSettings,
    groups: SortedMap<Name, ShareGroup>,
    /// The epoch of the last change of any group. It outlives the group, whose name may be used again.
    state_epoch: i32,
    /// When each member's session ends, with its group and id.
    session_ends: BTreeSet<(Time, Name, Name)>,
}

#[derive(Debug, Default)]
struct ShareGroup {
    logged: Logged,
    session_ends: BTreeMap<Name, Time>,
    /// What each member should have; computed when it is first needed.
    target: Option<BTreeMap<Name, Partitions>>,
    /// The request that waits for the pending change, and its response.
    waiting: Option<(Ticket, Answer)>,
}

/// What the log has of a group.
#[derive(Debug, Default, PartialEq)]
struct Logged {
    epoch: Option<i32>,
    members: BTreeMap<Name, ShareMember>,
    assignments: BTreeMap<Name, ShareAssignment>,
    topics: ShareTopics,
}

/// One step of one group.
struct Step<'a> {
    all: &'a mut ShareGroups,
    name: &'a Name,
    moment: Moment<'a>,
    out: &'a mut Outputs,
}

impl ShareGroups {
    pub(super) fn contains(&self, name: &Name) -> bool {
        self.groups.contains_key(name)
    }

    pub(super) fn apply(&mut self, name: &Name, record: ShareRecord) {
        fn set<T>(map: &mut BTreeMap<Name, T>, key: Name, value: Option<T>) {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
            release_if_empty(map);
        }
        let ShareGroup { logged, target, .. } = self.groups.entry(name.clone()).or_default();
        match record {
            ShareRecord::Epoch(epoch) => (logged.epoch, *target) = (epoch, None),
            ShareRecord::Member(id, member) => set(&mut logged.members, id, member),
            ShareRecord::Assignment(id, assignment) => set(&mut logged.assignments, id, assignment),
            ShareRecord::Topics(topics) => logged.topics = topics.unwrap_or_default(),
            ShareRecord::StateEpoch(epoch) => self.state_epoch = epoch,
        }
        if *logged == Logged::default() {
            self.groups.remove(name);
        }
    }

    /// Starts the sessions and resumes the pending changes, after a replay.
    pub(super) fn begin(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        self.for_each(moment, out, |step| {
            let members: Vec<Name> = step.logged().members.keys().cloned().collect();
            members.iter().for_each(|member| step.renew_session(member));
            step.perform_pending();
        });
    }

    /// Handles a request that is for a share group, or names one. `Ok(None)`: the response follows later.
    pub(super) fn on_request(
        &mut self,
        moment: Moment<'_>,
        (ticket, name, ask): (Ticket, &Name, Ask),
        out: &mut Outputs,
    ) -> Result<Option<Answer>, Refusal> {
        let mut step = Step { all: self, name, moment, out };
        let response = match ask {
            Ask::Share { request, .. } => match request {
                ShareRequest::Heartbeat(heartbeat) => step.heartbeat(heartbeat)?,
                ShareRequest::Describe => ShareResponse::Described(step.existing()?.describe(name)),
                ShareRequest::ResetOffsets(offsets) => return step.reset_offsets(ticket, offsets),
                ShareRequest::DeleteOffsets(topics) => return step.delete_offsets(ticket, &topics),
            },
            Ask::Delete { .. } => return step.delete_group(ticket),
            Ask::Join(_) => return Err(Refusal::InconsistentGroupProtocol),
            Ask::Sync(_) | Ask::Heartbeat(_) => return Err(Refusal::UnknownMemberId),
            Ask::Commit(_) => return Err(Refusal::WrongGroupType),
            Ask::Stage { .. } => return Err(Refusal::IllegalGeneration),
            _ => return Err(Refusal::GroupIdNotFound),
        };
        Ok(Some(Answer::Share(response)))
    }

    /// The share coordinators have committed the group's pending change.
    pub(super) fn on_state_changed(&mut self, moment: Moment<'_>, name: &Name, out: &mut Outputs) {
        Step { all: self, name, moment, out }.complete_pending();
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.session_ends.first().map(|(at, _, _)| *at)
    }

    pub(super) fn tick(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        while let Some((_, name, member)) = self.session_ends.first().filter(|(at, _, _)| *at <= moment.now).cloned() {
            model::reached!("the session of a share group member expired");
            Step { all: self, name: &name, moment, out }.remove_member(&member);
        }
    }

    pub(super) fn drop_deleted_topics(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        self.for_each(moment, out, |step| step.drop_deleted_topics());
    }

    fn for_each(&mut self, moment: Moment<'_>, out: &mut Outputs, act: impl Fn(&mut Step<'_>)) {
        for name in &self.groups.keys().cloned().collect::<Vec<_>>() {
            act(&mut Step { all: self, name, moment, out });
        }
    }

    pub(super) fn list(&self) -> impl Iterator<Item = Listed> {
        self.groups.iter().map(|(name, group)| Listed {
            group: name.clone(),
            kind: Kind::Share,
            state: group.logged.state(),
            protocol_type: "share".into(),
        })
    }

    pub(super) fn matches(&self, other: &ShareGroups) -> bool {
        let [own, others] = [self, other].map(|all| all.groups.iter().map(|(name, group)| (name, &group.logged)));
        self.state_epoch == other.state_epoch && own.eq(others)
    }

    pub(super) fn add_fields(&self, all: &mut StateFields) {
        for (name, ShareGroup { logged, .. }) in &self.groups {
            let subject = format!("group {name}");
            let mut add = |name: &str, value: String| _ = all.insert(StateField::new(&subject, name.to_owned()), value);
            add("share group epoch", logged.epoch.unwrap_or(0).to_string());
            add("initialized partitions", fields::partitions(&logged.topics.initialized));
            if let Some(change) = &logged.topics.pending {
                add("pending change", format!("{:?} in state epoch {}", change.kind, change.state_epoch));
            }
            for (id, ShareAssignment { epoch, partitions, .. }) in &logged.assignments {
                add(&format!("member {id}"), format!("epoch {epoch}, assigned {}", fields::partitions(partitions)));
            }
        }
    }
}

impl Step<'_> {
    fn existing(&self) -> Result<&Logged, Refusal> {
        self.all.groups.get(self.name).map(|group| &group.logged).ok_or(Refusal::GroupIdNotFound)
    }

    fn group(&mut self) -> &mut ShareGroup {
        self.all.groups.get_mut(self.name).unwrap_or_else(|| panic!("share group {} must exist", self.name))
    }

    fn logged(&self) -> &Logged {
        &self.all.groups[self.name].logged
    }

    fn append(&mut self, record: ShareRecord) {
        self.all.apply(self.name, record.clone());
        self.out.push(Output::Append(Record::Share { group: self.name.clone(), record }));
    }

    /// Begins a new assignment. Creates the group if it does not exist.
    fn bump_epoch(&mut self) {
        let epoch = self.existing().ok().and_then(|logged| logged.epoch).unwrap_or(0);
        self.append(ShareRecord::Epoch(Some(epoch.checked_add(1).unwrap_or(1))));
    }
}

impl Logged {
    fn state(&self) -> State {
        if self.members.is_empty() { State::Empty } else { State::Stable }
    }

    fn describe(&self, name: &Name) -> ShareDescription {
        let member = |(id, member): (&Name, &ShareMember)| {
            (id.clone(), member.clone(), self.assignments.get(id).cloned().unwrap_or_default())
        };
        ShareDescription {
            group: name.clone(),
            state: self.state(),
            epoch: self.epoch.unwrap_or(0),
            members: self.members.iter().map(member).collect(),
            initialized: self.topics.initialized.clone(),
        }
    }
}
