//! Adds the requests of external clients and of the user's applications to the history of a run.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use audit::internal::{Alias, history_with_aliases};
use audit::{Logs, Traffic, Usage};
use evidence::{Action, History, MicroOperation};
use model::sorted::SortedMap;

use super::Simulation;
use crate::aimed::random::Aim;
use crate::workload::application::findings;
use crate::workload::{WorkloadContext, final_logs, value_of};

pub(super) struct External {
    pub(super) history: History,
    /// None if the records of these clients are unknown.
    pub(super) aliases: Option<Vec<Alias>>,
    pub(super) deleted_topics: BTreeSet<Arc<str>>,
}

impl Simulation {
    /// Adds the history of external clients, which have used these topics, to what is judged.
    pub fn add_external_clients(&mut self, history: History, topics: &BTreeSet<Arc<str>>) {
        self.add_external(External { history, aliases: None, deleted_topics: BTreeSet::new() }, topics);
    }

    /// The same from their traffic. `is_shared` tells the topics that simulated clients may write to.
    pub fn add_traffic(
        &mut self,
        traffic: &Traffic,
        logs: Option<&Logs>,
        is_shared: &dyn Fn(&str) -> bool,
        topics: &BTreeSet<Arc<str>>,
    ) {
        let (history, aliases) = history_with_aliases(traffic, logs, is_shared, |record| Some(value_of(record)));
        let aliases = (!traffic.is_truncated()).then_some(aliases);
        self.add_external(External { history, aliases, deleted_topics: traffic.deleted_topics().clone() }, topics);
    }

    fn add_external(&mut self, external: External, topics: &BTreeSet<Arc<str>>) {
        let used = self.monitor.topics().into_iter().filter(|(name, _)| topics.contains(name.as_str()));
        used.for_each(|(name, id)| self.monitor.name_topic(&name, id));
        self.progress.external = Some(external);
    }

    /// Reads the topics and groups that the applications have used.
    pub(super) async fn read_logs_of_applications(&mut self, context: &WorkloadContext) {
        let read = self.applications.wire.with_traffic(|traffic| {
            let topics = self.topics_of_applications(traffic);
            (!topics.is_empty()).then(|| final_logs::read(&self.world, context, traffic, topics))
        });
        let Some(read) = read.flatten() else { return };
        self.progress.logs = read.await;
        if self.progress.logs.is_none() {
            self.miss("the topics of the applications could not be read after the faults ended".into());
        }
    }

    /// Call it at the end of each run, also of one that ends early. Returns what further faults can be aimed at.
    pub(super) fn judge_applications(&mut self) -> Option<Arc<Aim>> {
        let traffic = self.applications.wire.take(self.world.now())?;
        let (usage, mut checks) = (Usage::of(&traffic, self.world.now()), self.applications.options.checks.clone());
        // Like the command of `trial test --check`, they judge results that the wire does not show.
        checks.has_command = !self.code.invariants.is_empty();
        let (logs, topics) = (self.progress.logs.take(), self.topics_of_applications(&traffic));
        let has_writers = !self.scenario.old.is_new()
            || self.scenario.workloads().any(|workload| !matches!(workload.kind, "application" | "consumer"));
        self.add_traffic(&traffic, logs.as_ref(), &|_| has_writers, &topics);
        let mut groups = self.scenario.consumers.iter().filter_map(|consumer| consumer.group.as_deref());
        self.progress.shared_group = groups.find(|group| traffic.has_member(group)).map(String::from);
        let (verdicts, missed) = findings::judge(traffic, logs, &self.applications.options);
        self.progress.findings = verdicts;
        self.progress.missed.extend(missed);
        Some(Arc::new(Aim { usage, checks }))
    }

    fn topics_of_applications(&self, traffic: &Traffic) -> BTreeSet<Arc<str>> {
        traffic.topics().into_iter().chain(self.applications.options.checks.topics().map(Into::into)).collect()
    }
}

/// A simulated client knows a record by its contents, and an external history by a number. This puts the number into
/// the polls of simulated clients, if offset and contents agree.
pub(super) fn apply_aliases(history: &mut History, aliases: &[Alias]) {
    let (mut placed, mut in_doubt) = (SortedMap::new(), SortedMap::<_, VecDeque<i64>>::new());
    for Alias { key, offset, record, value } in aliases {
        match offset {
            Some(offset) => _ = placed.insert((*offset, (key.clone(), value_of(record))), *value),
            None => in_doubt.entry((key.clone(), value_of(record))).or_default().push_back(*value),
        }
    }
    for micro in history.operations.iter().flat_map(|operation| operation.action.micro_operations()) {
        if let MicroOperation::Send { key, value, .. } = micro {
            in_doubt.remove(&(key.clone(), value.clone()));
        }
    }
    let lists = history.operations.iter_mut().filter_map(|operation| match &mut operation.action {
        Action::Poll(list) | Action::Txn(list) => Some(list),
        _ => None,
    });
    let polls = lists.flatten().filter_map(|micro| match micro {
        MicroOperation::Polled(records) => Some(records),
        _ => None,
    });
    for (key, records) in polls.flatten() {
        for (offset, value) in records {
            let place = (*offset, (key.clone(), value.clone()));
            if let Some(alias) = placed.get(&place).copied().or_else(|| in_doubt.get_mut(&place.1)?.pop_front()) {
                placed.insert(place, alias);
                *value = alias.into();
            }
        }
    }
}
