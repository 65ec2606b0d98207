//! Runs all invariants: on the trace during a run, and on the history after it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::internal::Note;
use evidence::{
    Acks, Annotation, Claims, Entry, Excuse, Excused, History, HistoryError, Key, NodeName, OperatorStep, Table, What,
};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, Offset, PartitionId, Time, TopicId};

use crate::both_sides;
use crate::history::{Calm, Case, consumers_keep_up, groups_settle, judge, members_go_on};
use crate::trace::{
    COMPACTION, ConvergesAfterHealing, Fates, Frequent, Invariant, NodeId, RETENTION, Timeouts, World, invariants,
    whereabouts,
};
use crate::{Clue, Clues, Outcome, Report, Verdict, Violation};

/// A run has this verdict only if a stop was excused. One that is not excused is a missed expectation.
const NODES_KEEP_RUNNING: &str = "nodes keep running";

/// A verdict lists this many excuses in full.
const EXCUSES_LISTED_MAX: usize = 3;

/// What a scenario expects of its cluster, beyond and including what its history claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expectations {
    pub claims: Claims,
    /// Every replica syncs a batch before it counts as replicated (`flush.policy = commit`).
    pub flush_on_commit: bool,
    /// Producers retry requests that got no response.
    pub producers_retry: bool,
    /// Without an active fault, every partition accepts writes again within this time. `None` disables the check.
    pub unavailable_at_most: Option<Duration>,
}

/// All invariants of one run.
pub struct Watch {
    expectations: Expectations,
    world: World,
    invariants: Vec<Watched<dyn Invariant>>,
    /// The invariants that see each [`Frequent`] kind. The last element lists all of them, for other entries.
    audiences: Vec<Vec<usize>>,
    convergence: Watched<ConvergesAfterHealing>,
    calm: Calm,
    fates: Fates,
    topics: SortedMap<String, TopicId>,
    /// Names of topics that were recreated or deleted.
    remade: SortedSet<String>,

    /// When the operator made the mistake that is not corrected yet.
    mistake_at: Option<Time>,
    excused_stops: Vec<Excused>,
    /// What the simulator has avoided or repaired.
    avoided: Vec<Excused>,
    /// Nodes that currently run outside the cluster: their events are ignored.
    outsiders: SortedSet<NodeId>,
    /// The watch of a cluster that crashed at the moment of the last backup. A restore continues from it.
    backup: Option<Box<Watch>>,
    /// The invariants that are left out because the cluster is real. Empty for a simulated one.
    not_checked: Vec<&'static str>,
    /// Those that are left out because of external clients.
    needs_all_clients: Vec<&'static str>,
    unreadable: Option<String>,
}

/// An invariant and its first violation.
struct Watched<P: Invariant + ?Sized> {
    invariant: Box<P>,
    violation: Option<Violation>,
    excused: Vec<Excused>,
}

impl<P: Invariant + ?Sized> Watched<P> {
    fn new(invariant: Box<P>) -> Watched<P> {
        Watched { invariant, violation: None, excused: Vec::new() }
    }

    /// Passes an entry to the invariant unless it is already violated. True if this entry violates it.
    fn look(&mut self, entry: &Entry, node: NodeId, before: &World) -> bool {
        if self.violation.is_some() {
            return false;
        }
        let result = self.invariant.observe(entry, node, before);
        before.collect_excuses(&mut self.excused);
        let Err(why) = result else { return false };
        self.violation = Some(Violation { promise: self.invariant.name(), why, at: entry.index });
        true
    }
}

impl Watch {
    pub fn new(expectations: Expectations) -> Watch {
        let invariants = invariants(&expectations);
        Watch::of(invariants, expectations)
    }

    /// For a run in which external clients, which emit no trace events, also produce and send admin requests.
    pub fn with_external_clients(expectations: Expectations) -> Watch {
        let (left_out, checked): (Vec<_>, _) =
            invariants(&expectations).into_iter().partition(|one| one.needs_all_clients());
        let mut watch = Watch::of(checked, expectations);
        watch.needs_all_clients = left_out.iter().map(|invariant| invariant.name()).collect();
        watch.world.has_external_clients = true;
        watch
    }

