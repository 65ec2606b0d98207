//! `trial bench`: how fast the simulation is, in one run beside a bare madsim echo.
//!
//! ```text
//!   echo      a round trip between two nodes on plain madsim: the unit; the same on our network
//!   calm      three brokers, one producer, no fault: what a produce request costs, and what its trace costs
//!   swarm     the default fuzz profile over a fixed set of seeds: on one core, and on two
//!   memory    the peak of one of those runs, alone in a process
//! ```
//! Costs are in CPU time. Speed relative to real time is in wall-clock time.

mod counts;
mod fault_free;
mod random_runs;
mod report;
mod usage;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use miette::miette;
use serde_json::{Value, json};
use sim::Tally;
use sim::bench::{bare_echo, our_echo};
use trial::Finished;

use self::fault_free::FaultFree;
use self::random_runs::RandomRuns;
use self::usage::{Usage, measured};
use super::{Exit, print};

/// Round trips of each echo.
const ROUND_TRIPS: u32 = 20_000;

/// Everything is measured so often, side by side, and the best counts: what disturbs a run only makes it slower.
const ROUNDS: usize = 3;

/// Nodes that are no clients, by the first word of their names.
const SERVERS: [&str; 3] = ["broker", "controller", "world"];

#[derive(Args)]
pub(crate) struct Arguments {
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,

    /// The number of rounds to measure [default: 3, or 5 with --report]
    #[arg(long, value_name = "N", value_parser = report::parse_rounds)]
    rounds: Option<usize>,

    #[command(flatten)]
    report: report::Arguments,

    /// Print, as JSON, only what does not depend on the machine: allocations, polls and other work for each request
    #[arg(long, conflicts_with_all = ["rounds", "report"])]
    counts: bool,

    /// Fail if a count is more than a tenth above the one in this file, which an earlier --counts printed
    #[arg(long, value_name = "FILE", requires = "counts")]
    baseline: Option<PathBuf>,

    /// Run only this seed of the standard fuzz profile, and print the peak memory in bytes
    #[arg(long, hide = true, value_name = "S")]
    peak_of: Option<u64>,

    /// Run only this part, --times times, for a profiler; print the lowest CPU time in milliseconds
    #[arg(long, hide = true, value_name = "PART")]
    only: Option<Part>,

    #[arg(long, hide = true, requires = "only", default_value_t = 1)]
    times: u32,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Part {
    Echo,
    #[value(name = "calm")]
    FaultFree,
    #[value(name = "swarm")]
    RandomRuns,
}

impl Part {
    fn cpu(self) -> miette::Result<Duration> {
        match self {
            Part::Echo => Ok(echo(our_echo)? * ROUND_TRIPS),
            Part::FaultFree => Ok(FaultFree::measure(false)?.usage.cpu),
            Part::RandomRuns => Ok(RandomRuns::measure(1).usage.cpu),
        }
    }
}

pub(crate) fn bench(arguments: &Arguments) -> miette::Result<Exit> {
    if arguments.counts {
        return counts::run(arguments.baseline.as_deref());
    }
    if let Some(seed) = arguments.peak_of {
        let peak = usage::peak_of(|| random_runs::run(seed, false));
        print(&format!("{}\n", peak.map_or_else(|| "unknown".to_owned(), |bytes| bytes.to_string())));
        return Ok(Exit::AsExpected);
    }
    if let Some(part) = arguments.only {
        let all: Vec<Duration> = (0..arguments.times).map(|_| part.cpu()).collect::<miette::Result<_>>()?;
        print(&format!("{}\n", all.into_iter().min().map_or(0, millis)));
        return Ok(Exit::AsExpected);
    }
    let report = arguments.report.open()?;
    let rounds = arguments.rounds.unwrap_or(if report.is_some() { report::ROUNDS } else { ROUNDS });
    let mut rounds: Vec<Figures> = (0..rounds).map(|_| Figures::round()).collect::<miette::Result<_>>()?;
    // It hardly varies: only a comparison needs it more than once.
    let peaks = if report.is_some() { rounds.len() } else { 1 };
    for round in rounds.iter_mut().take(peaks) {
        round.peak = usage::peak_of_children(random_runs::SEEDS)?;
    }
    let compared = report.map(|report| report.write(&rounds)).transpose()?;
    let count = rounds.len();
    let Some(figures) = rounds.into_iter().reduce(Figures::best) else { return Ok(Exit::BadInput) };
    if arguments.json {
        print(&format!("{}\n", figures.to_json()));
    } else {
        print(&figures.to_text());
        if 1 < count {
            print(&format!("\nEach time is the best of {count} rounds, so a ratio may combine two rounds.\n"));
        }
        print(&compared.unwrap_or_default());
    }
    Ok(Exit::AsExpected)
}

/// What one round measured, or the best of several.
struct Figures {
    bare: Duration,
    ours: Duration,
    calm: FaultFree,
    /// The same with its trace.
    traced: FaultFree,
    one: RandomRuns,
    two: RandomRuns,
    /// Bytes, of the hungriest of the seeds; none where the machine does not say.
    peak: Option<u64>,
}

impl Figures {
    fn round() -> miette::Result<Figures> {
        Ok(Figures {
            bare: echo(bare_echo)?,
            ours: echo(our_echo)?,
            calm: FaultFree::measure(false)?,
            traced: FaultFree::measure(true)?,
            one: RandomRuns::measure(1),
            two: RandomRuns::measure(2),
            peak: None,
        })
    }

