//! The flags of `trial test`. The library's module `application` runs the test.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use audit::{Comparison, Pipeline};
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use miette::{IntoDiagnostic, WrapErr, bail};
use parking_lot::Mutex;
use scenarios::{Setting, Span};
use trial::application::{
    COPIES_MAX, Date, Dependency, FeedSpec, JOBS_MAX, Message, Options, SEEDS_MAX, Service, Sink, Source, Test,
    TimeMode, TopicSchema, Variable,
};
use trial::quoted;
use trial::serve::{FaultProfile, ScheduledFault};

use super::campaign::interrupt;
use super::run::parse_setting;
use super::serve::Secure;
use super::{Exit, folder, parse_span, print, print_stderr, program};

#[derive(Args)]
#[command(after_help = "Examples:\n  trial test --time simulated --feed 'orders: 20/s' --expect 'orders -> invoices: \
                  exactly-once' -- python3 billing.py\n  trial test trial.toml --seeds 5")]
pub(crate) struct Arguments {
    /// A TOML file with these options, and with one or several services. Flags add to its lists, and replace its other
    /// values and its faults
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// The application. It finds the cluster in KAFKA_BOOTSTRAP_SERVERS or in an argument with {bootstrap}, and is
    /// stopped with SIGTERM
    #[arg(last = true, required_unless_present = "file", value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Write input records, such as 'orders: 20/s'. 'from FILE', 'like TEMPLATE' or 'run COMMAND' after the rate gives
    /// records of your own, as JSON
    #[arg(long = "feed", value_name = "TOPIC: RATE")]
    feeds: Vec<FeedSpec>,
    /// An input that is no topic: 'web: POST /orders', with {web.port} for the application, or 'outbox: run COMMAND',
    /// which inserts rows. --feed and --expect take its name
    #[arg(long = "source", value_name = "NAME: KIND")]
    sources: Vec<Source>,
    /// An output that is no topic: 'crm: http', which the application calls at {crm}, or 'rows: run COMMAND', which
    /// prints a table. --expect and --compare take its name
    #[arg(long = "sink", value_name = "NAME: KIND")]
    sinks: Vec<Sink>,
    /// Another service that is to fail too, such as 'db: 127.0.0.1:5432'. The application must connect to {db}.
    /// Simulated time finds such services by itself
    #[arg(long = "dependency", value_name = "NAME: ADDRESS")]
    dependencies: Vec<Dependency>,
    /// The schema of a topic's values, such as 'orders: order.avsc' or 'orders: order.proto shop.Order in the
    /// registry'. The feed encodes its JSON with it, and the checks see JSON
    #[arg(long = "schema", value_name = "TOPIC: FILE")]
    schemas: Vec<TopicSchema>,
    /// The address of the Schema Registry, whose URL is in SCHEMA_REGISTRY_URL and {registry} [default: a free port]
    #[arg(long, value_name = "ADDRESS")]
    registry: Option<SocketAddr>,
    /// Check a pipeline, such as 'orders -> invoices: exactly-once' or 'orders -> invoices | rejected: at-least-once'.
    /// Records are matched by key, unless 'by header NAME', 'by field NAME' or 'by value' follows
    #[arg(long = "expect", value_name = "PIPELINE")]
    expectations: Vec<Pipeline>,
    /// Compare an output topic with a run without faults, such as 'lines: at-least-once', 'lines: same-records' or
    /// 'totals: last-value ignoring updated_at' [default: every output topic]
    #[arg(long = "compare", value_name = "TOPIC", num_args = 0..=1, default_missing_value = "*")]
    comparisons: Vec<Comparison>,
    /// A shell command that runs before each seed
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// A shell command that judges each seed, with each topic's records in $TRIAL_TOPICS_DIR/TOPIC.jsonl
    #[arg(long, value_name = "COMMAND")]
    check: Option<String>,
    /// Set a variable for all commands, such as 'BROKERS={bootstrap}'
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<Variable>,
    /// The application's clock: real, or simulated, which skips the time in which it waits and repeats a failure
    /// [default: real]
    #[arg(long, value_name = "CLOCK")]
    time: Option<TimeMode>,
    /// In simulated time, how late timers may fire; 10ms speeds up an application that spins or wakes up very often
    #[arg(long, value_name = "SPAN", value_parser = |text: &str| text.parse::<Span>().map_err(|error| error.message))]
    timer_slack: Option<Span>,
    /// In simulated time, also run the seeds that pass a second time, and say whether each repeats
    #[arg(long)]
    twice: bool,
    /// Run every seed, also after a failure, and neither repeat nor shrink the failures
    #[arg(long)]
    keep_going: bool,
    /// The application exits when it has processed what exists; start it again five seconds later
    #[arg(long)]
    batch: bool,
    /// In simulated time, when the cluster starts, such as 2027-03-28T00:59:30Z [default: now]
    #[arg(long, value_name = "UTC")]
    date: Option<Date>,
    /// In simulated time, the bootstrap port and then that of each broker, if they are free [default: any]
    #[arg(long, value_name = "PORT,…", value_delimiter = ',')]
    ports: Vec<u16>,
    /// In simulated time, repeat a failed run with its costs.json, instead of measuring work and other services again
    #[arg(long, value_name = "FILE")]
    costs: Option<PathBuf>,
    /// The number of seeds. None is started after one has failed [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=SEEDS_MAX))]
    seeds: Option<u64>,
    /// The first seed [default: 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The least time that the faults and the feed go on, for each seed [default: 40s]
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
    lasts: Option<Duration>,
    /// The faults to generate: standard, brokers, requests, application or none [default: standard, or none with
    /// --fault]
    #[arg(long = "faults", value_name = "PROFILE")]
    profile: Option<FaultProfile>,
    /// Inject this fault, such as 'at 5s: crash leader of orders/0 for 2s' or 'drop the response to the next EndTxn'
    #[arg(long = "fault", value_name = "WORDS")]
    faults: Vec<ScheduledFault>,
    /// In simulated time, also generate a jump of the clock, a sleep past max.poll.interval.ms, an outage longer than
    /// delivery.timeout.ms, and a sleep until offsets and records have expired
    #[arg(long)]
    long_faults: bool,
    /// Instead of other faults, place a kill and a lost response at each request of one processing cycle, one per run
    #[arg(long)]
    explore: bool,
    /// The longest wait for the application to finish its work, once no timeout holds it up [default: 70s]
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    drain: Option<Duration>,
    /// Run this many processes of the application at once [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(COPIES_MAX)))]
    copies: Option<u32>,
    /// Run this many seeds at once, if the application allows that [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=JOBS_MAX))]
    jobs: Option<u64>,
    /// A scenario file with the cluster and its topics [default: three brokers]
    #[arg(long, value_name = "FILE")]
    scenario: Option<String>,
    /// Change a value of the scenario, such as cluster.brokers=5
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// The bootstrap address, such as 127.0.0.1:9092 [default: a free port]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// The time after which no further run is started to reduce a failure; 0s turns that off [default: 60s]
    #[arg(long, value_name = "SPAN", value_parser = |text: &str| text.parse::<Span>().map_err(|error| error.message))]
    shrink_for: Option<Span>,
    /// The folder for junit.xml, and for the recording, report and logs of a failure
    #[arg(
        long,
        value_name = "DIR",
        default_value = "runs/test",
        value_parser = PathBufValueParser::new().try_map(folder)
    )]
    out: PathBuf,
    /// Change to this folder first, as if the command had been typed there
    #[arg(long, value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    secure: Secure,
    #[command(flatten)]
    real: super::real::Arguments,
}