    /// For a run on real brokers. Its trace has only what clients do, the faults, and the leaders and in-sync sets.
    pub fn of_real_cluster(expectations: Expectations) -> Watch {
        let (left_out, checked): (Vec<_>, _) =
            invariants(&expectations).into_iter().partition(|one| one.needs_brokers());
        let mut watch = Watch::of(checked, expectations);
        let names = left_out.iter().map(|invariant| invariant.name());
        watch.not_checked = names.chain([watch.convergence.invariant.name()]).chain(both_sides::NAMES).collect();
        watch.calm.is_real = true;
        watch
    }

    fn is_real(&self) -> bool {
        !self.not_checked.is_empty()
    }

    fn of(invariants: Vec<Box<dyn Invariant>>, expectations: Expectations) -> Watch {
        let invariants: Vec<Watched<dyn Invariant>> = invariants.into_iter().map(Watched::new).collect();
        let who = |wants: &dyn Fn(&dyn Invariant) -> bool| {
            (0..invariants.len()).filter(|&number| wants(invariants[number].invariant.as_ref())).collect()
        };
        let audience = |kind| who(&|invariant| invariant.frequent().contains(kind));
        Watch {
            world: World::new(&expectations),
            audiences: Frequent::ALL.iter().map(audience).chain([who(&|_| true)]).collect(),
            invariants,
            convergence: Watched::new(Box::default()),
            calm: Calm::default(),
            fates: Fates::default(),
            needs_all_clients: Vec::new(),
            topics: SortedMap::new(),
            remade: SortedSet::new(),

            mistake_at: None,
            excused_stops: Vec::new(),
            avoided: Vec::new(),
            outsiders: SortedSet::new(),
            backup: None,
            unreadable: None,
            not_checked: Vec::new(),
            expectations,
        }
    }

    /// Maps a topic name in the history to its id, so that a loss can be traced to the replicas' logs. Not needed if
    /// there is only one topic.
    pub fn name_topic(&mut self, name: &str, topic: TopicId) {
        self.world.name_topic(name, topic);
        self.topics.insert(name.to_owned(), topic);
    }

    /// Clients that emit no trace events will use topics of their own.
    pub fn expect_programs(&mut self) {
        self.world.has_programs = true;
    }

    /// Brokers will take rare paths, some of which are pauses.
    pub fn expect_rare_paths(&mut self) {
        self.world.has_rare_paths = true;
    }

    /// Deadlines are judged by these settings.
    #[doc(hidden)]
    pub fn expect_timeouts(&mut self, timeouts: Timeouts) {
        self.world.timeouts = Some(timeouts);
    }

    /// Lets [`Excuse::RolledBackQuorum`] apply. The caller must end the run once [`Watch::must_end`].
    #[doc(hidden)]
    pub fn allow_quorum_rollback(&mut self) {
        self.world.quorum_may_roll_back = true;
    }

    /// The same for [`Excuse::LateEndTxn`].
    #[doc(hidden)]
    pub fn allow_late_end_txn(&mut self) {
        self.world.end_txn_may_be_late = true;
    }

    /// True once an excuse has applied after which nothing can be checked.
    #[doc(hidden)]
    pub fn must_end(&self) -> bool {
        self.world.must_end.get()
    }

    /// Names the configured voters. Until something may change them, majorities are judged by these and not by reports.
    pub fn expect_voters(&mut self, voters: BTreeSet<BrokerId>) {
        self.world.fixed_voters = Some(voters);
    }

    /// The disk of this node is about to fail, and the trace will only say so later.
    pub fn expect_disk_failure(&mut self, node: &NodeName) {
        let (node, now) = (self.world.node(node), self.world.now);
        self.world.faults.fail_disk(node, now);
    }

