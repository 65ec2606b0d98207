//! What a session does besides serving a scenario. A recording keeps it, so that a replay does the same.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use audit::{Checks, Expectation, Schemas};
use runner::aimed::words::{self, ProcessFault};
use scenarios::{ConfigValue, Rate, Scenario, Span, Topic};
use serde::{Deserialize, Serialize};

use super::FeedContents;
use super::edges::Edge;

/// More than a simulated cluster takes in real time.
const FEED_PER_SECOND_MAX: u32 = 10_000;
/// The partitions of a topic that a test creates.
const PARTITIONS: u32 = 3;

/// What a session does besides serving a scenario. Recordings store it for replay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Plan {
    /// The host that brokers tell clients to connect to, instead of the address that they listen on.
    pub advertised_host: Option<String>,
    /// Findings about the application count in the verdict.
    pub is_audited: bool,
    /// Pipelines to check, with one output per input.
    pub expectations: Vec<Expectation>,
    /// Set if the session drives an application test.
    pub test: Option<TestPlan>,
    /// The users of external clients. If there are any, the session needs a [`Terminator`](super::Terminator).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
    /// What is checked besides the `expectations`.
    #[serde(skip_serializing_if = "Checks::is_default")]
    pub checks: Checks,
    /// By topic. A feed without an entry writes numbered records.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub feed_contents: BTreeMap<String, FeedContents>,
    /// The name and the number of copies of each service. The copies are numbered in this order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<(String, u32)>,
    /// The application runs on the simulation's clock.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_simulated_time: bool,
    /// The test also generates the faults that last for minutes or days.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_long_faults: bool,
    /// The application is a batch job, which exits when it has read what exists.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_batch: bool,
    /// The application's sources, sinks and declared dependencies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) edges: Vec<Edge>,
    /// The declared schemas, and the registry at the start.
    #[serde(skip_serializing_if = "Schemas::is_empty")]
    pub(crate) schemas: Schemas,
    /// The test also aims faults at dependencies, quiet outputs and the application's phases. A recording without this
    /// replays with the faults that it had.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_further_faults: bool,
    /// The servers are real processes, so the session cannot be replayed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub has_real_cluster: bool,
}

/// The course of `trial test`: wait for the application, feed it under faults, heal, and let it drain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestPlan {
    /// Minimum duration of the feed and the faults.
    pub lasts: Span,
    /// Time allowed for catching up after the faults.
    pub drain_max: Span,
    /// Which faults are generated.
    pub profile: FaultProfile,
    /// Faults specified by the user.
    pub faults: Vec<ScheduledFault>,
    /// The input that the test produces.
    pub feeds: Vec<Feed>,
    /// How many processes of the application run at once.
    pub copies: u32,
}

/// Which faults are generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultProfile {
    /// Broker, request and application faults.
    Standard,
    /// Leaders crash, move, are isolated or get a slow network.
    Brokers,
    /// Requests fail, arrive late or lose their responses.
    Requests,
    /// The application is killed, restarted and paused.
    Application,
    /// No generated faults.
    None,
}

/// `at 5s: crash leader of orders/0 for 2s`. Without `at`, it is injected or armed when the test begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledFault {
    /// Delay from the start of the test.
    pub at: Span,
    /// The fault, in the syntax of `trial fault`.
    pub words: String,
}

/// `orders: 20/s`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feed {
    /// The topic to produce to.
    pub topic: String,
    /// How fast records are produced.
    pub rate: Rate,
}

/// What the simulation tells the process that runs the application. A `copy` counts from 1; none means every copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Signal {
    /// Ends the process without a clean shutdown.
    Kill { copy: Option<u32>, down: Duration },
    /// Stop it gracefully, and start it again.
    Restart { copy: Option<u32>, down: Duration },
    /// Suspends the process temporarily.
    Pause { copy: Option<u32>, lasts: Duration },
    /// A fault of any kind has begun.
    Faulted,
    /// Every fault has ended: resume and start all copies.
    Healed,
    /// Stop the application, and then the session.
    Stop,
    /// The application's wall clock jumps. Only in simulated time, as the next two.
    JumpClock { milliseconds: i64 },
    /// The application's machine goes to sleep.
    Suspend,
    /// It wakes up. The cluster's date has skipped so much time meanwhile.
    Wake { skipped: Duration },
    /// Suspends the process with this number. Zero stands for that of the first copy.
    PauseProcess { process: u32, lasts: Duration },
    /// From this time of the session on, the test waits for this, such as "the application to connect".
    Waiting { since: model::Time, what: &'static str },
}

impl Signal {
    pub(super) fn of(fault: ProcessFault) -> Signal {
        match fault {
            ProcessFault::Kill { copy, down } => Signal::Kill { copy, down },
            ProcessFault::Restart { copy, down } => Signal::Restart { copy, down },
            ProcessFault::Pause { copy, lasts } => Signal::Pause { copy, lasts },
            ProcessFault::PauseProcess { process, lasts } => Signal::PauseProcess { process, lasts },
        }
    }

