//! The steps that procedures are made of.
//!
//! A node that the operator has stopped is *held*: no other fault starts it until the operator does.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use client::{Admin, ClientError};
use evidence::{OperatorStep, Order, What};
use host::{Connection, Host, Reader, Writer};
use model::{BrokerId, Endpoint};
use parking_lot::Mutex;
use protocol::ErrorCode;
use server::Voter;
use sim::{DirectoryCopy, SimHost};
use sim_server::OfflineCommand;

use super::Operator;
use crate::faults::start_if_allowed;
use crate::nodes::Nodes;
use crate::view::ClusterView;
use crate::workload::{client_config, tasks};

/// How often the operator checks a condition, or repeats a request.
pub(super) const POLL: Duration = Duration::from_millis(100);

/// The machine from which requests are sent.
const MACHINE: &str = "operator";

/// How long one request may take, with the client's own retries.
const REQUEST_MAX: Duration = Duration::from_secs(15);

/// Where nodes serve `/ready`.
const METRICS_PORT: u16 = 9_404;

/// The log directories of one node, with their paths.
pub(super) type DiskCopy = Vec<(String, DirectoryCopy)>;

/// The operator during one procedure.
pub(super) struct Session {
    pub(super) operator: Operator,
    pub(super) nodes: Nodes,
}

impl Session {
    pub(super) fn view(&self) -> ClusterView {
        (self.operator.view)()
    }

    pub(super) fn name(&self, member: usize) -> &str {
        self.nodes.node(member).name()
    }

    pub(super) fn id(&self, member: usize) -> BrokerId {
        self.nodes.config(member).node_id
    }

    /// Brokers and controllers that are in service. Call it before stopping any.
    pub(super) fn servers(&self) -> Vec<usize> {
        self.nodes.servers().filter(|&member| !self.nodes.is_held(member)).collect()
    }

    pub(super) fn note(&self, step: OperatorStep) {
        self.nodes.world.note(What::Operator(step));
    }

    pub(super) fn note_of(&self, member: usize, step: OperatorStep) {
        self.nodes.node(member).note(What::Operator(step));
    }

    /// Fails the run.
    pub(super) fn report(&self, problem: String) {
        self.nodes.world.note(What::Note { text: problem.clone() });
        self.operator.progress.lock().problems.push(problem);
    }

    pub(super) async fn sleep(&self, duration: Duration) {
        self.nodes.world.sleep(duration).await;
    }

    /// Waits until `check` returns a value.
    pub(super) async fn until<T>(&self, what: &str, check: impl Fn(&ClusterView) -> Option<T>) -> T {
        self.operator.progress.lock().waiting_for = what.to_owned();
        loop {
            if let Some(value) = check(&self.view()) {
                return value;
            }
            self.sleep(POLL).await;
        }
    }

    /// Sends SIGTERM, and waits until the processes have ended.
    pub(super) async fn stop(&self, members: &[usize]) {
        for &member in members {
            self.nodes.hold(member);
            self.nodes.node(member).resume();
            self.nodes.node(member).note(evidence::Annotation::ShutdownRequested.into());
            self.nodes.stop(member, &self.operator.admin_log.recorder);
        }
        let have_ended = |_: &ClusterView| members.iter().all(|&member| !self.nodes.is_running(member)).then_some(());
        self.until("nodes to stop", have_ended).await;
    }

    pub(super) fn power_off(&self, members: &[usize]) {
        for &member in members {
            self.nodes.hold(member);
            self.nodes.node(member).power_loss();
        }
    }

    /// Starts nodes, and leaves them to the other faults again.
    pub(super) async fn start(&self, members: &[usize]) {
        for &member in members {
            self.until_fault_ends(member).await;
            self.release(member);
            let start =
                |view: &ClusterView| self.nodes.is_running(member) || start_if_allowed(member, &self.nodes, view);
            self.until("a node with a damaged log to leave its in-sync sets", |view| start(view).then_some(())).await;
        }
    }