    /// True if a fault of its own disk or an operator's mistake explains why this node has just stopped with an error.
    pub fn excuses_stop(&mut self, node: &NodeName) -> bool {
        let (node, world) = (self.world.node(node), &self.world);
        let mistake_at = self.mistake_at.or(self.outsiders.contains(&node).then(|| world.started_at(node)));
        let is_excused = world.excuses_since(Excuse::OperatorMistake, Some(node), None, mistake_at)
            || world.excuses_since(Excuse::DiskFault, Some(node), None, world.faults.disk_failed_at(node));
        world.collect_excuses(&mut self.excused_stops);
        is_excused
    }

    /// Holds every topic to this `min.insync.replicas`, whatever its own setting is.
    pub fn require_in_sync(&mut self, replicas: usize) {
        self.world.claimed_in_sync = replicas;
    }

    /// The open transactions whose decision or marker an allowed loss may have taken: partition and first offset.
    #[doc(hidden)]
    pub fn orphaned_transactions(&self) -> Vec<(String, model::Offset)> {
        self.world.orphaned_transactions().into_iter().map(|(id, first)| (self.world.words(id), first)).collect()
    }

    /// The topic and index of each offline partition whose last in-sync replica lost its disk, if the operator may
    /// request an unclean election.
    #[doc(hidden)]
    pub fn partitions_awaiting_election(&self) -> Vec<(String, i32)> {
        let partitions = self.convergence.invariant.awaiting_election(&self.world);
        partitions.filter_map(|id| Some((self.world.topic_names().get(&id.topic)?.clone(), id.index))).collect()
    }

    /// True while the metadata names a leader in `topic` whose disk has been replaced.
    #[doc(hidden)]
    pub fn has_leader_on_replaced_disk(&self, topic: &str) -> bool {
        let topic = self.world.topics_by_name().get(topic);
        self.convergence.invariant.led_from_replaced_disks().any(|id| Some(&id.topic) == topic)
    }

    /// A client uses weaker `acks` than the scenario's own producers.
    pub fn lower_acks(&mut self, acks: Acks) {
        if self.expectations.claims.acks == Acks::All {
            self.expectations.claims.acks = acks;
        }
    }

    /// The first annotation that could not be decoded. The verdicts have not considered it, so the run must not pass.
    #[doc(hidden)]
    pub fn unreadable_event(&self) -> Option<String> {
        self.unreadable.clone()
    }

    /// The latest topic of each name.
    pub fn topics_by_name(&self) -> BTreeMap<String, TopicId> {
        self.world.topics_by_name().clone()
    }

    /// The name of every topic so far. One whose name was reused is marked `(earlier)`.
    pub fn names_of_topics(&self) -> BTreeMap<TopicId, String> {
        let now = self.world.topics_by_name();
        let name = |(topic, name): (&TopicId, &String)| match now.get(name) == Some(topic) {
            true => (*topic, name.clone()),
            false => (*topic, format!("{name} (earlier)")),
        };
        self.world.topic_names().iter().map(name).collect()
    }