pub(crate) fn test(arguments: &Arguments) -> miette::Result<Exit> {
    let say = |message: Message<'_>| match message {
        Message::Run(text) if !arguments.json => print(text),
        Message::Progress(text) if !arguments.json => print_stderr(text),
        Message::Warning(text) => print_stderr(text),
        _ => {}
    };
    let program = program_from_any_folder();
    if let Some(directory) = &arguments.directory {
        let changed = std::env::set_current_dir(directory).into_diagnostic();
        changed.wrap_err_with(|| format!("cannot change to the --directory {}", directory.display()))?;
    }
    let mut options = arguments.options()?;
    options.program = program;
    let (test, results) = (Test::new(options), Mutex::new(None));
    let interrupted = || {
        trial::real::interrupt();
        test.interrupt();
    };
    interrupt::work(1, || *results.lock() = Some(test.run(&say)), interrupted)?;
    let Some(results) = results.into_inner().transpose()? else { unreachable!("the work has ended without a signal") };
    print(&if arguments.json { format!("{}\n", results.json()) } else { results.conclusion() });
    Ok(if results.has_passed() { Exit::AsExpected } else { Exit::NotAsExpected })
}

/// A name without a folder was found on the PATH, and stays.
pub(super) fn program_from_any_folder() -> String {
    let called = program();
    let path = match called.contains('/') {
        true => std::path::absolute(&called).ok(),
        false => std::env::current_exe().ok().filter(|_| called.starts_with("cargo ")),
    };
    path.map_or(called, |path| quoted(path.display()))
}

