//! `trial serve`: a simulated cluster for real clients; `trial replay`: the same run again, without them.

pub(crate) mod client;
mod control;
mod secure;

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use audit::{Audit, Pipeline};
use campaigns::saved::SavedRun;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use miette::{IntoDiagnostic, WrapErr, miette};
use model::Bug;
use reports::findings;
use runner::files::served_scenario;
use scenarios::{Setting, Spec};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use trial::serve::{
    Command, Folder, Gate, Hand, Header, Judged, Kept, Live, Outside, Pace, Plan, Replay, Security, ServeError, listen,
    now, run_session,
};
use trial::{Finished, Options, quoted};

use self::control::Control;
pub(super) use self::secure::Secure;
use super::run::{SEED_DEFAULT, in_full, parse_setting};
use super::{
    Exit, NamedScenario, folder, parse_bug, parse_span, print, print_stderr, program, write_file, write_report,
};

/// Where clients connect, unless told otherwise.
const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9092);

#[derive(Args)]
pub(crate) struct Serve {
    /// A scenario file, or a name that `trial scenarios` lists [default: three brokers, no faults]
    #[arg(value_name = "SCENARIO")]
    scenario: Option<String>,
    /// The bootstrap address for clients. The brokers listen on the ports that follow it, or with port 0 on any
    /// free ones [default: 127.0.0.1:9092]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// The host that brokers tell clients to connect to, such as host.docker.internal [default: that of --listen]
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    advertise: Option<String>,
    /// The address for `trial fault`, `trial heal` and `trial status`
    #[arg(long, value_name = "ADDRESS", default_value = control::ADDRESS)]
    control: SocketAddr,
    /// The address of the Schema Registry, such as 127.0.0.1:8081. Port 0 picks a free one
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0")]
    registry: SocketAddr,
    /// The seed [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Change a value of the scenario, such as cluster.brokers=5
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// Record all client traffic and faults in this folder, for `trial replay`
    #[arg(long, value_name = "DIR", value_parser = PathBufValueParser::new().try_map(folder))]
    record: Option<PathBuf>,
    /// Keep the cluster's disks in this folder, so that they survive a restart or a kill. `trial replay` repeats the
    /// last session
    #[arg(long, value_name = "DIR", value_parser = PathBufValueParser::new().try_map(folder))]
    #[arg(conflicts_with_all = ["check", "audit", "expectations", "security_protocol"])]
    data: Option<PathBuf>,
    /// Write the bootstrap address to this file when the cluster is ready
    #[arg(long, value_name = "FILE")]
    ready_file: Option<PathBuf>,
    /// Print {"bootstrap": ADDRESS, "control": ADDRESS, "registry": URL} as the first line of standard output when the
    /// cluster is ready
    #[arg(long)]
    ready_json: bool,
    /// Stop after this time, such as 60s [default: on ctrl-c]
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
    time: Option<Duration>,
    /// Before exiting, heal the cluster, wait for it to converge, and check the invariants. The exit code is the
    /// verdict
    #[arg(long)]
    check: bool,
    /// As --check, but a finding about the application also makes the exit code 1
    #[arg(long)]
    audit: bool,
    /// With --audit, check a pipeline as `trial test` does, such as 'orders -> invoices: exactly-once'
    #[arg(long = "expect", value_name = "PIPELINE", requires = "audit")]
    expectations: Vec<Pipeline>,
    #[command(flatten)]
    secure: Secure,
}

#[derive(Args, Clone)]
pub(crate) struct ReplayArguments {
    /// A saved run, or the folder that `trial serve --record` or `--data` wrote
    #[arg(value_name = "DIR", value_parser = PathBufValueParser::new().try_map(folder))]
    pub(super) recording: PathBuf,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    pub(super) plant: Option<Bug>,
    /// Write a report of the run to this folder
    #[arg(long, value_name = "DIR")]
    pub(super) report: Option<PathBuf>,
    /// Print every invariant and the whole trace
    #[arg(long)]
    pub(super) trace: bool,
}