    /// Takes the next entry of the trace. A violation ends the run: what follows the first bad event is its
    /// consequence. Each invariant reports only its first.
    pub fn observe(&mut self, entry: &Entry) -> Option<Violation> {
        let node = self.world.node(&entry.node);
        // Clients and faults are not rolled back. What was ordered after the backup is, so it counts as not done.
        if let Some(backup) = &mut self.backup
            && self.world.broker(node).is_none()
            && !matches!(entry.what, What::Operator(_) | What::OrderDone { .. })
        {
            backup.observe(entry);
        }
        match &entry.what {
            What::Witnessed(_) if self.outsiders.contains(&node) => return None,
            What::Operator(OperatorStep::LeftCluster) => _ = self.outsiders.insert(node),
            What::Operator(OperatorStep::ReturnedToCluster) => _ = self.outsiders.remove(&node),
            What::Operator(OperatorStep::BackupTaken) => self.take_backup(entry),
            What::Operator(OperatorStep::BackupRestored) => self.restore_backup(),
            What::Operator(OperatorStep::MistakeMade) => self.mistake_at = Some(entry.time),
            What::Operator(OperatorStep::MistakeCorrected) => self.mistake_at = None,
            What::DiskMended => self.note_avoided(Excuse::DamageRepaired, &entry.node, entry.time),
            _ => {}
        }
        self.world.annotation = entry.what.decode_annotation().transpose().unwrap_or_else(|error| {
            self.unreadable.get_or_insert(format!("the invariants cannot read event {}: {error}", entry.index));
            None
        });
        if let Some(Annotation::Avoided { excuse, node }) = &self.world.annotation {
            self.note_avoided(*excuse, &node.clone(), entry.time);
        }
        self.world.now = entry.time;
        let kind = Frequent::of(&entry.what);
        // Every subscribed invariant sees the entry, even if another has just failed.
        let mut first = None;
        for &number in &self.audiences[kind.map_or(Frequent::ALL.len(), |kind| kind as usize)] {
            let is_broken = self.invariants[number].look(entry, node, &self.world);
            first = first.or(is_broken.then_some(number));
        }
        let mut first = first.and_then(|number| self.invariants[number].violation.clone());
        let is_convergence_shown = kind.is_none_or(|kind| self.convergence.invariant.frequent().contains(&kind));
        if is_convergence_shown && !self.is_real() && self.convergence.look(entry, node, &self.world) {
            first = first.or_else(|| self.convergence.violation.clone());
        }
        if let What::Witnessed(Event::TopicMade { topic, name }) = &entry.what
            && self.world.topics_by_name().get(name).is_some_and(|known| known != topic)
        {
            self.remade.insert(name.clone());
        }
        self.calm.observe(entry, node, &self.world);
        self.fates.observe(entry, node, &self.world);
        self.world.apply(entry, node);
        self.fates.observe_log_starts(entry, &self.world);
        first
    }

    fn note_avoided(&mut self, excuse: Excuse, node: &NodeName, now: Time) {
        let node = self.world.node(node);
        self.world.excuses_since(excuse, Some(node), None, Some(now));
        self.world.collect_excuses(&mut self.avoided);
    }

    fn take_backup(&mut self, entry: &Entry) {
        let invariants = self.invariants.iter().map(|watched| dyn_clone::clone_box(&*watched.invariant)).collect();
        let mut backup = Watch::of(invariants, self.expectations.clone());
        backup.world = self.world.clone();
        backup.convergence.invariant = self.convergence.invariant.clone();
        for server in self.world.servers() {
            let node = self.world.name(server).clone();
            backup.observe(&Entry { index: entry.index, time: entry.time, node, what: What::NodeCrashed });
        }
        self.backup = Some(Box::new(backup));
    }

    /// Violations from before the restore remain.
    fn restore_backup(&mut self) {
        let Some(backup) = self.backup.take() else { return };
        for (watched, saved) in self.invariants.iter_mut().zip(backup.invariants) {
            if watched.invariant.is_rolled_back_by_restore() {
                watched.invariant = saved.invariant;
            }
        }
        self.convergence.invariant = backup.convergence.invariant;
        self.world = backup.world;
    }

    /// What has not converged yet in a quiet phase, one sentence each, without excused stalls.
    pub fn stalls(&self) -> Vec<String> {
        let stalls = self.convergence.invariant.stalls(&self.world);
        stalls.into_iter().filter(|stall| stall.excuse.is_none()).map(|stall| stall.what).collect()
    }

    /// The verdict on every invariant: those over the trace, then those over the history.
    ///
    /// # Errors
    /// As [`Watch::table`].
    pub fn finish(self, history: &History) -> Result<Vec<Verdict>, HistoryError> {
        let table = self.table(history)?;
        Ok(self.finish_with_excuses(history, &table).0)
    }