    /// Of each figure the better one; of memory the most.
    fn best(self, again: Figures) -> Figures {
        Figures {
            bare: self.bare.min(again.bare),
            ours: self.ours.min(again.ours),
            calm: self.calm.faster(again.calm),
            traced: self.traced.faster(again.traced),
            one: self.one.faster(again.one),
            two: self.two.faster(again.two),
            peak: self.peak.max(again.peak),
        }
    }

    fn in_echoes(&self, each: Duration) -> f64 {
        each.as_secs_f64() / self.bare.as_secs_f64()
    }

    fn trace_cost(&self) -> f64 {
        self.traced.usage.cpu.as_secs_f64() / self.calm.usage.cpu.as_secs_f64() - 1.0
    }

    fn two_cores_over_one(&self) -> f64 {
        self.one.usage.wall.as_secs_f64() / self.two.usage.wall.as_secs_f64()
    }

    fn to_json(&self) -> Value {
        let (calm, one) = (&self.calm, &self.one);
        json!({
            "bare_echo_ns": nanos(self.bare),
            "our_echo_ns": nanos(self.ours),
            "our_echo_in_bare_echoes": self.in_echoes(self.ours),
            "produce": {
                "requests": calm.requests,
                "request_ns": nanos(calm.each()),
                "request_in_bare_echoes": self.in_echoes(calm.each()),
                "simulated_per_real": calm.simulated_per_real(),
                "a_request_is_made_of": made_of(&calm.tally, calm.requests),
            },
            "fuzz": {
                "profile": random_runs::PROFILE.to_string(),
                "seeds": one.runs,
                "not_as_expected": one.not_as_expected,
                "requests": one.requests,
                "requests_per_simulated_second": one.requests_per_second(),
                "simulated_ms": millis(one.simulated),
                "request_ns": nanos(one.each()),
                "request_in_bare_echoes": self.in_echoes(one.each()),
                "a_request_is_made_of": made_of(&one.tally, one.requests),
                "one_core": timed(one),
                "two_cores": timed(&self.two),
                "two_cores_over_one": self.two_cores_over_one(),
            },
            "unasked_trace": {
                "core_ms_without": millis(self.calm.usage.cpu),
                "core_ms_with": millis(self.traced.usage.cpu),
                "cost_of_keeping": self.trace_cost(),
            },
            "peak_memory_bytes": self.peak,
        })
    }