    /// Waits for the end of another fault that keeps this node down, such as a power loss.
    async fn until_fault_ends(&self, member: usize) {
        self.until("another fault of a node to end", |_| (!self.nodes.is_kept_down(member)).then_some(())).await;
    }

    /// Starts a node that stays held: if it ends, it is not started again.
    pub(super) async fn start_once(&self, member: usize) {
        self.until_fault_ends(member).await;
        self.release(member);
        self.nodes.start_if_down(member);
        self.nodes.hold(member);
    }

    /// Lets a node start, with a listener for `/ready`.
    fn release(&self, member: usize) {
        let listener = Endpoint::new(self.name(member), METRICS_PORT);
        self.nodes
            .edit(member, |config| config.metrics_listener = Some(listener).filter(|_| self.nodes.real.is_none()));
        self.nodes.release(member);
    }

    /// Polls `/ready` of a node that the operator has started.
    pub(super) async fn until_ready(&self, member: usize) {
        if let Some(real) = &self.nodes.real {
            // Until then it has the responses of its last process.
            self.sleep(POLL).await;
            let up = || {
                self.nodes
                    .servers()
                    .filter(|&one| self.nodes.is_up(one))
                    .map(|one| evidence::NodeName(self.name(one).into()))
            };
            let is_ready = |_: &ClusterView| real.stall(&Vec::from_iter(up())).is_none().then_some(());
            return self.until("every replica to be in sync", is_ready).await;
        }
        let endpoint = Endpoint::new(self.name(member), METRICS_PORT);
        loop {
            let endpoint = endpoint.clone();
            let response =
                tasks::run(&self.nodes.world, MACHINE, REQUEST_MAX, move |host| get_ready(host, endpoint.clone()));
            let response = response.await.and_then(Result::ok).unwrap_or_default();
            if response.starts_with("HTTP/1.1 200") {
                return;
            }
            let reason = response.lines().last().unwrap_or("no response");
            self.operator.progress.lock().waiting_for = format!("/ready of {} ({reason})", self.name(member));
            self.sleep(POLL).await;
        }
    }

    /// Repeats requests of the admin client until they succeed with a value.
    pub(super) async fn request<T, F, P>(&self, what: &str, attempt: F) -> T
    where
        T: Send + 'static,
        F: Fn(Admin<SimHost>) -> P + Clone + Send + Sync + 'static,
        P: Future<Output = Result<Option<T>, ClientError>> + Send + 'static,
    {
        loop {
            let (bootstrap, attempt) = (self.operator.bootstrap.clone(), attempt.clone());
            let result = tasks::run(&self.nodes.world, MACHINE, REQUEST_MAX, move |host| {
                attempt(Admin::new(host, client_config(bootstrap.clone(), MACHINE)))
            });
            let waiting_for = match result.await {
                Some(Ok(Some(value))) => return value,
                Some(Err(error)) => format!("{what} ({error})"),
                Some(Ok(None)) | None => what.to_owned(),
            };
            self.operator.progress.lock().waiting_for = waiting_for;
            self.sleep(POLL).await;
        }
    }

    /// `broker quorum describe`: the members that vote.
    pub(super) async fn voters(&self) -> Vec<usize> {
        let described =
            self.request("a description of the quorum", |admin| async move { admin.describe_quorum().await.map(Some) });
        let voters = described.await.voters;
        self.nodes.servers().filter(|&member| voters.iter().any(|voter| voter.id == self.id(member))).collect()
    }

