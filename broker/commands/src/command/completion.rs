//! `broker completion`: prints a completion script for a shell.

use clap::{Args, CommandFactory};
use clap_complete::Shell;

use crate::failure::Failure;

/// Print a shell completion script
///
/// For bash:  broker completion bash > ~/.local/share/bash-completion/completions/broker
/// For zsh:   broker completion zsh > "${fpath[1]}/_broker"
/// For fish:  broker completion fish > ~/.config/fish/completions/broker.fish
#[derive(Args)]
#[command(verbatim_doc_comment, alias = "completions")]
pub(crate) struct Completion {
    /// The shell that will run the script.
    shell: Shell,
}

impl Completion {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut crate::Arguments::command(), "broker", &mut script);
        super::print(&String::from_utf8_lossy(&script))
    }
}