    /// The same for one copy.
    pub(super) fn to(mut self, number: u32) -> Signal {
        if let Signal::Kill { copy, .. } | Signal::Restart { copy, .. } | Signal::Pause { copy, .. } = &mut self {
            *copy = Some(number);
        }
        self
    }
}

impl Plan {
    /// Gives a scenario the defaults of a test: three replicas, short broker sessions, and this plan's topics.
    pub fn complete(&self, scenario: &mut Scenario) {
        let replicas = scenario.cluster.brokers.min(3);
        let in_sync = (replicas - 1).max(1);
        for (key, value) in [("default.replication.factor", replicas), ("min.insync.replicas", in_sync)] {
            scenario.cluster.config.entry(key.into()).or_insert(ConfigValue::Number(value.into()));
        }
        // Short, so that a fault of a few seconds makes another broker the leader.
        let timers = [("broker.heartbeat.interval.ms", 200), ("broker.session.timeout.ms", 1_500)];
        if !scenario.cluster.is_like_kafka()
            && timers.iter().all(|(key, _)| !scenario.cluster.config.contains_key(*key))
        {
            scenario.cluster.config.extend(timers.map(|(key, value)| (key.into(), ConfigValue::Number(value))));
        }
        let (fed, checks) = (self.test.iter().flat_map(|test| &test.feeds), self.all_checks());
        for name in fed.map(|feed| feed.topic.as_str()).chain(checks.topics()) {
            if scenario.topic(name).is_none() && self.edge(name).is_none_or(|edge| !edge.has_records()) {
                let name = name.to_owned();
                scenario.topics.push(Topic { name, partitions: PARTITIONS, replicas, min_insync_replicas: in_sync });
            }
        }
    }

    /// The session serves a Schema Registry, on a listener after those of the brokers.
    #[doc(hidden)]
    pub fn serve_registry(&mut self) {
        self.edges.push(Edge::registry());
    }

    /// How many listeners follow those of the brokers.
    pub(crate) fn edge_ports(&self) -> usize {
        self.edges.iter().filter(|edge| edge.has_door()).count()
    }

    pub(crate) fn edge(&self, name: &str) -> Option<&Edge> {
        self.edges.iter().find(|edge| edge.name == name)
    }

    /// The one that the feed with this name goes to. None if it goes to a topic.
    pub(crate) fn source(&self, name: &str) -> Option<&Edge> {
        self.edge(name).filter(|edge| edge.is_source())
    }

    /// Whether it has faults that real time cannot give.
    pub(crate) fn needs_simulated_time(&self) -> bool {
        let mut faults =
            self.test.iter().flat_map(|test| &test.faults).flat_map(|fault| words::parse(&fault.words, None));
        self.has_long_faults || faults.any(|order| order.action.needs_simulated_time())
    }

    /// The `checks`, with the `expectations` among them.
    pub(super) fn all_checks(&self) -> Checks {
        let mut checks = self.checks.clone();
        checks.pipelines.splice(..0, self.expectations.iter().cloned().map(Into::into));
        checks
    }
}

impl FromStr for FaultProfile {
    type Err = String;

    fn from_str(text: &str) -> Result<FaultProfile, String> {
        serde_json::from_value(text.into())
            .map_err(|_| "expected standard, brokers, requests, application or none".into())
    }
}

impl FromStr for ScheduledFault {
    type Err = String;

    fn from_str(text: &str) -> Result<ScheduledFault, String> {
        let (at, words) = match text.trim().strip_prefix("at ").and_then(|rest| rest.split_once(':')) {
            Some((at, words)) => (at.trim().parse().map_err(|_| format!("{at:?} is not a time such as 5s"))?, words),
            None => (Span(Duration::ZERO), text),
        };
        words::parse(words, None)?;
        Ok(ScheduledFault { at, words: words.trim().into() })
    }
}

impl fmt::Display for ScheduledFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}: {}", self.at, self.words)
    }
}

impl FromStr for Feed {
    type Err = String;

    fn from_str(text: &str) -> Result<Feed, String> {
        let parts =
            text.split_once(':').and_then(|(topic, rate)| Some((topic.trim(), rate.trim().parse::<Rate>().ok()?)));
        let (topic, rate) = parts.ok_or("expected a topic and a rate, such as 'orders: 20/s'")?;
        if rate.count == 0 || rate.interval() < Rate::per_second(FEED_PER_SECOND_MAX).interval() {
            return Err(format!("the rate must be above zero, and at most {FEED_PER_SECOND_MAX}/s"));
        }
        Ok(Feed { topic: topic.into(), rate })
    }
}

impl fmt::Display for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.topic, self.rate)
    }
}
