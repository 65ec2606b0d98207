//! The binary `trial`: scenarios in, verdicts out.

mod commands;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use self::commands::{Exit, bench, campaign, catalogue, conform, course, lab, new, run, serve, test};

/// Runs a replicated log on simulated machines, injects faults, and checks that its invariants hold.
///
/// Without a command: runs a first scenario, prints what happened, and writes a report.
#[derive(Parser)]
#[command(name = "trial", version = version::WITH_COMMIT)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Run your application against a simulated cluster under faults, and report what it lost, duplicated or skipped
    Test(Box<test::Arguments>),
    /// Run scenarios, with one seed or several
    Run(run::Arguments),
    /// Print a scenario for your Kafka cluster, from its properties files and its topics
    Import(commands::import::Arguments),
    /// Compare what incidents and settings cost the topics and groups of a scenario
    Sweep(campaign::sweep::Arguments),
    /// Run random scenarios, and shrink those that fail
    Fuzz(Box<campaign::fuzz::Arguments>),
    /// Place a fault at every write, sync and message of a short scenario
    Explore(campaign::explore::Arguments),
    /// Find the events that led a saved run to fail
    Why(campaign::why::Arguments),
    /// Print the state of nodes, partitions, groups and transactions at an event of a saved run
    Inspect(run::inspect::Arguments),
    /// Shrink a failing scenario to the smallest one that still fails
    Shrink(campaign::shrink::Arguments),
    /// Plant known bugs in the broker, and count the random scenarios needed to find each
    Hunt(campaign::hunt::Arguments),
    /// Compare a broker with Apache Kafka, by sending both the same generated requests
    Conform(conform::Arguments),
    /// Serve a simulated cluster to real clients, with the faults of a scenario
    Serve(serve::Serve),
    /// Replay a saved run, or the recording of a served cluster without its clients
    Replay(serve::ReplayArguments),
    /// Inject a fault into a served cluster, such as: trial fault crash leader of orders/0 for 5s
    Fault(serve::client::Fault),
    /// End every fault in a served cluster, or one
    Heal(serve::client::Heal),
    /// Print the state of a served cluster as JSON
    Status(serve::client::ControlArguments),
    /// Show a saved run again, or run a scenario and write its report
    Report(run::report::Arguments),
    /// Show two runs side by side, from the first event that differs
    Compare(run::compare::Arguments),
    /// Check a history of client operations from any Kafka cluster
    Check(run::check::Arguments),
    /// Create a Rust crate with a small Kafka service and its tests
    New(new::Arguments),
    /// Add a first test to an existing Rust package
    Init(new::init::Arguments),
    /// Learn about distributed logs, in five-minute lessons
    Lesson(course::lesson::Arguments),
    /// List the lessons
    #[command(hide = true)]
    Lessons,
    /// Write your own producer, consumer or replicated log, and have it graded under faults
    Lab(lab::Arguments),
    /// Watch a scenario in a browser, and add faults by a click
    Play(course::live::Arguments),
    /// Write the lessons as a static web site
    Site(course::site::Arguments),
    /// List or search the built-in scenarios
    Scenarios(catalogue::Arguments),
    /// List the invariants, with the keys that scenario files use for them
    Invariants,
    /// Measure the speed of the simulator
    Bench(bench::Arguments),
    /// Print the JSON Schema of scenario files, for completion in editors
    Schema,
    /// Run jobs read from standard input (used by fuzz, explore, why, hunt, shrink and sweep)
    #[command(hide = true)]
    Worker,
    /// Print a completion script for a shell
    #[command(alias = "completion")]
    Completions { shell: clap_complete::Shell },
}

/// Each heading of `trial --help`, and the commands below it.
const TASKS: &[(&str, &[&str])] = &[
    ("Test your application", &["test", "serve", "fault", "heal", "status", "replay", "new", "init"]),
    ("Ask about your cluster", &["import", "sweep"]),
    ("Run scenarios", &["run", "scenarios", "invariants", "report", "bench"]),
    ("Search for failures", &["fuzz", "explore", "hunt"]),
    ("Understand a failure", &["why", "shrink", "inspect", "compare"]),
    ("Check other brokers", &["conform", "check"]),
    ("Learn", &["lesson", "lab", "play", "site"]),
    ("Set up your tools", &["schema", "completions"]),
];

