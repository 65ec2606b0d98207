//! One run of the application: its cluster, its environment, and the user's commands before and after it.

use std::error::Error;
use std::ffi::OsString;
use std::io::BufWriter;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant, SystemTime};

use audit::{Checks, json_lines};
use miette::{IntoDiagnostic, WrapErr, miette};

use super::lab::Limits;
use super::machine::run_in_real_time;
use super::processes::{Application, Report};
use super::repeat::Given;
use super::results::{self, Run};
use super::shell::{Environment, Shell, last_lines};
use super::status::Status;
use super::support::Support;
use super::time::Attempt;
use super::wiring::Wiring;
use super::{Message, Runner, TimeMode, simulated};
use crate::real::OpenCluster;
use crate::serve::{INTERRUPTED, Judged, Plan, Served, Site};

const CONNECTING: &str = "the application to connect";

/// How a run in simulated time starts.
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), allow(dead_code, reason = "it never starts there"))]
pub(super) struct Start<'a> {
    pub(super) seed: u64,
    pub(super) timer_slack: Duration,
    /// Those of a run to repeat.
    pub(super) costs: Option<simulated::Costs>,
    /// The real time before the setup command.
    pub(super) prepared_since: SystemTime,
    /// The addresses and the names of the declared dependencies that run in real time.
    pub(super) diverted: Vec<(SocketAddr, String)>,
    pub(super) warn: &'a dyn Fn(&str),
}

