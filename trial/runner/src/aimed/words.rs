//! The syntax of `trial fault`: the faults of scenario files, and those that only a served cluster has.
//!
//! ```text
//! crash leader of orders/0 for 5s after the 100th Produce to orders
//! kill application between a fetch and its commit
//! drop the response to the next EndTxn
//! fail the next Produce with NOT_ENOUGH_REPLICAS
//! deliver the next Produce 3s late
//! hold the next Produce for 6s, then kill application
//! pause the sender for 50s before the next commit
//! jump the clock of application by -10min for 5s
//! suspend application for 192h
//! drop the response to the next call to db
//! refuse connections to db for 6s
//! ```

use std::time::Duration;

use audit::{Origin, REFUSABLE, Trigger, error_by_name};
use protocol::wire::Key;
use scenarios::{ClockOffset, PartitionName, Selector, Span};

use super::{AccessFault, DependencyFault};

/// How long a process stays down, unless the fault says.
pub(super) const DOWN_DEFAULT: Duration = Duration::from_millis(500);
/// The broker of the request that a fault waits for.
pub const RECEIVER: &str = "the receiver";

#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    pub action: Action,
    pub trigger: Option<(Moment, Trigger)>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// A fault of scenario files. It is parsed when it is injected, because it names the topics of that moment.
    Cluster {
        words: String,
        lasts: Option<Span>,
    },
    Intercept(Interception),
    MoveLeader {
        partition: PartitionName,
        to: Option<u32>,
    },
    /// For all copies of the service with this name, or else for those that the fault says.
    Application(ProcessFault, Option<String>),
    /// Holds a request, and then kills the application. The request dies with it.
    HoldAndKill {
        holds: Duration,
        down: Duration,
    },
    /// Asks the application to stop while its request is held, and then drops the request.
    HoldAndRestart {
        holds: Duration,
        down: Duration,
    },
    /// For the dependency with this name.
    Dependency(String, DependencyFault),
    /// Resets each connection of the application on which it awaits no response.
    ResetIdle,
    /// Without a length, the clock stays wrong.
    JumpClock {
        milliseconds: i64,
        lasts: Option<Span>,
    },
    Suspend(Duration),
    Access {
        fault: AccessFault,
        lasts: Option<Span>,
    },
    /// Ends the fault with this id.
    End(u32),
}

/// What happens to processes of the application. A `copy` counts from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessFault {
    Kill {
        copy: Option<u32>,
        down: Duration,
    },
    /// It is asked to stop, and started again.
    Restart {
        copy: Option<u32>,
        down: Duration,
    },
    Pause {
        copy: Option<u32>,
        lasts: Duration,
    },
    /// Pauses the sender of a request.
    PauseProcess {
        process: u32,
        lasts: Duration,
    },
}

impl ProcessFault {
    /// None unless it names one.
    pub fn copy(self) -> Option<u32> {
        match self {
            ProcessFault::Kill { copy, .. } | ProcessFault::Restart { copy, .. } | ProcessFault::Pause { copy, .. } => {
                copy
            }
            ProcessFault::PauseProcess { .. } => None,
        }
    }
}

impl Action {
    /// Fills in the sender or the receiver of its request.
    pub(super) fn aim_at(&mut self, origin: Origin) {
        match self {
            Action::Application(ProcessFault::PauseProcess { process, .. }, _) => *process = origin.process,
            Action::Cluster { words, .. } => *words = words.replace(RECEIVER, &format!("broker {}", origin.broker)),
            _ => {}
        }
    }

    pub fn ends_process(&self) -> bool {
        matches!(
            self,
            Action::Application(ProcessFault::Kill { .. } | ProcessFault::Restart { .. }, _)
                | Action::HoldAndKill { .. }
                | Action::HoldAndRestart { .. }
        )
    }

    pub fn needs_simulated_time(&self) -> bool {
        matches!(self, Action::JumpClock { .. } | Action::Suspend(_))
    }
}

/// What becomes of the selected request or response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interception {
    /// Resets the connection instead of forwarding it, since TCP cannot lose one message alone.
    Drop,
    Delay(Duration),
    /// Resets the client's connection at once, and forwards the request after this time all the same.
    Late(Duration),
    /// With Kafka's error code, or for a call with the HTTP status.
    Fail(i16),
    /// Also fails every retry of the request's batches.
    FailAlways(i16),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Before the broker gets the request.
    Request,
    /// Before the client gets the response.
    Response,
}

