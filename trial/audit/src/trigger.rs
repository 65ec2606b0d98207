//! Selects a request by the application's progress: `the 100th Produce to orders`, `the next commit`,
//! `the 2nd Produce following a commit`.

use std::str::FromStr;

use protocol::APIS;
use protocol::wire::Key;

use crate::tap::Observed;

const EXAMPLE: &str = "for example: the next EndTxn, the 100th Produce to orders, the next commit";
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
}

impl Trigger {
    /// The APIs that it may select.
    pub fn apis(&self) -> Vec<Key> {
        self.api.map_or(vec![Key::OffsetCommit, Key::TxnOffsetCommit], |api| vec![api])
    }

    /// Counts a request, or the response to one. Returns true if it is the selected one.
    pub fn count(&mut self, observed: &Observed) -> bool {
        if self.awaits_commit {
            self.awaits_commit = !observed.changes_offsets;
            return false;
        }
        let is_match = self.api.map_or(observed.changes_offsets, |api| api == observed.api)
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
        let (place, name, topic) = match *words.strip_prefix(&["the"]).unwrap_or(words) {
            [place, name] => (place, name, None),
            [place, name, "to" | "from" | "of", topic] => (place, name, Some(topic.to_owned())),
            _ => return Err(format!("{text:?} does not select a request; {EXAMPLE}")),
        };
        let number = ["st", "nd", "rd", "th"].iter().find_map(|suffix| place.strip_suffix(suffix)?.parse().ok());
        let remaining = if place == "next" { Some(1) } else { number.filter(|number| *number > 0) };
        let remaining = remaining.ok_or_else(|| format!("{place:?} is neither \"next\" nor an ordinal; {EXAMPLE}"))?;
        let api = APIS.iter().map(|api| api.key).find(|api| format!("{api:?}").eq_ignore_ascii_case(name));
        if api.is_none() && name != "commit" {
            return Err(format!("unknown request {name:?}; {EXAMPLE}"));
        }
        if let Some(api) = api.filter(|api| topic.is_some() && !WITH_TOPICS.contains(api)) {
            return Err(format!("{api:?} cannot be selected by topic; only Produce, Fetch and commits can"));
        }
        Ok(Trigger { api, topic, remaining, awaits_commit })
    }
}