impl Serve {
    fn is_checked(&self) -> bool {
        self.check || self.audit
    }
}

pub(crate) fn serve(arguments: &Serve) -> miette::Result<Exit> {
    let data = arguments.data.as_deref().map(Folder::open).transpose().map_err(|error| miette!("{error}"))?;
    let mut header = requested_cluster(arguments, data.as_ref().and_then(Folder::header))?;
    let scenario = Spec::parse_ground(&header.source, &header.scenario)?;
    if arguments.data.is_some() && scenario.cluster.has_tiered_storage() {
        let help = "remove --data, or remove remote.log.storage.system.enable from the scenario";
        return Err(miette!(
            help = help,
            "--data saves the disks but not the simulated object store, so records would be lost"
        ));
    }
    let first = arguments.listen.or(bootstrap_address(&header.brokers)).unwrap_or(ADDRESS);
    let addresses: Vec<SocketAddr> = std::iter::once(first).chain(header.brokers.iter().copied()).collect();
    let mut listeners = listen(&addresses).map_err(in_use)?;
    header.brokers = listeners.iter().map(TcpListener::local_addr).collect::<Result<_, _>>().into_diagnostic()?;
    let first = header.brokers.remove(0);
    let mut plan = Plan::default();
    plan.serve_registry();
    (plan.advertised_host, plan.is_audited) = (arguments.advertise.clone(), arguments.audit);
    plan.checks.pipelines.clone_from(&arguments.expectations);
    let host = arguments.advertise.clone().unwrap_or_else(|| first.ip().to_string());
    let security = arguments.secure.security();
    let prepared = security.as_ref().map(|security| security.prepare(&[&host, "localhost", "127.0.0.1", "::1"]));
    let (users, terminator) = prepared.transpose()?.unzip();
    if let Some(Security { protocol, client_files, .. }) = security {
        print_stderr(&format!(
            "secured   by {}; the clients' settings are in {}",
            protocol.name(),
            client_files.display()
        ));
    }
    plan.users = users.unwrap_or_default();
    header.plan = plan;
    let control = Control::listen(arguments.control)?;
    // It comes last, so that a free port is none of those that were asked for.
    let help = "stop the process that uses this port, or choose another one with --registry";
    listeners.extend(listen(&[arguments.registry]).map_err(|error| miette!(help = help, "{error}"))?);
    let registry = listeners[listeners.len() - 1].local_addr().into_diagnostic()?;
    arguments.ready_file.as_deref().map_or(Ok(()), remove_stale)?;
    let (outside, hand, pace): (Box<dyn Outside>, _, _) = match data {
        Some(mut data) => {
            data.migrate(print_stderr).map_err(|error| miette!("{error}"))?;
            let (kept, hand, pace) =
                Kept::open(listeners, data, &header, arguments.record.as_deref()).map_err(in_use)?;
            header = kept.session().clone();
            (Box::new(kept), hand, pace)
        }
        None => {
            let (live, hand, pace) = Live::serve(listeners, &header, arguments.record.as_deref()).map_err(in_use)?;
            terminator.into_iter().for_each(|terminator| live.secure(terminator));
            (Box::new(live), hand, pace)
        }
    };
    if let Some(folder) = arguments.data.as_ref().filter(|_| outside.is_resumed()) {
        print_stderr(&format!("resuming  the cluster in {}", folder.display()));
    }
    let Header { source, seed, brokers, epoch, plan, .. } = header;
    supervise(arguments, [first, control.address()?, registry], &hand, &pace)?;
    control.start(hand.clone(), pace.clone());
    // Whoever tests an application is served on, whatever the cluster has done.
    let options = Options { source, without_trace: true, to_the_end: true, ..Options::default() };
    let gate = Gate { brokers, outside, is_checked: arguments.is_checked(), epoch };
    let Judged { mut finished, audit, .. } = run_session(&scenario, seed, &options, gate, &plan);
    hand.end(&finished.run.digest).map_err(|error| {
        let help = "free some space in that folder and start again; it holds everything that was acknowledged";
        miette!(help = help, "the cluster stopped because its data cannot be saved: {error}")
    })?;
    let folder = arguments.record.as_ref().or(arguments.data.as_ref().filter(|data| Folder::has_session(data)));
    finished.run.replay = match folder {
        Some(folder) => replay_line(folder, None),
        None => "not possible without --record DIR".into(),
    };
    if folder.is_some() {
        print_stderr(&format!("replay    {}", finished.run.replay));
    }
    if arguments.is_checked() {
        // A served run keeps no trace and may have no recording, so this is the only chance to list its invariants.
        print(&in_full(&finished));
        return Ok(conclude(&finished, audit.as_ref(), &plan));
    }
    for reason in finished.run.disappointments() {
        print_stderr(&format!("the simulated cluster misbehaved: {}", reports::with_title(&reason)));
    }
    Ok(Exit::AsExpected)
}

