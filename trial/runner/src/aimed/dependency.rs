//! The faults that concern a dependency of the application as a whole, and not one call to it.

use std::time::Duration;

use scenarios::Span;

use super::words::DOWN_DEFAULT;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DependencyFault {
    /// Its connections are reset, and new ones are refused.
    Refuse(Duration),
    /// Each HTTP request gets this status.
    Fail(u16, Duration),
    /// It is asked to stop, and stays down for this time.
    Restart(Duration),
}

impl DependencyFault {
    /// Also returns the dependency's name. None if the words are another kind of fault.
    pub(super) fn parse(words: &[&str], lasts: Option<Span>) -> Option<Result<(String, DependencyFault), String>> {
        let fault = match (words, lasts) {
            (["refuse", "connections", "to", name], Some(Span(lasts))) => Ok((name, DependencyFault::Refuse(lasts))),
            (["refuse", "connections", ..], _) => Err("write, for example: refuse connections to db for 6s".into()),
            (["fail", "all", "calls", "to", name, "with", status], Some(Span(lasts))) => {
                DependencyFault::status(status).map(|status| (name, DependencyFault::Fail(status, lasts)))
            }
            (["fail", ..], _) => Err("write, for example: fail all calls to crm with 503 for 6s".into()),
            (["restart", "dependency", name], _) => {
                Ok((name, DependencyFault::Restart(lasts.map_or(DOWN_DEFAULT, |span| span.0))))
            }
            _ => return None,
        };
        Some(fault.map(|(name, fault)| ((*name).to_owned(), fault)))
    }

    pub(super) fn status(text: &str) -> Result<u16, String> {
        let status = text.parse().ok().filter(|status| (400..600).contains(status));
        status.ok_or_else(|| format!("{text:?} is not an HTTP status from 400 to 599"))
    }

    pub fn length(self) -> Duration {
        match self {
            DependencyFault::Refuse(time) | DependencyFault::Fail(_, time) | DependencyFault::Restart(time) => time,
        }
    }
}