fn main() -> ExitCode {
    allocator::keep_memory();
    campaigns::saved::Build::set_commit(version::COMMIT);
    let matches = help::grouped_by_task(Arguments::command(), TASKS).try_get_matches();
    let arguments = match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => arguments,
        Err(error) => {
            let is_help = !error.use_stderr();
            // Nothing can be done about a terminal that takes no text.
            let _unprinted = error.print();
            return if is_help { ExitCode::SUCCESS } else { Exit::BadInput.into() };
        }
    };
    let result = match &arguments.command {
        None => run::first::first(),
        Some(Command::Test(arguments)) => test::test(arguments),
        Some(Command::Run(arguments)) => run::run(arguments),
        Some(Command::Import(arguments)) => commands::import::import(arguments),
        Some(Command::Sweep(arguments)) => campaign::sweep::sweep(arguments),
        Some(Command::Fuzz(arguments)) => campaign::fuzz::fuzz(arguments),
        Some(Command::Explore(arguments)) => campaign::explore::explore(arguments),
        Some(Command::Why(arguments)) => campaign::why::why(arguments),
        Some(Command::Inspect(arguments)) => run::inspect::inspect(arguments),
        Some(Command::Shrink(arguments)) => campaign::shrink::shrink(arguments),
        Some(Command::Hunt(arguments)) => campaign::hunt::hunt(arguments),
        Some(Command::Conform(arguments)) => conform::conform(arguments),
        Some(Command::Serve(arguments)) => serve::serve(arguments),
        Some(Command::Replay(arguments)) => serve::replay(arguments),
        Some(Command::Fault(arguments)) => serve::client::fault(arguments),
        Some(Command::Heal(arguments)) => serve::client::heal(arguments),
        Some(Command::Status(arguments)) => serve::client::status(arguments),
        Some(Command::Report(arguments)) => run::report::report(arguments),
        Some(Command::Compare(arguments)) => run::compare::compare(arguments),
        Some(Command::Worker) => campaign::worker(),
        Some(Command::Check(arguments)) => run::check::check(arguments),
        Some(Command::New(arguments)) => new::new(arguments),
        Some(Command::Init(arguments)) => new::init::init(arguments),
        Some(Command::Lesson(arguments)) => course::lesson::lesson(arguments),
        Some(Command::Lessons) => course::lesson::lessons(),
        Some(Command::Lab(arguments)) => lab::lab(arguments),
        Some(Command::Play(arguments)) => course::live::play(arguments),
        Some(Command::Site(arguments)) => course::site::site(arguments),
        Some(Command::Scenarios(arguments)) => catalogue::scenarios(arguments),
        Some(Command::Bench(arguments)) => bench::bench(arguments),
        Some(Command::Invariants) => catalogue::invariants(),
        Some(Command::Schema) => catalogue::schema(),
        Some(Command::Completions { shell }) => {
            clap_complete::generate(*shell, &mut Arguments::command(), "trial", &mut std::io::stdout());
            Ok(Exit::AsExpected)
        }
    };
    match result {
        Ok(exit) => exit.into(),
        Err(error) => {
            commands::print_stderr(&format!("{error:?}"));
            Exit::BadInput.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command_once() {
        let help = help::grouped_by_task(Arguments::command(), TASKS).render_help().to_string();
        for command in Arguments::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            assert_eq!(help.matches(&format!("\n  {} ", command.get_name())).count(), 1, "{command} in {help}");
        }
    }

    #[test]
    fn every_command_is_well_defined() {
        Arguments::command().debug_assert();
    }

    /// Fails in a profile that builds `clap_builder` without debug assertions, where the test above checks nothing.
    #[test]
    #[should_panic(expected = "must be unique")]
    fn clap_checks_definitions_in_this_profile() {
        Arguments::command().args([clap::Arg::new("twice"), clap::Arg::new("twice")]).debug_assert();
    }
}