/// The requested cluster. If a stored one exists, omitted options default to it, and given options must match it.
fn requested_cluster(arguments: &Serve, kept: Option<&Header>) -> miette::Result<Header> {
    let NamedScenario { source, mut scenario } = match kept {
        Some(kept) if arguments.scenario.is_none() && arguments.settings.is_empty() => {
            NamedScenario { source: kept.source.clone(), scenario: Spec::parse_ground(&kept.source, &kept.scenario)? }
        }
        _ => served_scenario(arguments.scenario.as_deref(), &arguments.settings)?,
    };
    if arguments.audit {
        let mut plan = Plan::default();
        plan.checks.pipelines.clone_from(&arguments.expectations);
        plan.complete(&mut scenario);
    }
    let seed = arguments.seed.or(kept.map(|kept| kept.seed)).or(scenario.seed).unwrap_or(SEED_DEFAULT);
    let first = arguments.listen.or_else(|| bootstrap_address(&kept?.brokers)).unwrap_or(ADDRESS);
    let brokers = match first.port() {
        // A kept cluster must be at the same addresses in each session.
        0 if arguments.data.is_none() => vec![first; scenario.cluster.brokers as usize],
        _ => broker_addresses(first, scenario.cluster.brokers)?,
    };
    let Some(kept) = kept else {
        return Ok(Header::new(scenario.to_toml(), source, seed, brokers, arguments.is_checked(), now()));
    };
    let is_same = Spec::parse_ground(&kept.source, &kept.scenario)? == scenario;
    if !is_same || kept.seed != seed || kept.brokers != brokers {
        return Err(miette!(
            help = "choose another folder, or omit the scenario, --set, --seed and --listen to resume that cluster",
            "the --data folder holds a cluster with a different scenario, seed or address"
        ));
    }
    Ok(kept.clone())
}

fn parse_host(text: &str) -> Result<String, String> {
    let is_name =
        (1..=253).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if is_name || text.parse::<IpAddr>().is_ok() {
        Ok(text.into())
    } else {
        Err("expected a host name or an IP address, without a port".into())
    }
}

/// The address that leads to any broker has the port before those that lead to one each.
fn bootstrap_address(brokers: &[SocketAddr]) -> Option<SocketAddr> {
    brokers.first().and_then(|broker| Some(SocketAddr::new(broker.ip(), broker.port().checked_sub(1)?)))
}

fn broker_addresses(first: SocketAddr, brokers: u32) -> miette::Result<Vec<SocketAddr>> {
    let ports = (1..=brokers).map(|number| u16::try_from(number).ok()?.checked_add(first.port()));
    let ports: Option<Vec<u16>> = ports.collect();
    let ports = ports.filter(|_| first.port() != 0).ok_or_else(|| {
        miette!(
            help = "choose a port such as 9092",
            "{first} cannot be used: the {brokers} brokers need the ports that follow it"
        )
    })?;
    Ok(ports.into_iter().map(|port| SocketAddr::new(first.ip(), port)).collect())
}