    /// Like `finish`, for a caller that already has the [`Watch::table`]. Also returns what
    /// [`trace_back`](crate::trace_back) needs for the violations, and every excuse that the run has used.
    pub fn finish_with_excuses(self, history: &History, table: &Table) -> (Vec<Verdict>, Clues, Vec<Excused>) {
        let (mut clues, mut excused) = (Clues::new(), [&self.avoided[..], &self.excused_stops].concat());
        let mut verdicts: Vec<Verdict> =
            self.invariants.iter().map(|watched| self.verdict(watched, &mut clues, &mut excused)).collect();
        verdicts.extend(self.not_checked.iter().copied().map(Verdict::not_checked));
        let detail = "not checked: the trace lacks the requests of external clients";
        verdicts.extend(
            self.needs_all_clients.iter().map(|name| Verdict { detail: detail.into(), ..Verdict::not_checked(name) }),
        );
        verdicts.extend((!self.is_real()).then(|| self.verdict(&self.convergence, &mut clues, &mut excused)));
        if let Some(detail) = describe_excuses(&self.excused_stops) {
            verdicts.push(Verdict { promise: NODES_KEEP_RUNNING, outcome: Outcome::Allowed, detail, at: None });
        }
        verdicts.extend(self.judge_records(history, table, &self.remade, &mut clues, &mut excused));
        let after_faults = self.world.orders.configured_duration("group.timeouts.added.ms").unwrap_or_default();
        let sessions =
            self.world.orders.configured_duration("group.sessions.ms").filter(|_| !self.world.has_rare_paths);
        let at_first = sessions.map_or(after_faults, |sessions| sessions.min(after_faults));
        let reconnection = self.client_waits().reconnection;
        let in_rebalance = sessions.map_or(after_faults, |sessions| after_faults.min(sessions + reconnection));
        let punctual = self.world.timeouts.as_ref().filter(|one| !one.may_hold_back && !self.world.has_rare_paths);
        let poll_gap_max = punctual.map(|timeouts| timeouts.poll_gap_max);
        let rounds = self.world.orders.configured_duration("group.rounds.ms").filter(|_| punctual.is_some());
        let while_all_live = rounds.map_or(at_first, |rounds| rounds.min(at_first));
        let longer =
            groups_settle::Longer { while_all_live, at_first, after_faults, in_rebalance, reconnection, poll_gap_max };
        verdicts.push(match self.world.orders.configured("connections.wait") {
            Some(_) => groups_settle::behind_a_connection_limit(),
            None => groups_settle::judge(&self.calm, table, longer, &mut clues),
        });
        verdicts.push(consumers_keep_up::judge(&self.calm, table, self.client_waits(), &mut excused));
        if !self.is_real() {
            verdicts.extend(both_sides::judge(history, &self.world, &self.topics(table), &mut clues, &mut excused));
        }
        if let Some(bound) = self.expectations.unavailable_at_most {
            verdicts.push(self.calm.judge(table, bound));
        }
        (verdicts, clues, excused)
    }

    fn client_waits(&self) -> consumers_keep_up::Allowances {
        let orders = &self.world.orders;
        let [reconnection, fetch] = ["client.reconnection.ms", "client.fetch.ms"]
            .map(|key| orders.configured_duration(key).unwrap_or_default());
        let has_small_responses = orders.configured("fetch.max.bytes").is_some();
        consumers_keep_up::Allowances { reconnection, fetch, has_small_responses }
    }

    /// The verdicts on the start of a history, which ends before any of its topics is deleted.
    #[doc(hidden)]
    pub fn judge_start(&self, history: &History, table: &Table) -> Vec<Verdict> {
        let (clues, excused) = (&mut Clues::new(), &mut Vec::new());
        let mut verdicts = self.judge_records(history, table, &SortedSet::new(), clues, excused);
        verdicts.push(consumers_keep_up::judge(&self.calm, table, self.client_waits(), excused));
        if !self.is_real() {
            verdicts.extend(both_sides::judge(history, &self.world, &self.topics(table), clues, excused));
        }
        verdicts
    }

    fn judge_records(
        &self,
        history: &History,
        table: &Table,
        remade: &SortedSet<String>,
        clues: &mut Clues,
        excused: &mut Vec<Excused>,
    ) -> Vec<Verdict> {
        let damage = self.damage_of_only_offsets_log();
        self.judge(table, |case| {
            let resumed = members_go_on::judge(
                &case,
                remade,
                self.offsets_retention(),
                &self.world.faults.wrong_clocks(),
                damage.as_ref(),
                clues,
                excused,
            );
            clues.extend(case.clues(history));
            excused.extend(case.excused.values().cloned().chain(case.ledger.excused_as_destroyed()));
            [resumed].into_iter().chain(case.into_report().verdicts).collect()
        })
    }