/// `lasts` is the fault's length if `words` do not have it.
pub fn parse(words: &str, lasts: Option<Span>) -> Result<Order, String> {
    if let Some((held, then)) = words.trim().strip_prefix("hold ").and_then(|rest| rest.split_once(", and ")) {
        return hold_and_restart(held, then, lasts);
    }
    if let Some((held, then)) =
        words.trim().strip_prefix("hold ").map(|rest| rest.split_once(", then ").unwrap_or((rest, "")))
    {
        return hold(held, then, lasts);
    }
    let (words, lasts) = match (without_length(words.trim()), lasts) {
        ((_, Some(_)), Some(_)) => return Err("the fault has two lengths; give `for` once".into()),
        ((words, own), lasts) => (words, own.or(lasts)),
    };
    if let Some(order) = interception(&words, lasts)? {
        return Ok(order);
    }
    let (action, trigger) = if let Some((action, "")) = split(&words, " between a fetch and its commit") {
        (action, Some((Moment::Request, "the next commit".parse()?)))
    } else if let Some((action, request)) = split(&words, " after ") {
        (action, Some((Moment::Response, request.parse()?)))
    } else if let Some((action, request)) = split(&words, " before ") {
        (action, Some((Moment::Request, request.parse()?)))
    } else {
        (words.as_str(), None)
    };
    if trigger.is_none() && (action.contains(RECEIVER) || action.contains("the sender")) {
        return Err("say of which request, for example: pause the sender for 50s before the next commit".into());
    }
    Ok(Order { action: self::action(action, lasts)?, trigger })
}

fn hold(held: &str, then: &str, lasts: Option<Span>) -> Result<Order, String> {
    let ((request, holds), (then, down)) = (without_length(held), without_length(then));
    let Some(Span(holds)) = holds.filter(|_| then == "kill application") else {
        return Err("write, for example: hold the next Produce for 6s, then kill application".into());
    };
    let action = Action::HoldAndKill { holds, down: down.or(lasts).map_or(DOWN_DEFAULT, |span| span.0) };
    Ok(Order { action, trigger: Some((Moment::Request, request.parse()?)) })
}

fn hold_and_restart(held: &str, then: &str, lasts: Option<Span>) -> Result<Order, String> {
    let ((request, holds), (then, down)) = (without_length(held), without_length(then));
    let Some(Span(holds)) = holds.filter(|_| then == "restart application") else {
        return Err("write, for example: hold the next Produce for 3s, and restart application".into());
    };
    let action = Action::HoldAndRestart { holds, down: down.or(lasts).map_or(DOWN_DEFAULT, |span| span.0) };
    Ok(Order { action, trigger: Some((Moment::Request, request.parse()?)) })
}

fn late(words: &str, lasts: Option<Span>) -> Result<Order, String> {
    let parts = words.strip_suffix(" late").and_then(|words| words.rsplit_once(' ')).filter(|_| lasts.is_none());
    let parts = parts.and_then(|(request, delay)| Some((request, delay.parse::<Span>().ok()?)));
    let parts = parts.filter(|(request, _)| !request.contains(" call to "));
    let (request, delay) = parts.ok_or("write, for example: deliver the next Produce 3s late")?;
    Ok(Order {
        action: Action::Intercept(Interception::Late(delay.0)),
        trigger: Some((Moment::Request, request.parse()?)),
    })
}

