//! The operator: carries out the procedures of `docs/operating.md`, and makes ordinary mistakes.
//!
//! ```text
//! session      the steps that all procedures use: stop, start, wait, send a request, run a command
//! procedures   roll, grow, retire, replace_disk, change_address
//! clients      a rolling deployment of producers or consumers, which waits for no other procedure
//! recovery     restore_backup, lose_voters, damaged_metadata
//! mistakes     old_disk, unmounted, duplicate, misconfigure
//! inspection   reads the disks, for "acknowledged records are never deleted without an order"
//! ```
//! Unlike other faults, a procedure waits for the cluster, so it is a task. Procedures run one at a time, in the order
//! they were due. Those unfinished when the workload ends are completed after the other faults are healed.

mod clients;
mod inspection;
mod mistakes;
mod procedures;
mod recovery;
mod session;

use std::sync::Arc;
use std::time::Duration;

use evidence::{OperatorStep, What};
use model::Endpoint;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use scenarios::{FaultKind, OperatorFault, Range, Scenario, Spec};
use sim::{Stream, World};

use self::session::Session;
use crate::cluster::Plan;
use crate::nodes::Nodes;
use crate::view::ClusterView;
use crate::workload::admin_log::AdminLog;
use crate::workload::phases::draw;

/// How long procedures may take after the other faults are healed.
const FINISHING_MAX: Duration = Duration::from_secs(120);

/// The `for` of a fault that has none.
const PAUSE_DEFAULT: Duration = Duration::from_secs(3);

/// The operator of one run. Clones share its state.
#[derive(Clone)]
pub(crate) struct Operator {
    view: Arc<dyn Fn() -> ClusterView + Send + Sync>,
    admin_log: AdminLog,
    bootstrap: Vec<Endpoint>,
    /// Held for the length of a procedure. It is fair.
    turn: Arc<tokio::sync::Mutex<()>>,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Default)]
struct Progress {
    /// Unfinished procedures, by the id of their fault.
    open: SortedMap<u32, OperatorFault>,
    /// What the current one waits for.
    waiting_for: String,
    /// What did not go as the documentation says.
    problems: Vec<String>,
}

/// A fault that is due.
pub(crate) struct Job {
    pub(crate) id: u32,
    pub(crate) fault: OperatorFault,
    pub(crate) members: Vec<usize>,
    pub(crate) lasts: Option<Duration>,
    pub(crate) stream: Stream,
}

/// Why a procedure was not carried out: it would have destroyed more than any cluster can survive.
struct Skipped(&'static str);

impl Operator {
    pub(crate) fn new(
        view: impl Fn() -> ClusterView + Send + Sync + 'static,
        admin_log: &AdminLog,
        bootstrap: &[Endpoint],
    ) -> Operator {
        Operator {
            view: Arc::new(view),
            admin_log: admin_log.clone(),
            bootstrap: bootstrap.to_vec(),
            turn: Arc::default(),
            progress: Arc::default(),
        }
    }

    /// Whether this fault is already running or queued. A repeated one does not pile up.
    pub(crate) fn is_busy_with(&self, fault: &OperatorFault) -> bool {
        self.progress.lock().open.values().any(|open| open == fault)
    }

    /// Queues a procedure. Its fault ends when it is done.
    pub(crate) fn begin(&self, job: Job, nodes: &Nodes) {
        self.progress.lock().open.insert(job.id, job.fault.clone());
        let session = Session { operator: self.clone(), nodes: nodes.clone() };
        nodes.world.spawn(async move {
            let id = job.id;
            let result = if job.fault.of().means_clients() {
                clients::roll(&session, &job.members, job.lasts.unwrap_or(PAUSE_DEFAULT)).await;
                Ok(())
            } else {
                let _turn = session.operator.turn.lock().await;
                session.inspect();
                let result = carry_out(&session, job).await;
                session.inspect();
                result
            };
            session.nodes.world.note(match result {
                Ok(()) => What::Operator(OperatorStep::Done),
                Err(Skipped(why)) => What::Note { text: format!("the operator abandons the procedure: {why}") },
            });
            session.nodes.world.note(What::FaultEnded { id });
            session.operator.progress.lock().open.remove(&id);
        });
    }

    /// Waits until all procedures are done. Returns false if one is stuck.
    pub(crate) async fn finish(&self, world: &World, limit: Duration) -> bool {
        let deadline = world.now() + limit;
        while world.now() < deadline && !self.progress.lock().open.is_empty() {
            world.sleep(session::POLL).await;
        }
        let Progress { open, waiting_for, problems } = &mut *self.progress.lock();
        let seconds = limit.as_secs();
        let stuck =
            |fault| format!("{fault} is not done {seconds} s after the faults ended: waiting for {waiting_for}");
        problems.extend(open.values().next().map(stuck));
        open.is_empty()
    }

    /// What did not go as the documentation says, a sentence each.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.progress.lock().problems.clone()
    }

    /// Reads the disks once more, at the end of a run in which the operator did anything.
    pub(crate) fn inspect(&self, nodes: &Nodes) {
        Session { operator: self.clone(), nodes: nodes.clone() }.inspect();
    }
}

