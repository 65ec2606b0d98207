//! Selects a request by the application's progress: `the 100th Produce to orders`, `the next commit`,
//! `the 2nd Produce following a commit`, `the next call to db containing COMMIT`.

use std::str::FromStr;

use protocol::APIS;
use protocol::wire::Key;

use crate::external::mentions;
use crate::tap::Observed;

const EXAMPLE: &str = "for example: the next EndTxn, the 100th Produce to orders, the next commit, the next call to db";
/// The requests whose topics the tap knows.
const WITH_TOPICS: [Key; 4] = [Key::Produce, Key::Fetch, Key::OffsetCommit, Key::TxnOffsetCommit];

/// Selects a request by the application's progress: `the 100th Produce to orders`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    /// None: any commit that changes an offset, in a transaction or not.
    api: Option<Key>,
    topic: Option<String>,
    /// How many more requests must match, including the one that is selected.
    remaining: u32,
    /// Counting has not begun.
    awaits_commit: bool,
    /// It selects a call to this dependency instead, which has this text or else is not like an earlier one.
    call: Option<(String, Option<String>)>,
}

impl Trigger {
    /// The APIs that it may select.
    pub fn apis(&self) -> Vec<Key> {
        match (self.api, &self.call) {
            (_, Some(_)) => Vec::new(),
            (Some(api), None) => vec![api],
            (None, None) => vec![Key::OffsetCommit, Key::TxnOffsetCommit],
        }
    }

    /// None unless it selects a call.
    pub fn dependency(&self) -> Option<&str> {
        self.call.as_ref().map(|(dependency, _)| dependency.as_str())
    }

    /// Counts a call to a dependency, or the response to one. Returns true if it is the selected one.
    pub fn count_call(&mut self, dependency: &str, request: &[u8], is_repeat: bool) -> bool {
        let is_match = self.call.as_ref().filter(|_| !self.awaits_commit).is_some_and(|(name, text)| {
            name == dependency && text.as_ref().map_or(!is_repeat, |text| mentions(request, text.as_bytes()))
        });
        self.remaining = self.remaining.saturating_sub(u32::from(is_match));
        is_match && self.remaining == 0
    }

    /// Counts a request, or the response to one. Returns true if it is the selected one.
    pub fn count(&mut self, observed: &Observed) -> bool {
        if self.awaits_commit {
            self.awaits_commit = !observed.changes_offsets;
            return false;
        }
        let is_match = self.call.is_none()
            && self.api.map_or(observed.changes_offsets, |api| api == observed.api)
            && !observed.is_empty_fetch
            && self.topic.as_ref().is_none_or(|topic| observed.topics.iter().any(|named| **named == **topic));
        self.remaining = self.remaining.saturating_sub(u32::from(is_match));
        is_match && self.remaining == 0
    }
}

impl FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Trigger, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let anchored = words.strip_suffix(&["following", "a", "commit"]);
        let (words, awaits_commit) = (anchored.unwrap_or(&words), anchored.is_some());
        let (words, contents) = match *words {
            [ref words @ .., "containing", text] if words.contains(&"call") => (words, Some(text.to_owned())),
            _ => (words, None),
        };
        let (place, name, topic) = match *words.strip_prefix(&["the"]).unwrap_or(words) {
            [place, name] => (place, name, None),
            [place, name, "to" | "from" | "of", topic] => (place, name, Some(topic.to_owned())),
            _ => return Err(format!("{text:?} does not select a request; {EXAMPLE}")),
        };
        let number = ["st", "nd", "rd", "th"].iter().find_map(|suffix| place.strip_suffix(suffix)?.parse().ok());
        let remaining = if place == "next" { Some(1) } else { number.filter(|number| *number > 0) };
        let remaining = remaining.ok_or_else(|| format!("{place:?} is neither \"next\" nor an ordinal; {EXAMPLE}"))?;
        // A request of the feed to a source is selected as a call is.
        if matches!(name, "call" | "request") && (name == "call" || topic.is_some()) {
            let dependency = topic.ok_or("say to which dependency, for example: the next call to db")?;
            return Ok(Trigger {
                api: None,
                topic: None,
                remaining,
                awaits_commit,
                call: Some((dependency, contents)),
            });
        }
        let api = APIS.iter().map(|api| api.key).find(|api| format!("{api:?}").eq_ignore_ascii_case(name));
        if api.is_none() && name != "commit" {
            return Err(format!("unknown request {name:?}; {EXAMPLE}"));
        }
        if let Some(api) = api.filter(|api| topic.is_some() && !WITH_TOPICS.contains(api)) {
            return Err(format!("{api:?} cannot be selected by topic; only Produce, Fetch and commits can"));
        }
        Ok(Trigger { api, topic, remaining, awaits_commit, call: None })
    }
}