fn interception(words: &str, lasts: Option<Span>) -> Result<Option<Order>, String> {
    if let Some(rest) = words.strip_prefix("deliver ") {
        return late(rest, lasts).map(Some);
    }
    let Some((verb @ ("drop" | "delay" | "fail"), rest)) = words.split_once(' ') else { return Ok(None) };
    if rest.starts_with("all calls ") {
        return Ok(None);
    }
    let (moment, request) =
        rest.strip_prefix("the response to ").map_or((Moment::Request, rest), |rest| (Moment::Response, rest));
    let (request, error) =
        request.split_once(" with ").map_or((request, None), |(request, error)| (request, Some(error.trim())));
    let trigger: Trigger = request.parse()?;
    let interception = match (verb, lasts, error, moment) {
        ("drop", None, None, _) => Interception::Drop,
        ("delay", Some(lasts), None, _) => Interception::Delay(lasts.0),
        ("fail", None, Some(status), Moment::Request) if trigger.dependency().is_some() => {
            Interception::Fail(DependencyFault::status(status)?.cast_signed())
        }
        ("fail", None, Some(error), Moment::Request) => {
            if !trigger.apis().iter().all(|api| REFUSABLE.contains(api)) {
                return Err(format!("only these requests can be made to fail: {REFUSABLE:?}"));
            }
            let (error, is_lasting) =
                error.strip_suffix(" until the client gives up").map_or((error, false), |error| (error, true));
            if is_lasting && trigger.apis() != [Key::Produce] {
                return Err("only a Produce can fail until the client gives up".into());
            }
            let unknown = || format!("unknown error {error:?}; write Kafka's name, such as NOT_ENOUGH_REPLICAS");
            let code = error_by_name(error).ok_or_else(unknown)?;
            if is_lasting { Interception::FailAlways(code) } else { Interception::Fail(code) }
        }
        _ => {
            return Err(
                "write, for example: drop the response to the next EndTxn; delay the next Produce for 5s; fail \
                        the next Produce with NOT_ENOUGH_REPLICAS"
                    .into(),
            );
        }
    };
    Ok(Some(Order { action: Action::Intercept(interception), trigger: Some((moment, trigger)) }))
}

fn action(words: &str, lasts: Option<Span>) -> Result<Action, String> {
    let number = |text: &str| {
        text.parse().ok().filter(|number| *number > 0).ok_or_else(|| format!("{text:?} is not a number from 1"))
    };
    let instant =
        |action| if lasts.is_some() { Err(format!("{words:?} takes no time; leave out `for`")) } else { Ok(action) };
    let each: Vec<&str> = words.split_whitespace().collect();
    match AccessFault::parse(&each).transpose()? {
        Some(fault @ AccessFault::ExpireLogins(_)) => return instant(Action::Access { fault, lasts }),
        Some(fault) => return Ok(Action::Access { fault, lasts }),
        None => {}
    }
    if let Some((name, fault)) = DependencyFault::parse(&each, lasts).transpose()? {
        return Ok(Action::Dependency(name, fault));
    }
    match *each {
        ["reset", "idle", "connections"] => instant(Action::ResetIdle),
        ["end", id] | ["end", "fault", id] => instant(Action::End(number(id)?)),
        ["move", "leader", "of", partition, ref rest @ ..] => {
            let Ok(Selector::LeaderOf(partition)) = format!("leader of {partition}").parse() else {
                return Err(format!("{partition:?} is not a partition such as orders/0"));
            };
            let to = match *rest {
                [] => None,
                ["to", "broker", id] => Some(number(id)?),
                _ => return Err("write, for example: move leader of orders/0 to broker 2".into()),
            };
            instant(Action::MoveLeader { partition, to })
        }
        ["jump", ref rest @ ..] => {
            let offset = rest.strip_prefix(&["the", "clock", "of", "application", "by"]).map(|offset| offset.concat());
            let offset = offset.and_then(|offset| offset.parse::<ClockOffset>().ok()).filter(|one| one.from == one.to);
            let milliseconds = offset.map(|offset| offset.from / 1_000_000).filter(|milliseconds| *milliseconds != 0);
            let help = "a jump is 1ms to 10000h; write, for example: jump the clock of application by -10min for 5s";
            Ok(Action::JumpClock { milliseconds: milliseconds.ok_or(help)?, lasts })
        }
        ["suspend", ref rest @ ..] => match (rest, lasts) {
            (["application"], Some(lasts)) => Ok(Action::Suspend(lasts.0)),
            (["application"] | ["application", "for", _], None) => {
                Err("a suspend lasts at most 10000h; write, for example: suspend application for 192h".into())
            }
            _ => Err("all copies sleep together; write, for example: suspend application for 192h".into()),
        },
        [verb, "the", "sender"] => match (verb, lasts) {
            ("pause", Some(Span(lasts))) => {
                Ok(Action::Application(ProcessFault::PauseProcess { process: 0, lasts }, None))
            }
            _ => Err("write, for example: pause the sender for 50s before the next commit".into()),
        },
        [verb, "application", ref copy @ ..] if copy.len() <= 1 => {
            let service =
                copy.first().filter(|word| word.starts_with(char::is_alphabetic)).map(|name| (*name).to_owned());
            let copy = copy.first().filter(|_| service.is_none()).map(|copy| number(copy)).transpose()?;
            let down = lasts.map_or(DOWN_DEFAULT, |span| span.0);
            let fault = match (verb, lasts) {
                ("kill", _) => ProcessFault::Kill { copy, down },
                ("restart", _) => ProcessFault::Restart { copy, down },
                ("pause", Some(lasts)) => ProcessFault::Pause { copy, lasts: lasts.0 },
                _ => return Err("write: kill application, restart application, or pause application for 5s".into()),
            };
            Ok(Action::Application(fault, service))
        }
        _ => Ok(Action::Cluster { words: words.into(), lasts }),
    }
}