    fn to_text(&self) -> String {
        let (calm, one) = (&self.calm, &self.one);
        let micros = |duration: Duration| duration.as_secs_f64() * 1e6;
        let memory = self.peak.map_or_else(|| "unknown".to_owned(), |bytes| format!("{} MB", bytes / 1_000_000));
        format!(
            "bare echo: a round trip on plain madsim              {:>9.2} us\n\
             round trip on the simulated network                  {:>9.2} us   {:.2} bare echoes\n\
             produce request, three brokers, acks=all, no faults  {:>9.2} us   {:.1} bare echoes\n\
             client request in the standard fuzz profile          {:>9.2} us   {:.1} bare echoes\n\
             requests per simulated second in that profile        {:>9.0}\n\
             that profile on one CPU                              {:>9.0} times real time, {:.0} times CPU time\n\
             that profile on two CPUs                             {:>9.0} times real time, speed-up {:.2}\n\
             overhead of keeping a trace                          {:>+9.1} %\n\
             peak memory of a run                                 {memory:>9}\n\
             \n\
             per produce request                                  {}\n\
             per client request in the fuzz profile               {}\n",
            micros(self.bare),
            micros(self.ours),
            self.in_echoes(self.ours),
            micros(calm.each()),
            self.in_echoes(calm.each()),
            micros(one.each()),
            self.in_echoes(one.each()),
            one.requests_per_second(),
            one.simulated_per_real(),
            one.simulated_per_core(),
            self.two.simulated_per_real(),
            self.two_cores_over_one(),
            self.trace_cost() * 100.0,
            parts(&calm.tally, calm.requests),
            parts(&one.tally, one.requests),
        )
    }
}

/// The CPU time of one round trip.
fn echo(run: fn(u32) -> Result<Duration, String>) -> miette::Result<Duration> {
    let (result, usage) = measured(|| run(ROUND_TRIPS));
    result.map(|_wall| usage.cpu / ROUND_TRIPS).map_err(|error| miette!("{error}"))
}

/// Requests of clients: each is one write to a connection.
fn requests(tally: &Tally) -> u64 {
    let is_client = |name: &str| !SERVERS.contains(&name.split(' ').next().unwrap_or(name));
    tally.messages.iter().filter(|(name, _)| is_client(name)).map(|(_, count)| count).sum()
}

/// Adds what a run was made of to `sum`.
fn add(sum: &mut Tally, run: &Finished) {
    let Tally { polls, tasks, waits, messages, disk_reads, disk_writes, disk_syncs, witnessed } = &run.tally;
    sum.polls += polls;
    sum.tasks += tasks;
    sum.waits += waits;
    sum.disk_reads += disk_reads;
    sum.disk_writes += disk_writes;
    sum.disk_syncs += disk_syncs;
    sum.witnessed += witnessed;
    messages.iter().for_each(|(name, count)| *sum.messages.entry(name.clone()).or_default() += count);
}

/// How much of each thing there was for one request.
fn shares(tally: &Tally, requests: u64) -> [(&'static str, f64); 8] {
    let each = |count: u64| count as f64 / requests.max(1) as f64;
    [
        ("polls", each(tally.polls)),
        ("messages", each(tally.messages.values().sum())),
        ("waits", each(tally.waits)),
        ("tasks", each(tally.tasks)),
        ("disk_reads", each(tally.disk_reads)),
        ("disk_writes", each(tally.disk_writes)),
        ("disk_syncs", each(tally.disk_syncs)),
        ("witnessed", each(tally.witnessed)),
    ]
}

fn made_of(tally: &Tally, requests: u64) -> Value {
    shares(tally, requests).into_iter().map(|(name, share)| (name.to_owned(), json!(share))).collect()
}

fn parts(tally: &Tally, requests: u64) -> String {
    let label = |name: &str| if name == "witnessed" { "trace events".into() } else { name.replace('_', " ") };
    let words = shares(tally, requests).map(|(name, share)| format!("{share:.1} {}", label(name)));
    words.join(", ")
}

fn timed(swarm: &RandomRuns) -> Value {
    let Usage { wall, cpu } = swarm.usage;
    json!({
        "wall_ms": millis(wall),
        "core_ms": millis(cpu),
        "simulated_per_real": swarm.simulated_per_real(),
        "simulated_per_core_time": swarm.simulated_per_core(),
    })
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
