//! The layout of `--help` that `broker` and `trial` share.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

use clap::Command;

const WIDTH_MAX: usize = 110;

/// Lists the subcommands of `command` under headings. `tasks` has each heading, and the names below it.
///
/// clap has no headings for subcommands, so each group is rendered as a command of its own.
pub fn grouped_by_task(command: Command, tasks: &[(&str, &[&str])]) -> Command {
    let mut groups = String::new();
    for (heading, names) in tasks {
        let members = names.iter().filter_map(|name| command.find_subcommand(name).cloned());
        let group = Command::new("group").subcommands(members.enumerate().map(|(order, one)| one.display_order(order)));
        let mut list = group.disable_help_subcommand(true).max_term_width(WIDTH_MAX).help_template("{subcommands}");
        groups += &format!("{heading}:\n{}\n", list.render_help());
    }
    let template = format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}");
    command.max_term_width(WIDTH_MAX).help_template(template)
}