    /// `broker quorum add`. A first attempt may be refused as a duplicate of one that a change of controller then
    /// undoes, so the result is read back.
    pub(super) async fn add_voter(&self, member: usize) {
        let (node, endpoint) = (self.id(member), self.nodes.config(member).listener);
        let added = self.request("a node to be added to the voters", move |admin| {
            let endpoint = endpoint.clone();
            async move {
                or_done(admin.add_voter(node, &endpoint).await, ErrorCode::DuplicateVoter)?;
                Ok(admin.describe_quorum().await?.voters.iter().any(|voter| voter.id == node).then_some(()))
            }
        });
        self.operator.admin_log.record(Order::Vote { node, votes: true }, added).await;
    }

    /// Runs an offline command on a stopped node, again if a fault kills it.
    pub(super) async fn run_command(&self, member: usize, command: OfflineCommand) {
        let name = command.name();
        let result: Arc<Mutex<Option<Result<(), String>>>> = Arc::default();
        while result.lock().is_none() {
            self.until_fault_ends(member).await;
            let (config, result) = (self.nodes.config(member), result.clone());
            self.nodes.node(member).start(move |host| {
                let (running, result) = (command.run(config.clone(), host), result.clone());
                async move {
                    let outcome = running.await;
                    *result.lock() = Some(outcome);
                    Ok(())
                }
            });
            self.until(name, |_| (!self.nodes.is_running(member)).then_some(())).await;
        }
        let result = result.lock().take();
        if let Some(Err(error)) = result {
            self.report(format!("{name} failed on {}: {error}", self.name(member)));
        }
    }

    /// Sets `controller.quorum.voters` of a node to these ids, at their current addresses.
    pub(super) fn list_voters(&self, member: usize, ids: &[BrokerId]) {
        let configs = self.nodes.servers().map(|server| self.nodes.config(server));
        let listed = configs.filter(|config| ids.contains(&config.node_id));
        let voters = listed.map(|config| Voter { id: config.node_id, endpoint: config.listener }).collect();
        self.nodes.edit(member, |config| {
            let may_vote = config.is_controller() || config.may_join_quorum;
            config.voters = voters;
            config.may_join_quorum = may_vote && !config.is_controller();
        });
    }

    pub(super) fn copy_disk(&self, member: usize) -> DiskCopy {
        let disk = self.nodes.node(member).disk();
        self.nodes.log_dirs(member).into_iter().map(|path| (path.clone(), disk.copy_directory(&path))).collect()
    }

    /// Replaces directories of a stopped node, without a trace entry.
    pub(super) fn replace_directories(&self, member: usize, copy: &DiskCopy) {
        copy.iter().for_each(|(path, copy)| self.nodes.node(member).disk().replace_directory(path, copy));
    }

    /// Ends a mistake, and starts the nodes that stopped because of it.
    pub(super) async fn correct_mistake(&self, stopped: &[usize]) {
        self.note(OperatorStep::MistakeCorrected);
        self.inspect();
        let view = self.view();
        let stopped_with_error =
            self.servers().into_iter().filter(|&member| view.stopped_with_error(self.name(member)));
        let members: Vec<usize> = stopped.iter().copied().chain(stopped_with_error).collect();
        self.start(&members).await;
    }
}

/// Treats the refusal with which a repeated request is answered as success.
pub(super) fn or_done(result: Result<(), ClientError>, done: ErrorCode) -> Result<(), ClientError> {
    match result {
        Err(ClientError::Refused { code, .. }) if code == done => Ok(()),
        result => result,
    }
}

pub(super) fn node_ids(numbers: &[u32]) -> Vec<BrokerId> {
    numbers.iter().map(|&number| BrokerId(i32::try_from(number).unwrap_or(i32::MAX))).collect()
}

async fn get_ready(host: SimHost, endpoint: Endpoint) -> std::io::Result<String> {
    let (mut reader, mut writer) = host.connect(&endpoint).await?.split();
    writer.write(&[Bytes::from_static(b"GET /ready HTTP/1.1\r\nHost: broker\r\n\r\n")]).await?;
    let mut response = BytesMut::new();
    while 0 < reader.read(&mut response).await? {}
    Ok(String::from_utf8_lossy(&response).into_owned())
}
