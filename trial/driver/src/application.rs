//! The options of `trial test`, as a builder. `run` turns them into commands, and `verdict` reads the results.

mod run;
mod verdict;

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::outcome::{Failure, Passed, assert_found, assert_passed};
use crate::overrides::{SHRINK_DEFAULT, span};
use crate::service::Service;

/// Runs an unchanged application against a simulated cluster under faults, as `trial test` does.
///
/// The application finds the cluster in `KAFKA_BOOTSTRAP_SERVERS`. It runs in simulated time where that works, and in
/// the package's folder. Methods take the same words as the flags of `trial test`.
#[derive(Clone, Debug)]
#[must_use = "a test does nothing until it is run"]
pub struct Test {
    command: Vec<OsString>,
    services: Vec<Service>,
    file: Option<PathBuf>,
    /// Each flag with its value, if it takes one.
    flags: Vec<(&'static str, Option<OsString>)>,
    raw: Vec<OsString>,
    /// Folders that come before those of the `PATH`.
    path: Vec<PathBuf>,
    seeds: Option<RangeInclusive<u64>>,
    jobs: Option<u64>,
    shrink: Option<Duration>,
    checks_requests_only: bool,
}

/// The faults that a seed generates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Faults {
    /// All of the following, and a pause or an outage near a timeout.
    Standard,
    /// Leaders and coordinators crash, are cut off, or move.
    Brokers,
    /// Responses are dropped, and requests fail or arrive late.
    Requests,
    /// The application is killed, restarted and paused.
    Application,
    /// Only those of [`Test::fault`].
    None,
}

impl Test {
    /// Tests one program: a binary of the package from [`bin!`](crate::bin), or any other.
    pub fn new(program: impl AsRef<OsStr>) -> Test {
        Test { command: vec![program.as_ref().into()], ..Test::empty() }
    }

    /// Tests several programs together.
    pub fn of_services(services: impl IntoIterator<Item = Service>) -> Test {
        Test { services: services.into_iter().collect(), ..Test::empty() }
    }

    /// Runs a test file, whose commands and paths start in its folder. The other methods add to its lists, and replace
    /// its other values and its faults.
    pub fn from_file(file: impl AsRef<Path>) -> Test {
        Test { file: Some(file.as_ref().into()), ..Test::empty() }
    }

    /// Adds arguments for the program of [`Test::new`]. They may have placeholders such as `{bootstrap}`.
    pub fn args(mut self, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Test {
        self.command.extend(arguments.into_iter().map(|argument| argument.as_ref().into()));
        self
    }

    /// Sets a variable for all commands. The value may have placeholders such as `{bootstrap}`.
    pub fn env(self, name: &str, value: impl AsRef<OsStr>) -> Test {
        self.add("--env", [name.as_ref(), value.as_ref()].join("=".as_ref()))
    }

    /// Puts the program's folder first in the `PATH`, so that a test file or a check can call it by its name.
    pub fn on_path(mut self, program: impl AsRef<Path>) -> Test {
        self.path.extend(std::path::absolute(program).ok().as_deref().and_then(Path::parent).map(PathBuf::from));
        self
    }

    /// Writes input, such as `orders: 20/s` or `orders: 20/s from tests/orders.jsonl`.
    pub fn feed(self, feed: &str) -> Test {
        self.add("--feed", feed)
    }

    /// Declares an input that is no topic, such as `web: POST /orders`. The application must listen on `{web.port}`.
    pub fn source(self, source: &str) -> Test {
        self.add("--source", source)
    }

    /// Declares an output that is no topic, such as `crm: http` or `rows: run ./print-rows`.
    pub fn sink(self, sink: &str) -> Test {
        self.add("--sink", sink)
    }

    /// Declares a service that is to fail too, such as `db: 127.0.0.1:5432`. The application must connect to `{db}`.
    pub fn dependency(self, dependency: &str) -> Test {
        self.add("--dependency", dependency)
    }

    /// Declares a topic's schema, such as `orders: order.avsc` or `orders: order.proto shop.Order in the registry`.
    pub fn schema(self, schema: &str) -> Test {
        self.add("--schema", schema)
    }

    /// Checks a pipeline, such as `orders -> invoices: at-least-once`.
    pub fn expect(self, pipeline: &str) -> Test {
        self.add("--expect", pipeline)
    }

    /// Compares an output with a run without faults, such as `totals` or `totals: last-value ignoring updated_at`.
    pub fn compare(self, topic: &str) -> Test {
        self.add("--compare", topic)
    }

    /// Compares every topic that the application writes with a run without faults.
    pub fn compare_all(self) -> Test {
        self.compare("*")
    }

    /// A shell command that runs before each seed.
    pub fn setup(self, command: &str) -> Test {
        self.replace("--setup", command)
    }

    /// A shell command that judges each seed. It finds the records in `$TRIAL_TOPICS_DIR/TOPIC.jsonl`.
    pub fn check(self, command: &str) -> Test {
        self.replace("--check", command)
    }

    /// Accepts a test without [`expect`](Test::expect), [`compare`](Test::compare) or [`check`](Test::check), which
    /// otherwise fails. Only the requests are judged then, as suits a service that only produces.
    pub fn check_requests_only(self) -> Test {
        Test { checks_requests_only: true, ..self }
    }

    /// The seeds to run; by default only seed 1. None starts after a failure.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Test {
        Test { seeds: Some(seeds), ..self }
    }

    /// Runs this many seeds at once.
    pub fn jobs(self, jobs: u64) -> Test {
        Test { jobs: Some(jobs), ..self.replace("--jobs", jobs.to_string()) }
    }

    /// Runs this many processes of the application at once.
    pub fn copies(self, copies: u32) -> Test {
        self.replace("--copies", copies.to_string())
    }

