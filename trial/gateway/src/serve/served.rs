//! A simulated cluster on free ports, in a thread of this process: for `cargo test`, and for `trial test`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::thread::{Builder, JoinHandle};

use model::Timestamp;
use model::sorted::SortedMap;
use scenarios::{Scenario, Spec};

use super::network::live::{Hand, Live, ServeError, listen, now};
use super::recording::Recorder;
use super::session::{Judged, run_on};
use super::{Command, Frontend, Gate, Header, Order, Pace, Plan, Processes, Signal, Terminator};
use runner::driver::{Options, quoted};
use runner::real::RealCluster;

const PLAIN: &str =
    "title = \"A cluster for a test\"\nteaches = \"What an application does when its cluster fails.\"\n";

/// A running session that is checked when it ends. Dropping it stops the cluster.
pub struct Served {
    venue: Venue,
    hand: Hand,
    pace: Pace,
    signals: Receiver<Signal>,
    orders: Receiver<Order>,
    processes: Processes,
    session: Option<JoinHandle<Judged>>,
}

/// How a session meets the outside.
#[derive(Default)]
pub(crate) struct Site<'a> {
    /// The bootstrap address. The brokers get free ports of its host.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) terminator: Option<Arc<Terminator>>,
    pub(crate) record: Option<&'a Path>,
    /// The bootstrap port, those of the brokers and those of the doors, which it uses if all are free.
    pub(crate) ports: &'a [u16],
    /// The date of its start, if not now.
    pub(crate) epoch: Option<Timestamp>,
    /// For each edge that has a door: its address, if that is fixed.
    pub(crate) doors: Vec<Option<SocketAddr>>,
    /// Where each of the other edges listens.
    pub(crate) targets: SortedMap<String, Vec<SocketAddr>>,
    /// The ports among those that were chosen for this run.
    pub(crate) reserved: Vec<u16>,
}

/// What clients see of a session that its seed does not decide.
#[derive(Clone)]
pub(crate) struct Venue {
    /// The bootstrap address, and then those of the brokers and of the doors of edges.
    pub(crate) addresses: Vec<SocketAddr>,
    /// As in [`Site`].
    reserved: Vec<u16>,
    pub(crate) epoch: Timestamp,
}

impl Venue {
    pub(crate) fn ports(&self) -> Vec<u16> {
        self.addresses.iter().map(SocketAddr::port).chain(self.reserved.iter().copied()).collect()
    }
}

/// Runs `test` against a simulated cluster of three brokers, and judges what its Kafka clients did.
///
/// `expectations` declare pipelines, such as `"orders -> invoices: exactly-once"`; their topics are created.
///
/// ```
/// # use gateway as trial;
/// trial::with_cluster(&[], |cluster| {
///     // A real test passes this address to its Kafka client as `bootstrap.servers`.
///     std::net::TcpStream::connect(cluster.address()).unwrap();
/// });
/// ```
///
/// # Panics
/// With the findings if there are any, if the cluster violated an invariant, or if an expectation is not valid.
#[track_caller]
pub fn with_cluster<T>(expectations: &[&str], test: impl FnOnce(&Served) -> T) -> T {
    judge_clients(1, None, expectations, test)
}

/// The same with a seed for the cluster, and with a recording in `folder` for `trial replay`.
///
/// # Panics
/// As [`with_cluster`], and if the recording cannot be written.
#[track_caller]
pub fn with_recorded_cluster<T>(seed: u64, folder: &Path, expectations: &[&str], test: impl FnOnce(&Served) -> T) -> T {
    judge_clients(seed, Some(folder), expectations, test)
}