fn in_use(error: ServeError) -> miette::Report {
    match &error {
        ServeError::Listen { error: cause, .. } if cause.kind() == std::io::ErrorKind::AddrInUse => {
            miette!(help = "stop the process that uses this port, or choose another one with --listen", "{error}")
        }
        _ => miette!("{error}"),
    }
}

/// The ready file of an earlier run would be taken for this one's. A pipe or a device stays.
#[allow(clippy::disallowed_methods, reason = "a real file")]
fn remove_stale(file: &Path) -> miette::Result<()> {
    if !file.symlink_metadata().is_ok_and(|file| file.is_file()) {
        return Ok(());
    }
    std::fs::remove_file(file).into_diagnostic().wrap_err_with(|| format!("cannot remove {}", file.display()))
}

/// Says when the cluster is ready and when it is late, and ends it.
#[allow(clippy::disallowed_methods, reason = "a served world lasts in the real one")]
fn supervise(
    arguments: &Serve,
    [listen, control, registry]: [SocketAddr; 3],
    hand: &Hand,
    pace: &Pace,
) -> miette::Result<()> {
    // Until the cluster is ready it has no clients or data to lose: a signal ends the process. So does a second one.
    let (ends_at_once, is_signalled) = (Arc::new(AtomicBool::new(true)), Arc::new(AtomicBool::new(false)));
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_shutdown(signal, 128 + signal, ends_at_once.clone()).into_diagnostic()?;
        flag::register(signal, is_signalled.clone()).into_diagnostic()?;
    }
    let (hand, pace, time) = (hand.clone(), pace.clone(), arguments.time);
    let (ready, prints_json) = (arguments.ready_file.clone(), arguments.ready_json);
    std::thread::spawn(move || {
        // The first answer comes when the cluster has formed.
        while hand.ask(Command::Status).is_err() {}
        ends_at_once.store(false, Ordering::SeqCst);
        let registry = format!("http://{registry}");
        print_stderr(&format!("registry  the Schema Registry is at {registry}"));
        print_stderr(&format!("ready     clients connect to {listen}"));
        if prints_json {
            print(&format!(
                "{}\n",
                serde_json::json!({ "bootstrap": listen, "control": control, "registry": registry })
            ));
        }
        if let Some(file) = ready
            && let Err(error) = write_file(&file, format!("{listen}\n").as_bytes())
        {
            print_stderr(&format!("{error:?}"));
        }
        let began = std::time::Instant::now();
        let mut is_late = false;
        while !is_signalled.load(Ordering::SeqCst) && time.is_none_or(|time| began.elapsed() < time) {
            std::thread::sleep(Duration::from_millis(100));
            let complaint = pace.complaint();
            if complaint.is_some() != is_late {
                is_late = complaint.is_some();
                print_stderr(&complaint.unwrap_or_else(|| "the simulation has caught up with real time".into()));
            }
        }
        ends_at_once.store(is_signalled.load(Ordering::SeqCst), Ordering::SeqCst);
        let _it_ends = hand.ask(Command::Stop);
    });
    Ok(())
}