impl Runner<'_> {
    /// Runs in the time that the plan says, as [`Runner::run`] describes.
    pub(super) fn attempt(
        &self,
        seed: u64,
        plan: &Plan,
        folder: &Path,
        given: Given,
        baselines: Option<&mut Checks>,
    ) -> miette::Result<Attempt<Run>> {
        let say = |text: &str| (self.say)(Message::Progress(&format!("seed {seed}: {text}")));
        Status::watch(say, |status| self.attempt_with(status, seed, plan, folder, given, baselines))
    }

    fn attempt_with(
        &self,
        status: &Status,
        seed: u64,
        plan: &Plan,
        folder: &Path,
        Given { date, ports, costs }: Given,
        baselines: Option<&mut Checks>,
    ) -> miette::Result<Attempt<Run>> {
        let (started, options) = (Instant::now(), self.options);
        results::clear(folder)?;
        let (prepared_since, epoch) = (SystemTime::now(), date.map(|date| date.0));
        let warn = |text: &str| (self.say)(Message::Warning(&format!("seed {seed}: {text}")));
        let mut wiring =
            Wiring::new(options, plan, ports.get(1 + self.scenario.cluster.brokers as usize..).unwrap_or_default())?;
        let site = wiring.site(Site {
            listen: options.listen,
            terminator: self.terminator.clone(),
            record: Some(folder),
            ports: &ports,
            epoch,
            ..Site::default()
        });
        let mut cluster = None;
        let open_cluster = |gateway: &[SocketAddr]| {
            cluster =
                self.broker.as_ref().map(|broker| OpenCluster::new(broker, &self.scenario, gateway)).transpose()?;
            Ok::<_, Box<dyn Error>>(cluster.as_ref().map(|cluster| cluster.servers.clone()))
        };
        let opened = Served::open(&self.scenario, seed, plan, site, open_cluster);
        let (served, frontend) = opened.map_err(|error| miette!("{error}"))?;
        if (costs.is_some() || !options.ports.is_empty()) && !served.venue().ports().starts_with(&ports) {
            warn("one of its ports is in use, so this run has other ports and may differ");
        }
        // If a server did not start, its error says more than the application's would.
        cluster.take_if(|_| !served.is_running()).map(OpenCluster::close).transpose()?;
        wiring.opened(&served.venue().addresses);
        let mut base = self.environment(&served, seed, folder)?;
        let mut support = Support::new(options, (&mut base, &wiring), folder, served.hand().clone())?;
        status.waits_for("the dependencies to be prepared");
        self.unless_interrupted(support.init(self.is_interrupted))?;
        let (environment, setup) =
            (support.environment.clone(), options.setup.as_deref().filter(|_| !support.has_servers()));
        let mut application =
            Application::new((options, &mut support), |index| wiring.of_copy(&base, index), folder, status);
        application.limits = Limits::of(options, plan);
        status.waits_for(CONNECTING);
        let set_up = || {
            status.waits_for("the setup command");
            let shell = setup.map(|command| self.set_up(command, &environment, folder)).transpose();
            self.unless_interrupted(shell.inspect(|_| status.waits_for(CONNECTING)))
        };
        // What the setup leaves running, such as a database, lives until the run has been checked.
        let (_setup, report) = match frontend {
            None => (set_up()?, run_in_real_time(application, &served, self.is_interrupted).map(Attempt::Done)),
            Some(mut frontend) => {
                let (setup, turn) = frontend.serve_during(setup.map(|_| set_up));
                let setup = setup.transpose()?.flatten();
                let (timer_slack, diverted) = (options.timer_slack, wiring.diverted());
                let start = Start { seed, timer_slack, costs, prepared_since, diverted, warn: &warn };
                let run = |turn| simulated::run((application, start), (&served, frontend, turn), self.is_interrupted);
                (setup, turn.map_or_else(|| Ok(Attempt::Done((Report::default(), None))), run))
            }
        };
        let venue = served.venue().clone();
        if let Some(complaint) = served.pace().complaint().filter(|_| self.check_interruption().is_ok()) {
            warn(&format!("{complaint}; lower --jobs or the rate of the feed"));
        }
        if self.check_interruption().is_ok() {
            status.waits_for("the topics to be read and checked");
        }
        let (mut judged, (mut report, machine)) = match (served.finish(), report?) {
            (judged, Attempt::Done(ended)) => (judged, ended),
            (_, Attempt::NeedsRealTime(reason)) => return Ok(Attempt::NeedsRealTime(reason)),
        };
        let mut machine = machine.filter(|_| support.has_servers());
        let logs = self.unless_interrupted(cluster.map(OpenCluster::close).transpose())?.unwrap_or_default();
        if let Some(command) =
            options.check.as_deref().filter(|_| report.failure.is_none() && self.check_interruption().is_ok())
        {
            let run = |topics: PathBuf, log: &Path| {
                support.environment.set("TRIAL_TOPICS_DIR", topics);
                match &mut machine {
                    Some(machine) => support.check(command, &mut **machine, self.is_interrupted),
                    None => Shell::start(command, &support.environment, log)?.wait(self.is_interrupted),
                }
            };
            self.unless_interrupted(check(run, &mut judged, folder))?;
        }
        machine.into_iter().for_each(|mut machine| support.stop(&mut *machine));
        if self.check_interruption().is_err() {
            runner::files::write_file(&folder.join(INTERRUPTED), b"")?;
            let (status, folder) = (status.text(), folder.display());
            report.failure = Some(format!("the test was interrupted, {status}; its log and recording are in {folder}"));
            report.was_stopped = true;
        }
        // Work that is still under way would look lost.
        if let Some(audit) = judged.audit.as_mut().filter(|_| report.was_stopped) {
            (audit.findings, audit.notes) = (Vec::new(), Vec::new());
        }
        // What it has left undone follows from its failure.
        if let Some((audit, failure)) = judged.audit.as_mut().zip(report.failure.as_ref()) {
            audit.missed = failure.split("; the end of").take(1).map(String::from).collect();
        }
        if let (Some(checks), Some(audit), Some(logs)) = (baselines, &mut judged.audit, &judged.logs) {
            audit.missed.extend(checks.take_baselines(&audit.traffic, logs).err());
        }
        let log_times = std::mem::take(&mut report.log_times);
        let run = Run::new(options, (seed, plan, folder, venue), &judged, report, started.elapsed());
        match run.is_kept() {
            true => run.save(options, &judged, &log_times.lines()).and_then(|()| logs.write(folder))?,
            false => results::clear(folder)?,
        }
        Ok(Attempt::Done(run))
    }

    /// An interruption makes commands fail, and the run must still be saved.
    fn unless_interrupted<T: Default>(&self, result: miette::Result<T>) -> miette::Result<T> {
        result.or_else(|error| if self.check_interruption().is_err() { Ok(T::default()) } else { Err(error) })
    }

    /// Without the addresses of the edges, and so without the user's variables, which may have them.
    fn environment(&self, served: &Served, seed: u64, folder: &Path) -> miette::Result<Environment> {
        let (address, state) = (served.address(), create(&folder.join("state"))?);
        let clients = self.options.security.as_ref().map(|security| std::path::absolute(&security.client_files));
        let clients = clients.transpose().into_diagnostic()?;
        let mut placeholders: Vec<(&str, OsString)> = vec![
            ("{bootstrap}", address.to_string().into()),
            ("{host}", address.ip().to_string().into()),
            ("{port}", address.port().to_string().into()),
            ("{state_dir}", state.clone().into()),
        ];
        placeholders.extend(clients.clone().map(|folder| ("{client_files}", folder.into())));
        let mut environment = Environment::new(self.options.directory.clone(), placeholders);
        environment.set("KAFKA_BOOTSTRAP_SERVERS", address.to_string());
        // A shell sets both, and they must not depend on where a printed command is pasted.
        let here = self.options.directory.clone().or_else(|| std::env::current_dir().ok()).unwrap_or_default();
        ["PWD", "OLDPWD"].into_iter().for_each(|name| environment.set(name, &here));
        environment.set("TRIAL_SEED", seed.to_string());
        if self.options.time == TimeMode::Simulated {
            // npm counts and deletes the logs of earlier runs, so `npm start` would never repeat.
            environment.set("NPM_CONFIG_LOGS_DIR", state.with_file_name("npm"));
        }
        environment.set("TRIAL_STATE_DIR", state);
        clients.into_iter().for_each(|folder| environment.set("TRIAL_CLIENT_FILES", folder));
        Ok(environment)
    }

    fn set_up(&self, command: &str, environment: &Environment, folder: &Path) -> miette::Result<Option<Shell>> {
        let log = folder.join("setup.log");
        let mut shell = Shell::start(command, environment, &log)?;
        match shell.wait(self.is_interrupted)? {
            status if status.success() => Ok(shell.into_leftovers()),
            status => Err(miette!(
                "the setup command ended with {status}; the end of {}:\n{}",
                log.display(),
                last_lines(&log).join("\n")
            )),
        }
    }
}

