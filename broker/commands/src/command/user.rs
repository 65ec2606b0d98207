//! `broker user`: SCRAM users and their passwords.

use std::io::{IsTerminal, stdin};

use clap::{Args, Subcommand};
use client::UserInfo;
use model::{ScramCredential, ScramMechanism};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::json;

use super::cluster_access::{ClusterAccess, refused};
use crate::failure::Failure;

/// Create, change, delete and list SCRAM users.
#[derive(Args)]
pub(crate) struct User {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Create a user, or change its password. The password is the first line of standard input.
    ///
    /// Open connections go on until they must re-authenticate.
    Set {
        name: String,
        /// SCRAM-SHA-256 or SCRAM-SHA-512. Default: both.
        #[arg(long, value_parser = mechanism)]
        mechanism: Option<ScramMechanism>,
        /// From 4096 to 16384.
        #[arg(
            long,
            default_value_t = *ScramCredential::ITERATIONS.start(),
            value_parser = clap::value_parser!(i32).range(4096..=16_384)
        )]
        iterations: i32,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Delete a user's passwords. Its ACLs and quotas stay.
    Delete {
        name: String,
        /// SCRAM-SHA-256 or SCRAM-SHA-512. Default: both.
        #[arg(long, value_parser = mechanism)]
        mechanism: Option<ScramMechanism>,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// List the users with their mechanisms.
    List {
        /// Print one JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

fn mechanism(text: &str) -> Result<ScramMechanism, String> {
    let found = ScramMechanism::ALL.into_iter().find(|known| known.name().eq_ignore_ascii_case(text));
    found.ok_or_else(|| "write SCRAM-SHA-256 or SCRAM-SHA-512".into())
}

impl User {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Set { name, mechanism, iterations, cluster } => {
                let password = read_password(&name)?;
                cluster.administer(async |admin| {
                    for mechanism in
                        ScramMechanism::ALL.into_iter().filter(|one| mechanism.is_none_or(|only| only == *one))
                    {
                        let user = UserInfo { name: name.clone(), mechanism, iterations };
                        admin.set_password(&user, &password).await.map_err(refused)?;
                        super::print(&format!("set the {} password of {name:?}\n", mechanism.name()))?;
                    }
                    Ok(())
                })
            }
            What::Delete { name, mechanism, cluster } => cluster.administer(async |admin| {
                let mut users = admin.describe_users().await.map_err(refused)?;
                users.retain(|user| user.name == name && mechanism.is_none_or(|only| only == user.mechanism));
                if users.is_empty() {
                    return Err(Failure::failed(format!(
                        "{name:?} has no such password: `broker user list` shows all"
                    )));
                }
                for UserInfo { mechanism, .. } in users {
                    admin.delete_password(&name, mechanism).await.map_err(refused)?;
                    super::print(&format!("deleted the {} password of {name:?}\n", mechanism.name()))?;
                }
                Ok(())
            }),
            What::List { json, cluster } => cluster.administer(async |admin| {
                let users = admin.describe_users().await.map_err(refused)?;
                let object = |user: &UserInfo| {
                    json!({ "name": user.name, "mechanism": user.mechanism, "iterations": user.iterations })
                };
                let line = |user: &UserInfo| {
                    format!("{:?} {}, {} iterations\n", user.name, user.mechanism.name(), user.iterations)
                };
                super::print(&if json {
                    format!("{}\n", json!(Vec::from_iter(users.iter().map(object))))
                } else {
                    users.iter().map(line).collect()
                })
            }),
        }
    }
}

/// It is no argument, because other users of the machine can read those.
fn read_password(name: &str) -> Result<String, Failure> {
    let terminal = stdin().is_terminal().then(|| tcgetattr(stdin()).ok()).flatten();
    if let Some(mut silent) = terminal.clone() {
        eprint!("password for {name}: ");
        silent.local_modes = (silent.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        let _or_it_is_shown = tcsetattr(stdin(), OptionalActions::Flush, &silent);
    }
    let line = stdin().lines().next().transpose();
    if let Some(before) = terminal {
        let _gone = tcsetattr(stdin(), OptionalActions::Now, &before);
    }
    let line = line.map_err(|error| Failure::bad_input(format!("cannot read the password: {error}")))?;
    line.filter(|password| !password.is_empty())
        .ok_or_else(|| Failure::bad_input("the password is empty: write it to standard input"))
}