#[track_caller]
fn judge_clients<T>(seed: u64, record: Option<&Path>, expectations: &[&str], test: impl FnOnce(&Served) -> T) -> T {
    let parse = |text: &&str| text.parse().unwrap_or_else(|error| panic!("invalid expectation {text:?}: {error}"));
    let mut plan = Plan { is_audited: true, ..Plan::default() };
    plan.checks.pipelines = expectations.iter().map(parse).collect();
    let mut scenario = Scenario::parse_ground("the cluster", PLAIN).unwrap_or_else(|error| panic!("{error}"));
    plan.complete(&mut scenario);
    let served = Served::launch(&scenario.into(), seed, &plan, record).unwrap_or_else(|error| panic!("{error}"));
    let result = test(&served);
    let failures = served.finish().failures();
    let replay = record.map(|folder| format!("replay    trial replay {}\n", quoted(folder.display())));
    assert!(failures.is_empty(), "the test's clients or its cluster failed:\n{failures}{}", replay.unwrap_or_default());
    result
}

impl Served {
    /// Returns when the cluster is ready. Records the session if `record` names a directory.
    ///
    /// # Errors
    /// If there are no free ports or threads, or the recording cannot be written.
    pub fn launch(scenario: &Spec, seed: u64, plan: &Plan, record: Option<&Path>) -> Result<Served, ServeError> {
        let plan = Plan { has_simulated_time: false, ..plan.clone() };
        Ok(Served::open(scenario, seed, &plan, Site { record, ..Site::default() }, |_| Ok::<_, ServeError>(None))?.0)
    }

    /// If the plan has simulated time, it returns at once, and the caller has to run the frontend. `real_cluster` gets
    /// the addresses that its brokers must advertise, and returns none for a simulated one.
    pub(crate) fn open<E: From<ServeError>>(
        scenario: &Spec,
        seed: u64,
        plan: &Plan,
        site: Site<'_>,
        real_cluster: impl FnOnce(&[SocketAddr]) -> Result<Option<RealCluster>, E>,
    ) -> Result<(Served, Option<Frontend>), E> {
        let Site { listen: first, terminator, record, ports, epoch, doors, targets, reserved } = site;
        let first = first.unwrap_or((Ipv4Addr::LOCALHOST, 0).into());
        let (free, brokers) = (SocketAddr::new(first.ip(), 0), scenario.cluster.brokers as usize);
        let of_edges = doors.iter().map(|fixed| fixed.unwrap_or(free));
        let any: Vec<_> = [first].into_iter().chain(std::iter::repeat_n(free, brokers)).chain(of_edges).collect();
        let mut wanted = any.clone();
        wanted.iter_mut().zip(ports).filter(|(one, _)| one.port() == 0).for_each(|(one, port)| one.set_port(*port));
        let listeners = listen(&wanted).or_else(|_| listen(&any))?;
        let addresses: Result<Vec<_>, _> = listeners.iter().map(std::net::TcpListener::local_addr).collect();
        // Timers that follow the wall clock then have the same phase in each run.
        let start = if plan.has_simulated_time { Timestamp(now().0 / 1_000 * 1_000) } else { now() };
        let epoch = epoch.unwrap_or(start);
        let venue = Venue { addresses: addresses.map_err(ServeError::Door)?, reserved, epoch };
        let (brokers, source) = (venue.addresses[1..=brokers].to_vec(), "the cluster".to_owned());
        let real = real_cluster(&brokers)?;
        let mut header = Header::new(scenario.to_toml(), source.clone(), seed, brokers.clone(), true, epoch);
        header.plan = plan.clone();
        let recorder = record.map(|folder| Recorder::begin(folder, &header)).transpose().map_err(ServeError::from)?;
        let (mut live, hand, mut frontend) = Live::with_frontend(listeners, recorder)?;
        (frontend.sockets.edge_ports, frontend.sockets.targets) = (doors.len(), targets);
        let (pace, frontend) = match plan.has_simulated_time {
            true => (Pace::default(), Some(frontend)),
            false => (live.run_in_real_time(frontend)?, None),
        };
        terminator.into_iter().for_each(|terminator| live.secure_with(terminator));
        let (signals, orders, processes) = (live.signals(), live.orders(), live.processes());
        let gate = Gate { brokers, outside: Box::new(live), is_checked: true, epoch };
        let options = Options { source, without_trace: true, to_the_end: true, ..Options::default() };
        let (scenario, plan, thread) = (scenario.clone(), plan.clone(), Builder::new().name("session".into()));
        let session = thread.stack_size(8 << 20).spawn(move || run_on(real, &scenario, seed, &options, gate, &plan));
        let served = Served {
            venue,
            hand,
            pace,
            signals,
            orders,
            processes,
            session: Some(session.map_err(ServeError::Thread)?),
        };
        // The first response comes when the cluster has formed.
        while frontend.is_none() && served.hand.ask(Command::Status).is_err() && served.is_running() {}
        Ok((served, frontend))
    }

