//! `broker config`: lists the configuration keys, and checks a configuration.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use config::{Sources, reference};

use crate::config_file;
use crate::failure::Failure;

/// Describe the configuration keys, or check a configuration file.
#[derive(Args)]
pub(crate) struct Config {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// List every key with its type, default and meaning.
    Describe {
        /// Plain text, the documentation page, or a TOML file with every default.
        #[arg(long, value_enum, default_value_t = Format::Text)]
        format: Format,
    },
    /// Check a configuration file without starting a node.
    ///
    /// Reads the file, KAFKA_* variables and overrides as `broker serve` does, and prints the settings that differ from
    /// the defaults, as TOML. If there are errors, prints each with its remedy and exits with 2.
    Check {
        /// The configuration file: TOML, or Kafka's server.properties.
        file: PathBuf,
        /// Set a key, overriding the file and the environment. Can be repeated.
        #[arg(long = "override", value_name = "KEY=VALUE")]
        overrides: Vec<String>,
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Text,
    Markdown,
    Toml,
}

impl Config {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Describe { format: Format::Text } => super::print(&reference::terminal()),
            What::Describe { format: Format::Markdown } => super::print(&reference::markdown()),
            What::Describe { format: Format::Toml } => super::print(&reference::example()),
            What::Check { file, overrides } => {
                let loaded = Sources { overrides, ..config_file::sources(Some(&file))? }.read()?;
                let config = config_file::print_warnings(loaded);
                super::print(&reference::render(&config))
            }
        }
    }
}
