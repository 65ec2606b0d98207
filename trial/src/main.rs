//! The binary `trial`: scenarios in, verdicts out.

mod allocator;
mod commands;

use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: allocator::Mimalloc = allocator::Mimalloc;

/// Runs a replicated log on simulated machines, injects faults, and checks that its invariants hold.
///
/// Without a command: runs a first scenario, prints what happened, and writes a report.
#[derive(Parser)]
#[command(name = "trial", version, max_term_width = 110)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Run scenarios, with one seed or several
    Run(commands::run::Arguments),
    /// Run random scenarios, and reduce those that fail
    Fuzz(Box<commands::fuzz::Arguments>),
    /// Reduce a failing scenario to the smallest that still fails
    Shrink(commands::shrink::Arguments),
    /// Plant known bugs in the broker, and count the random scenarios that it takes to find each
    Hunt(commands::hunt::Arguments),
    /// Serve a simulated cluster to real clients, with the faults of a scenario
    Serve(commands::serve::Serve),
    /// Run a served cluster again from its recording, without the clients
    Replay(commands::serve::Again),
    /// Begin a fault in a served cluster, such as: trial fault crash leader of orders/0 for 5s
    Fault(commands::by_hand::Fault),
    /// End every fault in a served cluster
    Heal(commands::by_hand::At),
    /// Print the state of a served cluster as JSON
    Status(commands::by_hand::At),
    /// Show a saved run again, or run a scenario and write its report
    Report(commands::report::Arguments),
    /// Show two runs side by side, from the first event at which they part
    Compare(commands::compare::Arguments),
    /// Check a history of client operations, of any Kafka cluster
    Check(commands::check::Arguments),
    /// Create a crate with a first scenario and a first test
    New(commands::new::Arguments),
    /// Learn about distributed logs, in lessons of five minutes
    Lesson(commands::lesson::Arguments),
    /// List the lessons
    #[command(hide = true)]
    Lessons,
    /// Write the lessons as a static web site
    Site(commands::site::Arguments),
    /// List the scenarios that come with this program, or search them
    Scenarios(commands::listing::Arguments),
    /// Measure the speed of the simulator
    Bench(commands::bench::Arguments),
    /// Print the JSON Schema of scenario files, for completion in editors
    Schema,
    /// Run the jobs on the standard input, for the commands that use several processes
    #[command(hide = true)]
    Worker,
    /// Print a completion script for a shell
    Completions { shell: clap_complete::Shell },
}

fn main() -> ExitCode {
    allocator::keep_memory();
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            let is_help = !error.use_stderr();
            // Nothing can be done about a terminal that takes no text.
            let _unprinted = error.print();
            return if is_help { ExitCode::SUCCESS } else { commands::Exit::BadInput.into() };
        }
    };
    let result = match &arguments.command {
        None => commands::first::first(),
        Some(Command::Run(arguments)) => commands::run::run(arguments),
        Some(Command::Fuzz(arguments)) => commands::fuzz::fuzz(arguments),
        Some(Command::Shrink(arguments)) => commands::shrink::shrink(arguments),
        Some(Command::Hunt(arguments)) => commands::hunt::hunt(arguments),
        Some(Command::Serve(arguments)) => commands::serve::serve(arguments),
        Some(Command::Replay(arguments)) => commands::serve::replay(arguments),
        Some(Command::Fault(arguments)) => commands::by_hand::fault(arguments),
        Some(Command::Heal(arguments)) => commands::by_hand::heal(arguments),
        Some(Command::Status(arguments)) => commands::by_hand::status(arguments),
        Some(Command::Report(arguments)) => commands::report::report(arguments),
        Some(Command::Compare(arguments)) => commands::compare::compare(arguments),
        Some(Command::Worker) => commands::worker::worker(),
        Some(Command::Check(arguments)) => commands::check::check(arguments),
        Some(Command::New(arguments)) => commands::new::new(arguments),
        Some(Command::Lesson(arguments)) => commands::lesson::lesson(arguments),
        Some(Command::Lessons) => commands::lesson::lessons(),
        Some(Command::Site(arguments)) => commands::site::site(arguments),
        Some(Command::Scenarios(arguments)) => commands::listing::scenarios(arguments),
        Some(Command::Bench(arguments)) => commands::bench::bench(arguments),
        Some(Command::Schema) => commands::first::schema(),
        Some(Command::Completions { shell }) => {
            clap_complete::generate(*shell, &mut Arguments::command(), "trial", &mut std::io::stdout());
            Ok(commands::Exit::AsExpected)
        }
    };
    match result {
        Ok(exit) => exit.into(),
        Err(error) => {
            commands::tell(&format!("{error:?}"));
            commands::Exit::BadInput.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// clap checks a command only when somebody calls it, and only in a debug build, where it panics.
    #[test]
    fn every_command_is_well_defined() {
        Arguments::command().debug_assert();
    }
}