pub(crate) fn replay(arguments: &ReplayArguments) -> miette::Result<Exit> {
    let (folder, recording) = (&arguments.recording, Replay::read(&arguments.recording));
    if recording.is_err() && !trial::serve::Recorded::is_in(folder) && SavedRun::find(folder)?.is_some() {
        return super::run::run(&super::run::Arguments::of_replay(arguments));
    }
    if recording.is_err() && folder.extension().is_some_and(|ending| ending == "toml") {
        return Err(miette!(
            help = "`trial run` runs a scenario file",
            "there is no saved run at {}",
            folder.display()
        ));
    }
    let (outside, header, then) = recording.map_err(|error| miette!("{error}"))?;
    let Header { scenario, source, seed, brokers, is_checked, epoch, plan, .. } = header;
    if plan.has_real_cluster {
        return Err(miette!(help = "its report.html has the findings", "a test on a real cluster does not replay"));
    }
    let scenario = Spec::parse_ground(&source, &scenario)?;
    let difference = outside.difference();
    let options = Options { source, plant: arguments.plant, to_the_end: true, ..Options::default() };
    let gate = Gate { brokers, outside: Box::new(outside), is_checked, epoch };
    let Judged { mut finished, mut audit, .. } = run_session(&scenario, seed, &options, gate, &plan);
    finished.run.replay = replay_line(&arguments.recording, arguments.plant);
    // Work that was still under way would look lost.
    if let Some(audit) = audit.as_mut().filter(|_| trial::serve::Recorded::was_interrupted(folder)) {
        (audit.findings, audit.notes) = (Vec::new(), Vec::new());
        audit.missed = vec!["the test was interrupted, so the application is not judged".into()];
    }
    let findings = findings(&finished.run, &finished.history);
    // A finding counts time from the start of the feed, as a --fault does.
    let origin = audit.as_ref().filter(|audit| audit.traffic.has_clients()).map(|audit| audit.traffic.began);
    let origin = origin.unwrap_or_default();
    print(&match arguments.trace {
        true => in_full(&finished),
        false => reports::overview_since(origin, &finished.run, &finished.history, &findings),
    });
    if origin != model::Time::ZERO && (arguments.trace || arguments.report.is_some()) {
        let seconds = origin.since(model::Time::ZERO).as_secs_f64();
        print(&format!("time      0 s of the findings is {seconds:.3} s in the cluster's trace and report\n"));
    }
    let now = &finished.run.digest;
    match (then, difference.told()) {
        (None, _) => print("recorded  no digest: the recording was cut short\n"),
        (Some(then), _) if then == *now => print("recorded  the same digest\n"),
        (Some(then), None) => print(&format!("recorded  digest {then}, and the same responses to clients\n")),
        (Some(then), Some(difference)) => print(&format!("recorded  digest {then}\ndiffers   {difference}\n")),
    }
    if let Some(folder) = &arguments.report {
        let page = write_report(folder, &finished)?;
        print(&format!("report    {}\n", page.display()));
        if let Some(audit) = audit.as_ref().filter(|audit| audit.traffic.has_clients()) {
            let page = folder.join("clients.html");
            write_file(&page, audit::report::page("The external clients", audit, &[]).as_bytes())?;
            print(&format!("clients   {}\n", page.display()));
        }
    }
    Ok(conclude(&finished, audit.as_ref(), &plan))
}

/// Scenario and seed alone do not repeat what real clients did.
fn replay_line(folder: &Path, plant: Option<Bug>) -> String {
    let plant = plant.map(|bug| format!(" --plant {}", bug.name())).unwrap_or_default();
    format!("{} replay {}{plant}", program(), quoted(folder.display()))
}

/// The verdict on the application comes first, and counts only if the plan says so.
fn conclude(finished: &Finished, audit: Option<&Audit>, plan: &Plan) -> Exit {
    let has_failed = audit.is_some_and(|audit| !audit.has_passed());
    if let Some(audit) = audit.filter(|audit| audit.traffic.has_clients() || has_failed) {
        let (summary, text) = (audit::report::summary(audit), audit::report::text(audit));
        let verdict = match (has_failed, plan.is_audited) {
            (true, true) => "FAILED",
            (true, false) => "has findings, which change the exit code only with --audit",
            (false, _) if !audit.unjudged.is_empty() => "stopped at an accepted stall",
            (false, _) if !audit.accepted.is_empty() => "has only accepted findings",
            (false, _) => "has no findings",
        };
        print(&format!("\nThe application {verdict}: {summary}\n{text}\nThe cluster:"));
    }
    print(&reports::Conclusion::of(&finished.run, &finished.history).text(&finished.run));
    if finished.is_as_expected() && !(has_failed && plan.is_audited) { Exit::AsExpected } else { Exit::NotAsExpected }
}