    fn offsets_retention(&self) -> Duration {
        let minutes =
            self.world.orders.configured("offsets.retention.minutes").and_then(|minutes| minutes.parse().ok());
        minutes.map_or(Duration::MAX, |minutes: u32| minutes * Duration::from_secs(60))
    }

    /// If all committed offsets are in one log, and a fault has damaged it: its coordinator skips the damaged batches.
    fn damage_of_only_offsets_log(&self) -> Option<Excused> {
        let world = &self.world;
        let partitions = world.partitions().filter(|id| world.words(*id).starts_with("__consumer_offsets/"));
        let mut logs = partitions.flat_map(|id| world.replicas(id).map(move |(node, replica)| (id, node, replica)));
        let (id, node, replica) = logs.next().filter(|_| logs.next().is_none())?;
        let at = replica.damaged_at?;
        Some(Excused::new(Excuse::DamagedLog, Some(world.name(node).clone()), Some(world.words(id)), at, at))
    }

    /// Offset ranges of named topics that clients may miss: below the log start offset, or compacted away. Each kind is
    /// omitted if its invariant was violated.
    pub fn holes(&self) -> Vec<(Key, i64, i64)> {
        let is_kept = |name| !self.invariants.iter().any(|one| one.violation.is_some() && one.invariant.name() == name);
        let (retention, compaction) = (is_kept(RETENTION), is_kept(COMPACTION));
        let mut holes = Vec::new();
        for (name, topic) in &self.topics {
            for partition in self.world.partitions().filter(|partition| partition.topic == *topic) {
                let key = || Key::new(name, partition.index);
                let start = self.world.furthest_start(partition).0;
                if retention && 0 < start {
                    holes.push((key(), 0, start));
                }
                if compaction {
                    let stretches = self.world.compacted_away(partition);
                    holes.extend(stretches.into_iter().map(|(from, to)| (key(), from.0, to.0)));
                }
            }
        }
        holes
    }

    /// The history's findings, each with what the trace says happened to its record.
    ///
    /// # Errors
    /// As [`Watch::table`].
    pub fn report(&self, history: &History) -> Result<Report, HistoryError> {
        Ok(self.judge(&self.table(history)?, |case| case.into_report()))
    }

    /// The claims to check this run's history against, given what happened. Producers that never retry count as
    /// idempotent. Without sync on commit, a budget of n power losses counts as n + 1 in-sync replicas, and each power
    /// loss as a crash.
    pub fn claims(&self) -> Claims {
        let Expectations { claims, flush_on_commit, producers_retry, .. } = &self.expectations;
        let mut claims = Claims { idempotent: claims.idempotent || !producers_retry, ..claims.clone() };
        match claims.crash_budget.filter(|_| !flush_on_commit) {
            None => claims.crash_budget = None,
            Some(outlived) => {
                claims.min_insync_replicas = Some(outlived.saturating_add(1));
                claims.crash_budget = Some(self.world.power_losses);
            }
        }
        claims
    }

    /// The history as a table, with this run's claims.
    ///
    /// # Errors
    /// If the history is malformed.
    pub fn table(&self, history: &History) -> Result<Table, HistoryError> {
        self.table_with_notes(history, Vec::new())
    }

    /// The same with the notes of its clients. Those from the trace are added.
    #[doc(hidden)]
    pub fn table_with_notes(&self, history: &History, notes: Vec<Note>) -> Result<Table, HistoryError> {
        let mut table = Table::of(history)?;
        table.claims = self.claims();
        table.notes.extend(notes);
        if self.is_real() || table.notes.iter().any(|note| matches!(note, Note::Traced { .. })) {
            return Ok(table);
        }
        let names: SortedMap<TopicId, String> = self.topics(&table).into_iter().map(|(name, id)| (id, name)).collect();
        let keys = self.world.partitions().filter_map(|id| match names.get(&id.topic) {
            Some(name) => Some((id, format!("{name}/{}", id.index))),
            None => self.world.is_internal(id).then(|| (id, self.world.words(id))),
        });
        let unacknowledged = table.notes.iter().filter_map(|note| match note {
            Note::Producer { client, acks: Acks::None, .. } => Some(client.as_str()),
            _ => None,
        });
        let notes = self.fates.notes(&keys.collect(), &unacknowledged.collect::<Vec<_>>(), &self.world);
        table.notes.extend(notes);
        Ok(table)
    }