impl Arguments {
    fn options(&self) -> miette::Result<Options> {
        let mut options = match &self.file {
            Some(file) if !file.is_file() && file.extension().is_none_or(|extension| extension != "toml") => {
                bail!(help = "the application's command comes after --", "there is no test file {}", file.display())
            }
            Some(file) => Options::read(file)?,
            None => Options::default(),
        };
        if options.services.is_empty() {
            options.services.push(Service::new(&self.command));
        }
        match &mut options.services[..] {
            [only] => {
                only.command = if self.command.is_empty() { only.command.clone() } else { self.command.clone() };
                only.copies = self.copies.unwrap_or(only.copies);
            }
            _ if self.command.is_empty() && self.copies.is_none() => {}
            _ => {
                bail!(help = "change the service in the file", "a command or --copies cannot apply to several services")
            }
        }
        if self.profile.is_some() || !self.faults.is_empty() || self.explore {
            (options.profile, options.faults) = (self.profile, self.faults.clone());
            (options.has_long_faults, options.explores) = (false, self.explore);
        }
        options.has_long_faults |= self.long_faults;
        options.runs_twice |= self.twice;
        options.keeps_going |= self.keep_going;
        options.is_batch |= self.batch;
        (options.date, options.ports, options.costs) = (self.date, self.ports.clone(), self.costs.clone());
        options.time = self.time.unwrap_or(options.time);
        options.feeds.extend_from_slice(&self.feeds);
        options.sources.extend_from_slice(&self.sources);
        options.sinks.extend_from_slice(&self.sinks);
        options.dependencies.extend_from_slice(&self.dependencies);
        options.schemas.extend_from_slice(&self.schemas);
        options.registry = self.registry.or(options.registry);
        options.expectations.extend_from_slice(&self.expectations);
        options.comparisons.extend_from_slice(&self.comparisons);
        options.env.extend_from_slice(&self.env);
        options.settings.extend_from_slice(&self.settings);
        options.setup = self.setup.clone().or(options.setup);
        options.check = self.check.clone().or(options.check);
        options.scenario = self.scenario.clone().or(options.scenario);
        options.listen = self.listen.or(options.listen);
        options.security = self.secure.security().or(options.security);
        options.on = self.real.on().or(options.on);
        options.seed = self.seed.unwrap_or(options.seed);
        options.seeds = self.seeds.unwrap_or(options.seeds);
        options.jobs = self.jobs.unwrap_or(options.jobs);
        options.lasts = self.lasts.unwrap_or(options.lasts);
        options.drain = self.drain.unwrap_or(options.drain);
        options.timer_slack = self.timer_slack.map_or(options.timer_slack, |span| span.0);
        options.shrink_for = self.shrink_for.map_or(options.shrink_for, |span| span.0);
        options.out.clone_from(&self.out);
        Ok(options)
    }
}
