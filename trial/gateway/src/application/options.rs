//! Everything that a test can be told, by flags or by a file.

use std::ffi::OsString;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use audit::{Acceptance, Comparison, Pipeline};
use model::sorted::SortedSet;
use scenarios::{Setting, Span};

use super::{Date, Dependency, FeedSpec, Sink, Source, TimeMode, TopicSchema};
use crate::real::On;
use crate::serve::{FaultProfile, Plan, ScheduledFault, Security, TestPlan};
use runner::driver::quoted;

/// The most seeds that one test may run.
pub const SEEDS_MAX: u64 = 1_000_000;
/// The most runs that may execute at once.
pub const JOBS_MAX: u64 = 64;
/// With more, the short waits of a client would add up to its timeouts.
const TIMER_SLACK_MAX: Duration = Duration::from_millis(50);
/// Of all services together.
pub const COPIES_MAX: u32 = 64;

/// `docs/test-reference.md` describes each option.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The programs that make up the application.
    pub services: Vec<Service>,
    /// Environment variables for all commands.
    pub env: Vec<Variable>,
    /// The input that the test produces.
    pub feeds: Vec<FeedSpec>,
    /// Inputs that are no topics.
    pub sources: Vec<Source>,
    /// Outputs that are no topics.
    pub sinks: Vec<Sink>,
    /// The other services that the application calls.
    pub dependencies: Vec<Dependency>,
    /// The schemas of topics.
    pub schemas: Vec<TopicSchema>,
    /// A fixed address of the Schema Registry. Default: a free port.
    pub registry: Option<SocketAddr>,
    /// Expected relations between input and output topics.
    pub expectations: Vec<Pipeline>,
    /// Outputs to compare with a run without faults.
    pub comparisons: Vec<Comparison>,
    /// The findings that do not fail a run.
    pub accepted: Vec<Acceptance>,
    /// A shell command to run before the application starts.
    pub setup: Option<String>,
    /// A shell command that verifies the results of a run.
    pub check: Option<String>,
    /// None: `standard`, or `none` if there are `faults`.
    pub profile: Option<FaultProfile>,
    /// Faults specified by the user.
    pub faults: Vec<ScheduledFault>,
    /// Also generate the faults that last for minutes or days. They need simulated time.
    pub has_long_faults: bool,
    /// Instead of these faults, place one at each request of a processing cycle.
    pub explores: bool,
    /// The application exits when it has processed what exists, and is started again as by a scheduler.
    pub is_batch: bool,
    /// The application's clock. Default: real time.
    pub time: TimeMode,
    /// In simulated time, how late timers may fire. Less than 50 µs counts as that.
    pub timer_slack: Duration,
    /// In simulated time, repeat the seeds that pass too.
    pub runs_twice: bool,
    /// Run every seed, also after a failure, and neither repeat nor shrink the failures.
    pub keeps_going: bool,
    /// In simulated time, when the cluster starts. Default: now.
    pub date: Option<Date>,
    /// In simulated time, the bootstrap port and then that of each broker, if they are free. Default: any.
    pub ports: Vec<u16>,
    /// In simulated time, the `costs.json` of a failed run that is to be repeated.
    pub costs: Option<PathBuf>,
    /// Minimum duration of the feed and the faults. Default: 40 s.
    pub lasts: Duration,
    /// Time allowed for catching up after the faults. Default: 70 s.
    pub drain: Duration,
    /// The first seed. Default: 1.
    pub seed: u64,
    /// The number of runs. Default: 1.
    pub seeds: u64,
    /// How many runs execute at once. Default: 1.
    pub jobs: u64,
    /// A scenario that replaces the default cluster and topics.
    pub scenario: Option<String>,
    /// Overrides for the scenario, as with `--set`.
    pub settings: Vec<Setting>,
    /// A fixed bootstrap address. Default: a free port.
    pub listen: Option<SocketAddr>,
    /// TLS and SASL for clients. Default: plaintext.
    pub security: Option<Security>,
    /// None: the cluster is simulated.
    pub on: Option<On>,
    /// Time budget for shrinking a failure. Default: 60 s, and in simulated time at least 16 attempts.
    pub shrink_for: Duration,
    /// The directory for results. Default: `runs/test`.
    pub out: PathBuf,
    /// How the commands in the results call `trial`.
    pub program: String,
    /// Where commands run and feed files are, if not in the current directory.
    pub(super) directory: Option<PathBuf>,
    /// The file that these options began as, with what it says.
    pub(super) file: Option<(PathBuf, Box<Options>)>,
    /// Only a test that grades a stage of a lab has one.
    pub(super) stage_time_limit: Option<Duration>,
}