    /// The faults to generate. The default is [`Faults::Standard`], or none if there is a [`Test::fault`].
    pub fn faults(self, faults: Faults) -> Test {
        self.replace("--faults", format!("{faults:?}").to_lowercase())
    }

    /// Injects a fault of your own, such as `at 5s: crash leader of orders/0 for 2s`.
    pub fn fault(self, fault: &str) -> Test {
        self.add("--fault", fault)
    }

    /// Also generates the faults that last for minutes or days. They need simulated time.
    pub fn long_faults(self) -> Test {
        self.switch_on("--long-faults")
    }

    /// Instead of other faults, places one at each request of a processing cycle, in a run of its own.
    pub fn explore(self) -> Test {
        self.switch_on("--explore")
    }

    /// The least time for the feed and the faults (`--for`); by default 40 s.
    pub fn duration(self, duration: Duration) -> Test {
        self.replace("--for", span(duration))
    }

    /// How long the application gets to finish its work; by default 70 s.
    pub fn drain(self, drain: Duration) -> Test {
        self.replace("--drain", span(drain))
    }

    /// The application exits when it has processed what exists, and is started again five seconds later.
    pub fn batch(self) -> Test {
        self.switch_on("--batch")
    }

    /// Runs the application on the system's clock.
    pub fn real_time(self) -> Test {
        self.replace("--time", "real")
    }

    /// How late timers may fire in simulated time. 10 ms speeds up an application that spins.
    pub fn timer_slack(self, slack: Duration) -> Test {
        self.replace("--timer-slack", span(slack))
    }

    /// When the cluster starts in simulated time, such as `2027-03-28T00:59:30Z`.
    pub fn date(self, date: &str) -> Test {
        self.replace("--date", date)
    }

    /// Also runs the seeds that pass a second time.
    pub fn twice(self) -> Test {
        self.switch_on("--twice")
    }

    /// Runs every seed even after a failure, and neither repeats nor shrinks the failures.
    pub fn keep_going(self) -> Test {
        self.switch_on("--keep-going")
    }

    /// After this time no further run is started to shrink a failure; by default 10 s.
    pub fn shrink_for(self, time: Duration) -> Test {
        Test { shrink: Some(time), ..self }
    }

    /// A scenario file with another cluster or other topics.
    pub fn scenario(self, file: impl AsRef<Path>) -> Test {
        self.replace("--scenario", file.as_ref())
    }

    /// Changes a value of the scenario, as in `.set("cluster.brokers", 5)`.
    pub fn set(self, key: &str, value: impl Display) -> Test {
        self.add("--set", format!("{key}={value}"))
    }

    /// A fixed bootstrap address instead of a free port. Tests with the same address cannot run in parallel.
    pub fn listen(self, address: SocketAddr) -> Test {
        self.replace("--listen", address.to_string())
    }

    /// `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`; it needs a [`Test::user`]. The application finds its certificates and
    /// settings in `TRIAL_CLIENT_FILES`.
    pub fn security_protocol(self, protocol: &str) -> Test {
        self.replace("--security-protocol", protocol)
    }

    /// Adds a user that may log in.
    pub fn user(self, name: &str, password: &str) -> Test {
        self.add("--user", format!("{name}={password}"))
    }

    /// Uses real processes of `broker` or `kafka` instead of the simulated cluster, in real time.
    pub fn on(self, broker: &str) -> Test {
        self.replace("--on", broker)
    }

    /// Passes further arguments to `trial test`, such as `["--override", "log.flush.interval.messages=1"]`.
    pub fn trial_args(mut self, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Test {
        self.raw.extend(arguments.into_iter().map(|argument| argument.as_ref().into()));
        self
    }

    /// Runs the seeds until one fails.
    ///
    /// # Panics
    /// Unless every run has clearly passed. The message has the findings, the path of the report and the commands that
    /// repeat the run.
    #[track_caller]
    pub fn run(&self) {
        assert_passed(self.try_run());
    }

    /// Runs the seeds until one has this kind of finding, such as `missing-output`, and returns that failure. It is
    /// shrunk only with [`Test::shrink_for`].
    ///
    /// # Panics
    /// If all seeds pass, or one fails for another reason.
    #[track_caller]
    pub fn run_expecting(&self, finding: &str) -> Failure {
        assert_found(run::run(self, Duration::ZERO), finding)
    }

    /// As [`Test::run`], without a panic.
    ///
    /// # Errors
    /// If a run fails, or cannot be started.
    pub fn try_run(&self) -> Result<Passed, Failure> {
        run::run(self, SHRINK_DEFAULT)
    }

    fn empty() -> Test {
        let (command, services, file, flags, raw, path, seeds, jobs, shrink) = Default::default();
        Test { command, services, file, flags, raw, path, seeds, jobs, shrink, checks_requests_only: false }
    }

    fn add(mut self, flag: &'static str, value: impl AsRef<OsStr>) -> Test {
        self.flags.push((flag, Some(value.as_ref().into())));
        self
    }

    fn replace(mut self, flag: &'static str, value: impl AsRef<OsStr>) -> Test {
        self.flags.retain(|(known, _)| *known != flag);
        self.add(flag, value)
    }

    fn switch_on(mut self, flag: &'static str) -> Test {
        self.flags.retain(|(known, _)| *known != flag);
        self.flags.push((flag, None));
        self
    }

    /// Whether a method or a raw argument has set this flag.
    fn has_flag(&self, flag: &str) -> bool {
        let is_flag = |word: &OsString| word.to_string_lossy().split('=').next() == Some(flag);
        self.flags.iter().any(|(known, _)| *known == flag) || self.raw.iter().any(is_flag)
    }
}
