//! Checks the table `security`.

use super::{Checked, wrong};

use crate::scenario::{Scenario, has_earlier_release};
use crate::security::{Security, SecurityAction};

const GUESTS_MAX: usize = 16;
/// Nodes would do little else than log in.
const SESSION_MIN: std::time::Duration = std::time::Duration::from_secs(1);

pub(super) fn check(scenario: &Scenario, security: &Security) -> Checked {
    if scenario.operator_faults().next().is_some() || has_earlier_release(scenario) {
        let message = "`security` cannot be combined with the operator's faults or with earlier releases";
        return wrong(path!["security"], message, "use two scenarios");
    }
    if security.session.is_some_and(|session| session.0 < SESSION_MIN) {
        return wrong(path!["security", "session"], "the session is too short", "write \"1s\" or more");
    }
    let is_name =
        |name: &&String| !name.is_empty() && name.chars().all(|letter| letter.is_ascii_lowercase()) && *name != "node";
    if security.guests.keys().filter(is_name).count() < security.guests.len() || GUESTS_MAX < security.guests.len() {
        let help = format!("use at most {GUESTS_MAX} names of lower-case letters, other than \"node\"");
        return wrong(path!["security", "guests"], "a guest has an invalid name, or there are too many", help);
    }
    for (place, change) in security.changes.iter().enumerate() {
        match change.action() {
            Err((key, why)) => {
                let help = "write one of: allow, deny or revoke = \"alice Read Topic orders\", new_password or \
                            delete_user = \"alice\", quota = \"alice producer_byte_rate 2000\"";
                return wrong(path!["security", "changes", place, key], why, help);
            }
            Ok(SecurityAction::NewPassword(user) | SecurityAction::DeleteUser(user))
                if !security.guests.get(&user).is_some_and(|mechanism| mechanism.is_scram()) =>
            {
                let help = format!("add {user} = \"SCRAM-SHA-256\" to `guests`");
                return wrong(path!["security", "changes", place], format!("{user:?} is not a guest with SCRAM"), help);
            }
            Ok(_) => {}
        }
    }
    Ok(())
}