/// One program of the application.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Service {
    /// Identifies the service in the results.
    pub name: String,
    /// The program and its arguments.
    pub command: Vec<OsString>,
    /// How many processes run at once.
    pub copies: u32,
    /// Environment variables for this service only.
    pub env: Vec<Variable>,
}

/// `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variable {
    pub(super) name: String,
    pub(super) value: String,
}

/// Options that contradict each other.
pub(super) struct Mistake {
    /// The key of a file that it is about.
    pub(super) key: &'static str,
    pub(super) message: String,
    pub(super) help: String,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            services: Vec::new(),
            env: Vec::new(),
            feeds: Vec::new(),
            sources: Vec::new(),
            sinks: Vec::new(),
            dependencies: Vec::new(),
            schemas: Vec::new(),
            registry: None,
            expectations: Vec::new(),
            comparisons: Vec::new(),
            accepted: Vec::new(),
            setup: None,
            check: None,
            profile: None,
            faults: Vec::new(),
            has_long_faults: false,
            explores: false,
            time: TimeMode::Real,
            timer_slack: Duration::ZERO,
            runs_twice: false,
            keeps_going: false,
            is_batch: false,
            date: None,
            ports: Vec::new(),
            costs: None,
            lasts: Duration::from_secs(40),
            drain: Duration::from_secs(70),
            seed: 1,
            seeds: 1,
            jobs: 1,
            scenario: None,
            settings: Vec::new(),
            listen: None,
            security: None,
            on: None,
            shrink_for: Duration::from_secs(60),
            out: "runs/test".into(),
            program: "trial".into(),
            directory: None,
            file: None,
            stage_time_limit: None,
        }
    }
}

impl Service {
    /// The only service of an application.
    pub fn new(command: impl IntoIterator<Item = impl Into<OsString>>) -> Service {
        let command = command.into_iter().map(Into::into).collect();
        Service { name: "application".into(), command, copies: 1, env: Vec::new() }
    }
}