/// A roll also takes its own `for` for each node, and a client may need its timeouts to close and to join.
pub(crate) fn finishing_max(scenario: &Spec) -> Duration {
    let rolls = scenario.faults.iter().filter_map(|fault| {
        let FaultKind::Operator(OperatorFault::Roll(roll)) = &fault.kind else { return None };
        let downtime = fault.lasts.map_or(PAUSE_DEFAULT, |lasts| lasts.to);
        Some(if roll.of.means_clients() {
            (downtime + 2 * clients::GRACE_PERIOD) * scenario.workloads().map(|one| scenario.instances_max(&one)).sum()
        } else {
            downtime * (scenario.cluster.brokers + scenario.cluster.controllers)
        })
    });
    FINISHING_MAX + rolls.sum()
}

async fn carry_out(session: &Session, job: Job) -> Result<(), Skipped> {
    let Job { fault, members, lasts, mut stream, .. } = job;
    let pause = lasts.unwrap_or(PAUSE_DEFAULT);
    let mut drawn = |range: Range| draw(range, &mut stream);
    let members: Vec<usize> = match fault {
        OperatorFault::Grow(_) => members,
        _ => members.into_iter().filter(|&member| !session.nodes.is_held(member)).collect(),
    };
    if members.is_empty() {
        return Err(Skipped("no node is selected"));
    }
    match &fault {
        OperatorFault::Grow(_) => procedures::grow(session, &members).await,
        OperatorFault::ChangeAddress(_) => procedures::change_address(session, &members, pause).await,
        OperatorFault::RestoreBackup(backup) => {
            recovery::restore_backup(session, backup.taken, drawn(backup.after), pause).await;
        }
        OperatorFault::LoseVoters(lost) => recovery::lose_voters(session, &members, lost, pause).await?,
        OperatorFault::DamagedMetadata(_) => recovery::damaged_metadata(session, &members, pause).await?,
        OperatorFault::Roll(roll) => procedures::roll(session, &members, roll, pause).await,
        OperatorFault::Retire(_) => procedures::retire(session, &members).await,
        OperatorFault::ReplaceDisk(_) => procedures::replace_disk(session, &members, pause).await?,
        OperatorFault::OldDisk(old) => mistakes::old_disk(session, &members, old, drawn(old.after), pause).await?,
        OperatorFault::Unmounted(unmounted) => mistakes::unmounted(session, &members, unmounted.log_dir, pause).await,
        OperatorFault::Duplicate(_) => mistakes::duplicate(session, &members, pause).await?,
        OperatorFault::Misconfigure(wrong) => mistakes::misconfigure(session, &members, wrong, pause).await,
    }
    Ok(())
}

/// Adapts the nodes to a growing cluster: internal topics get their default replication factor, which follows its size.
pub(crate) fn prepare(plans: &mut [Plan], scenario: &Scenario) {
    if scenario.late_brokers().is_empty() {
        return;
    }
    let is_set = |key: &str| scenario.cluster.config.contains_key(key);
    for Plan { config, .. } in plans {
        config.groups.replication_factor.take_if(|_| !is_set("offsets.topic.replication.factor"));
        config.transactions.replication_factor.take_if(|_| !is_set("transaction.state.log.replication.factor"));
    }
}

/// Where clients look for brokers besides `bootstrap`: they are told of new addresses in advance.
pub(crate) fn later_addresses(bootstrap: &[Endpoint], scenario: &Scenario) -> Vec<Endpoint> {
    let do_change = scenario.operator_faults().any(|fault| matches!(fault, OperatorFault::ChangeAddress(_)));
    bootstrap.iter().filter(|_| do_change).map(crate::cluster::other_address).collect()
}