    fn judge<T>(&self, table: &Table, then: impl FnOnce(Case<'_>) -> T) -> T {
        if self.is_real() {
            return then(judge(Case::new(table, &|_, _| None)));
        }
        let topics = self.topics(table);
        let whereabouts = |key: &Key, offset: i64| {
            let (topic, index) = key.parts();
            let partition = PartitionId { topic: *topics.get(topic)?, index: index? };
            whereabouts(&self.world, partition, Offset(offset))
        };
        let mut case = Case::new(table, &whereabouts);
        case.ledger.offsets_retention = self.offsets_retention();
        case.ledger.rereads =
            members_go_on::rereads(&case, self.offsets_retention(), &self.world.faults.wrong_clocks());
        then(judge(case))
    }

    fn verdict<P: Invariant + ?Sized>(
        &self,
        watched: &Watched<P>,
        clues: &mut Clues,
        all: &mut Vec<Excused>,
    ) -> Verdict {
        let (invariant, violation) = (&watched.invariant, watched.violation.as_ref());
        let observed = violation.map(|first| (first.why.clone(), invariant.clue().unwrap_or(Clue::Event(first.at))));
        let (why, clue) = observed.or_else(|| invariant.at_end(&self.world).err()).unzip();
        clues.extend(clue.map(|clue| (invariant.name(), clue)));
        let mut excused = watched.excused.clone();
        self.world.collect_excuses(&mut excused);
        let allowed =
            invariant.allowed().into_iter().chain(describe_excuses(&excused)).reduce(|one, other| one + "; " + &other);
        all.append(&mut excused);
        let (outcome, detail) = match (why, allowed) {
            (Some(why), _) => (Outcome::Broken, why),
            (None, Some(text)) => (Outcome::Allowed, text),
            (None, None) if invariant.judged() == 0 => (Outcome::Unknown, "no evidence in this run".into()),
            (None, None) => (Outcome::Kept, model::text::counted(invariant.judged(), "trace event")),
        };
        Verdict { promise: invariant.name(), outcome, detail, at: violation.map(|violation| violation.at) }
    }

    /// Topic ids by name. If the history and the trace each have only one topic, they are matched.
    fn topics(&self, history: &Table) -> SortedMap<String, TopicId> {
        let mut topics = self.topics.clone();
        let sent = history.rows().iter().flat_map(|row| history.sends(row));
        let keys: SortedSet<u32> = sent.map(|sent| history.records.key(sent.record)).collect();
        let keys: Vec<Key> = keys.into_iter().map(|key| history.keys.key(key)).collect();
        let names: SortedSet<&str> = keys.iter().map(|key| key.parts().0).collect();
        let ids: SortedSet<TopicId> = self
            .world
            .partitions()
            .map(|partition| partition.topic)
            .filter(|&topic| topic != TopicId::METADATA)
            .collect();
        if let (1, 1, Some(name), Some(&id)) = (names.len(), ids.len(), names.first(), ids.first()) {
            topics.entry((*name).to_owned()).or_insert(id);
        }
        topics
    }
}

/// The detail of an `allowed` verdict. It names every kind of excuse.
pub(crate) fn describe_excuses(excused: &[Excused]) -> Option<String> {
    let mut named = SortedSet::new();
    let listed =
        excused.iter().enumerate().filter(|(place, one)| named.insert(one.excuse) || *place < EXCUSES_LISTED_MAX);
    let mut parts: Vec<String> = listed.map(|(_, one)| one.to_string()).collect();
    if parts.len() < excused.len() {
        parts.push(format!("and {} more", excused.len() - parts.len()));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}