    pub(crate) fn venue(&self) -> &Venue {
        &self.venue
    }

    /// For `bootstrap.servers`.
    pub fn address(&self) -> SocketAddr {
        self.venue.addresses[0]
    }

    /// Injects a fault in the syntax of `trial fault`, and returns its id.
    ///
    /// # Errors
    /// If the fault is not valid, or would have no effect.
    pub fn fault(&self, words: &str) -> Result<u32, String> {
        let status = self.hand.ask(Command::Fault { fault: words.into(), lasts: None })?;
        let status: serde_json::Value = serde_json::from_str(&status).map_err(|error| error.to_string())?;
        serde_json::from_value(status["id"].clone()).map_err(|error| error.to_string())
    }

    /// Ends every fault.
    ///
    /// # Errors
    /// If the session has ended.
    pub fn heal(&self) -> Result<(), String> {
        self.hand.ask(Command::Heal).map(drop)
    }

    /// For other commands, from any thread.
    pub fn hand(&self) -> &Hand {
        &self.hand
    }

    /// Reports whether the simulation keeps up with real time.
    pub fn pace(&self) -> &Pace {
        &self.pace
    }

    /// What a [`TestPlan`](super::TestPlan) asks of the application.
    pub fn signals(&self) -> &Receiver<Signal> {
        &self.signals
    }

    pub(crate) fn orders(&self) -> &Receiver<Order> {
        &self.orders
    }

    /// Maps connections to the application's processes.
    pub fn processes(&self) -> &Processes {
        &self.processes
    }

    /// True until the session's thread ends.
    pub fn is_running(&self) -> bool {
        self.session.as_ref().is_some_and(|session| !session.is_finished())
    }

    /// Heals the cluster, and judges it and the application.
    ///
    /// # Panics
    /// If the simulator did.
    pub fn finish(mut self) -> Judged {
        self.hand.stop();
        let joined =
            self.session.take().map(JoinHandle::join).unwrap_or_else(|| unreachable!("only `finish` takes it"));
        let judged = joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        // It only fails for a cluster that is kept.
        let _ = self.hand.end(&judged.finished.run.digest);
        judged
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.hand.stop();
    }
}

impl Judged {
    /// The findings about the application and the violations of the cluster, for people. Empty if there are none.
    pub fn failures(&self) -> String {
        let of_application = self.audit.as_ref().filter(|audit| !audit.has_passed()).map(audit::report::text);
        let run = &self.finished.run;
        let of_cluster = (!self.finished.is_as_expected()).then(|| {
            let conclusion = reports::Conclusion::of(run, &self.finished.history).text(run);
            let reasons = conclusion.trim_start().trim_start_matches("Not as expected:\n").lines();
            let reasons: Vec<&str> = reasons.filter(|line| !line.ends_with(&run.replay)).collect();
            let kind = if run.is_real() { "real" } else { "simulated" };
            format!("the {kind} cluster failed, which is no mistake of the application:\n{}\n", reasons.join("\n"))
        });
        of_application.into_iter().chain(of_cluster).collect()
    }
}