impl Options {
    pub(super) fn check(&self) -> Result<(), Mistake> {
        let refuse = |key, message: String, help: &str| Err(Mistake { key, message, help: help.into() });
        let (mut topics, mut names) = (SortedSet::new(), SortedSet::new());
        if self.services.is_empty() || self.services.iter().any(|service| service.command.is_empty()) {
            return refuse(
                "command",
                "there is no command to run".into(),
                "give it after --, or as `command` in a test file",
            );
        }
        if let Some(service) = self.services.iter().find(|service| !names.insert(&service.name)) {
            return refuse("services", format!("two services are called {}", service.name), "rename one of them");
        }
        let copies: u64 = self.services.iter().map(|service| u64::from(service.copies)).sum();
        for (key, value, max) in
            [("seeds", self.seeds, SEEDS_MAX), ("jobs", self.jobs, JOBS_MAX), ("copies", copies, COPIES_MAX.into())]
        {
            if !(1..=max).contains(&value) {
                return refuse(key, format!("{value} {key} are not possible"), &format!("choose from 1 to {max}"));
            }
        }
        if TIMER_SLACK_MAX < self.timer_slack {
            let help = format!("choose at most {}", Span(TIMER_SLACK_MAX));
            return refuse("timer_slack", format!("a timer slack of {} is too long", Span(self.timer_slack)), &help);
        }
        if let Some(fault) = self.faults.iter().find(|fault| self.lasts <= fault.at.0) {
            let message = format!("the fault '{fault}' comes after the end of the test");
            return refuse("fault", message, "inject it earlier, or raise --for");
        }
        if let Some(feed) = self.feeds.iter().find(|feed| !topics.insert(feed.topic())) {
            return refuse("feed", format!("{} is fed twice", feed.topic()), "feed it once, at the sum of the rates");
        }
        if !self.comparisons.is_empty() && self.feeds.is_empty() {
            return refuse("compare", "two runs can be compared only on the same input".into(), "add a feed");
        }
        if self.listen.is_some_and(|address| address.port() != 0) && 1 < self.jobs && (1 < self.seeds || self.explores)
        {
            return refuse("listen", "only one seed at a time can have a fixed port".into(), "leave out --jobs");
        }
        if self.ports.iter().enumerate().any(|(index, port)| *port == 0 || self.ports[..index].contains(port)) {
            return refuse("ports", "a port is zero, or is given twice".into(), "give each its own");
        }
        if self.listen.zip(self.ports.first()).is_some_and(|(address, first)| ![0, *first].contains(&address.port())) {
            return refuse("ports", "--ports begins with another port than --listen".into(), "leave out one of them");
        }
        if self.is_batch && self.feeds.is_empty() {
            return refuse("batch", "a batch job needs input".into(), "add a feed");
        }
        if self.explores && self.costs.is_some() {
            return refuse("explore", "the costs of one run do not fit an exploration".into(), "leave out --costs");
        }
        if self.explores && (self.has_long_faults || self.profile.is_some() || !self.faults.is_empty()) {
            return refuse("explore", "an exploration places its own faults".into(), "leave out the other faults");
        }
        let needs_simulated_cluster = [
            ("time", self.time == TimeMode::Simulated, "simulated time"),
            ("security_protocol", self.security.is_some(), "TLS and SASL"),
            (
                "listen",
                self.listen.is_some_and(|address| address.ip() != Ipv4Addr::LOCALHOST),
                "a host other than 127.0.0.1",
            ),
        ];
        if let Some((key, _, what)) =
            needs_simulated_cluster.into_iter().find(|(_, needs, _)| *needs && self.on.is_some())
        {
            return refuse(key, format!("a real cluster cannot be used with {what}"), "leave out one of them");
        }
        let needs_simulated_time = [
            ("long_faults", self.has_long_faults),
            ("fault", self.plan().needs_simulated_time()),
            ("twice", self.runs_twice),
            ("date", self.date.is_some()),
            ("ports", !self.ports.is_empty()),
            ("costs", self.costs.is_some()),
        ];
        if let Some((key, _)) =
            needs_simulated_time.into_iter().find(|(_, needs)| *needs && self.time == TimeMode::Real)
        {
            let what = if key == "fault" {
                "a fault of the application's clock".into()
            } else {
                format!("--{}", key.replace('_', "-"))
            };
            return refuse(
                key,
                format!("{what} needs simulated time"),
                "add --time simulated, or time = \"simulated\" to the file",
            );
        }
        self.check_edges()?;
        self.check_schemas()?;
        self.check_effects()
    }

    /// Without the contents of the feeds, and without users.
    pub(super) fn plan(&self) -> Plan {
        let mut plan = Plan { is_audited: true, has_long_faults: self.has_long_faults, ..Plan::default() };
        (plan.checks.pipelines, plan.checks.comparisons) = (self.expectations.clone(), self.comparisons.clone());
        plan.checks.accepted.clone_from(&self.accepted);
        (plan.is_batch, plan.edges, plan.has_further_faults) = (self.is_batch, self.edges(), true);
        plan.has_real_cluster = self.on.is_some();
        plan.checks.has_command = self.check.is_some();
        plan.services = self.services.iter().map(|service| (service.name.clone(), service.copies)).collect();
        let default = if self.faults.is_empty() { FaultProfile::Standard } else { FaultProfile::None };
        plan.test = Some(TestPlan {
            lasts: Span(self.lasts),
            drain_max: Span(self.drain),
            profile: self.profile.unwrap_or(default),
            faults: self.faults.clone(),
            feeds: self.feeds.iter().map(|feed| feed.base.clone()).collect(),
            copies: self.services.iter().map(|service| service.copies).sum(),
        });
        plan
    }