pub fn without_length(words: &str) -> (String, Option<Span>) {
    let found = split(words, " for ").and_then(|(before, rest)| {
        let (length, after) = rest.split_once(' ').unwrap_or((rest, ""));
        Some((format!("{before} {after}").trim().to_owned(), Some(length.parse().ok()?)))
    });
    found.unwrap_or_else(|| (words.to_owned(), None))
}

/// Splits at a phrase that is not inside an inline table.
pub fn split<'a>(words: &'a str, phrase: &str) -> Option<(&'a str, &'a str)> {
    let from = words.rfind('}').unwrap_or(0);
    let at = from + words[from..].find(phrase)?;
    Some((&words[..at], &words[at + phrase.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_may_stand_before_or_after_the_trigger() {
        let action = Action::Cluster { words: "crash leader of orders/0".into(), lasts: "5s".parse().ok() };
        let order = Order { action, trigger: Some((Moment::Response, "the 100th Produce to orders".parse().unwrap())) };
        assert_eq!(
            parse("crash leader of orders/0 for 5s after the 100th produce to orders", None).as_ref(),
            Ok(&order)
        );
        assert_eq!(parse("crash leader of orders/0 after the 100th Produce to orders for 5s", None), Ok(order));
    }

    #[test]
    fn words_inside_a_table_are_not_a_trigger() {
        let words = r#"slow { of = "coordinator of a after b for 5s", latency = "1s" }"#;
        assert_eq!(
            parse(words, None),
            Ok(Order { action: Action::Cluster { words: words.into(), lasts: None }, trigger: None })
        );
    }

    #[test]
    fn words_that_would_be_ignored_are_refused() {
        for (words, message) in [
            ("drop the next Produce for 5s", "write, for example"),
            ("fail the next Metadata with NOT_CONTROLLER", "only these requests"),
            ("fail the next Produce with NO_SUCH_ERROR", "unknown error"),
            ("drop the next EndTxn to orders", "cannot be selected by topic"),
            ("drop the 0th Produce", "neither"),
            ("move leader of orders/0 for 5s", "takes no time"),
            ("pause application", "pause application for 5s"),
            ("hold the next Produce for 6s", "then kill application"),
            ("deliver the next Produce late", "3s late"),
            ("fail the next EndTxn with NOT_COORDINATOR until the client gives up", "only a Produce"),
            ("jump the clock of application by -5s..+5s", "by -10min"),
            ("suspend application 2 for 1h", "all copies sleep together"),
            ("suspend application for 10001h", "at most 10000h"),
            ("jump the clock of application by +10001h", "to 10000h"),
            ("crash the receiver for 1s", "of which request"),
            ("kill the sender before the next commit", "pause the sender"),
            ("fail the next call to crm with 200", "400 to 599"),
            ("drop the next call", "to which dependency"),
            ("refuse connections to db", "for 6s"),
            ("deliver the next call to db 3s late", "3s late"),
            ("kill application 0", "not a number from 1"),
        ] {
            let error = parse(words, None).unwrap_err();
            assert!(error.contains(message), "{words}: {error}");
        }
    }
}
