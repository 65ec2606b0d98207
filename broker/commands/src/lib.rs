//! The commands of the binary `broker`: one node, a local cluster, and tools for any Kafka-compatible cluster.
//!
//! Exit codes: 0 done, 1 failed, 2 wrong usage or bad input.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod command;
mod config_file;
mod failure;
mod logging;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser};

use command::Command;

/// A replicated log that speaks Kafka's protocol.
///
/// Without options, `broker serve` runs a cluster of one node on localhost:9092, with its data in ./data:
///
///     broker serve
///     broker topic create orders --partitions 3
///     echo hello | broker produce orders
///     broker consume orders --from earliest --count 1
#[derive(Parser)]
#[command(name = "broker", version, verbatim_doc_comment, subcommand_required = true, arg_required_else_help = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

/// Each heading of `broker --help`, and the commands below it.
const TASKS: &[(&str, &[&str])] = &[
    ("Run brokers", &["serve", "cluster", "config"]),
    ("Work with topics and clients", &["topic", "produce", "consume", "group", "transaction", "bench"]),
    ("Change a cluster", &["reassign", "elect", "unregister", "quorum", "features"]),
    ("Control access", &["user", "acl", "quota"]),
    ("Diagnose and repair", &["doctor", "log", "set-aside", "restore"]),
    ("Set up your tools", &["completion"]),
];

/// Does what the command line says.
pub fn main(version: &'static str) -> ExitCode {
    let matches = help::grouped_by_task(Arguments::command().version(version), TASKS).get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match arguments.command.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            logging::say_last(move || eprintln!("{}", failure.message.trim_end()));
            ExitCode::from(failure.code)
        }
    }
}

/// Reads `text` as the TOML or properties file `name`, as `broker serve --config` does, but without the environment.
///
/// # Errors
/// A report of all errors, each with its place and its remedy.
pub fn read_config(name: &str, text: &str) -> Result<server::Config, String> {
    let sources = config::Sources { file: Some((name.into(), text.into())), ..config_file::machine() };
    sources.read().map(config_file::print_warnings).map_err(|error| error.report(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command_once() {
        let help = help::grouped_by_task(Arguments::command(), TASKS).render_help().to_string();
        for command in Arguments::command().get_subcommands() {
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
