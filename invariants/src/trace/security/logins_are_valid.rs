//! A broker accepts exactly the current credentials, and serves nothing without them.
//!
//! Violated if it accepts a wrong, replaced or deleted password or an expired token; refuses a valid one; serves a
//! connection before its login or after its session; or lets a connection change its user.

use evidence::{Entry, Probe, Seen};

use super::policy::History;
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct LoginsAreValid {
    history: History,
    judged: u64,
}

impl Invariant for LoginsAreValid {
    fn name(&self) -> &'static str {
        "nothing is served without a valid login"
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, _: &World) -> Result<(), String> {
        let Some(Probe { user, broker, sent, seen }) = self.history.observe(entry) else { return Ok(()) };
        let (what, is_right, is_accepted) = match seen {
            Seen::Attempt { what, is_valid, is_accepted } => (what.as_str(), is_valid == is_accepted, is_accepted),
            Seen::ScramLogin { mechanism, iterations, is_accepted } => {
                let mut passwords = self.history.since(broker, *sent).map(|policy| policy.password(user, *mechanism));
                let is_right = passwords.any(|current| (current.is_some() && current == *iterations) == *is_accepted);
                (
                    if *is_accepted {
                        "a wrong, replaced or deleted SCRAM password"
                    } else {
                        "the current SCRAM password"
                    },
                    is_right,
                    is_accepted,
                )
            }
            Seen::Access { .. } | Seen::Usage { .. } | Seen::Confirmed(_) => return Ok(()),
        };
        self.judged += 1;
        let (broker, verb) =
            (broker.as_ref().map_or("", |name| &name.0), if *is_accepted { "accepted" } else { "refused" });
        if is_right { Ok(()) } else { Err(format!("{broker} {verb} {what} from {user}")) }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