    /// The command line that runs the application again with this seed and these faults. It leaves out passwords.
    pub(super) fn command_line(
        &self,
        seed: u64,
        test: &TestPlan,
        has_long_faults: bool,
        more: &[(&'static str, String)],
    ) -> String {
        let (file, said) = self.file.as_ref().map(|(path, said)| (path, &**said)).unzip();
        let known = said.map_or_else(|| Options::default().flags(), Options::flags);
        let mut flags: Vec<_> = self.flags().into_iter().filter(|flag| !known.contains(flag)).collect();
        flags.push(("--seed", seed.to_string()));
        flags.extend(said.filter(|said| said.seeds != 1).map(|_| ("--seeds", "1".into())));
        flags.extend([("--for", test.lasts.to_string()), ("--faults", format!("{:?}", test.profile).to_lowercase())]);
        flags.extend(test.faults.iter().map(|fault| ("--fault", fault.to_string())));
        flags.extend_from_slice(more);
        let mut words = vec![self.program.clone(), "test".into()];
        words.extend(
            std::env::current_dir().into_iter().flat_map(|here| ["--directory".into(), quoted(here.display())]),
        );
        words.extend(file.map(|path| quoted(path.display())));
        words.extend(flags.into_iter().flat_map(|(name, value)| [name.into(), quoted(value)]));
        words.extend(self.is_batch.then(|| "--batch".into()));
        words.extend(has_long_faults.then(|| "--long-faults".into()));
        if let [only] = &self.services[..]
            && said.and_then(|said| said.services.first()).is_none_or(|first| first.command != only.command)
        {
            words.push("--".into());
            words.extend(only.command.iter().map(|word| quoted(word.display())));
        }
        words.join(" ")
    }

    /// What reports call the application.
    pub(super) fn title(&self) -> String {
        match &self.file {
            Some((path, _)) => path.display().to_string(),
            None => self
                .services
                .iter()
                .flat_map(|one| &one.command)
                .map(|word| word.to_string_lossy())
                .collect::<Vec<_>>()
                .join(" "),
        }
    }

    /// The flags for all that two runs of one test have in common.
    fn flags(&self) -> Vec<(&'static str, String)> {
        fn all<T: fmt::Display>(
            name: &'static str,
            values: impl IntoIterator<Item = T>,
        ) -> Vec<(&'static str, String)> {
            values.into_iter().map(|value| (name, value.to_string())).collect()
        }
        let security = self.security.iter();
        let flags = [
            all("--scenario", &self.scenario),
            all("--set", &self.settings),
            all("--feed", &self.feeds),
            all("--source", &self.sources),
            all("--sink", &self.sinks),
            all("--dependency", self.dependencies.iter().filter(|one| one.program.is_none())),
            all("--schema", &self.schemas),
            all("--registry", self.registry),
            all("--expect", &self.expectations),
            all("--compare", &self.comparisons),
            all("--setup", &self.setup),
            all("--check", &self.check),
            all("--env", &self.env),
            all(
                "--copies",
                self.services.first().map(|only| only.copies).filter(|copies| *copies != 1 && self.services.len() == 1),
            ),
            all("--listen", self.listen),
            all("--security-protocol", security.clone().map(|security| security.protocol.name())),
            all(
                "--user",
                security
                    .clone()
                    .flat_map(|all| &all.users)
                    .map(|user| format!("{}=PASSWORD", user.split('=').next().unwrap_or_default())),
            ),
            all("--client-files", security.clone().map(|security| security.client_files.display())),
            all("--jwks", security.clone().flat_map(|security| &security.jwks).map(|file| file.display())),
            all("--audience", security.flat_map(|security| &security.audiences)),
            self.on.iter().flat_map(On::flags).collect(),
            all("--time", [self.time]),
            all("--timer-slack", [Span(self.timer_slack)]),
            all("--drain", [Span(self.drain)]),
        ];
        flags.concat()
    }
}

impl FromStr for Variable {
    type Err = String;

    fn from_str(text: &str) -> Result<Variable, String> {
        match text.split_once('=').filter(|(name, _)| !name.is_empty() && !text.contains('\0')) {
            Some((name, value)) => Ok(Variable { name: name.into(), value: value.into() }),
            None => Err("expected NAME=VALUE, such as 'BROKERS={bootstrap}'".into()),
        }
    }
}

impl fmt::Display for Variable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}