/// `run` gets the folder with the topics and the path of its log, and runs the check command.
fn check(
    run: impl FnOnce(PathBuf, &Path) -> miette::Result<ExitStatus>,
    judged: &mut Judged,
    folder: &Path,
) -> miette::Result<()> {
    let (Some(audit), Some(logs)) = (&mut judged.audit, &judged.logs) else { return Ok(()) };
    if audit.traffic.is_cut_short {
        return Ok(());
    }
    let topics = create(&folder.join("topics"))?;
    let external = audit.traffic.external.logs();
    let all =
        [logs, &external].into_iter().flat_map(|logs| logs.partitions.keys().map(move |partition| (logs, partition)));
    for (logs, partition) in all.filter(|(_, partition)| partition.index == 0) {
        let path = topics.join(format!("{}.jsonl", partition.topic));
        let write = || {
            let mut file = BufWriter::new(std::fs::File::create(&path)?);
            json_lines::write(logs, &partition.topic, &mut file).and_then(|()| std::io::Write::flush(&mut file))
        };
        write().into_diagnostic().wrap_err_with(|| format!("cannot write {}", path.display()))?;
    }
    let log = folder.join("check.log");
    let status = run(topics, &log)?;
    // These are the shell's codes for a command that it cannot find or execute.
    if matches!(status.code(), Some(126 | 127)) {
        return Err(miette!("cannot run the check command: {}", last_lines(&log).join("\n")));
    }
    if !status.success() {
        audit.fail_check(format!("the check command ended with {status}"), last_lines(&log));
    }
    Ok(())
}

/// Returns its absolute path.
fn create(directory: &Path) -> miette::Result<PathBuf> {
    let created = std::fs::create_dir(directory).and_then(|()| std::path::absolute(directory));
    created.into_diagnostic().wrap_err_with(|| format!("cannot create {}", directory.display()))
}
