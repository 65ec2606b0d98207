//! Parsers for the values of text keys. An error completes a sentence that begins with the key's name.

use std::fmt::Display;

use model::{BrokerId, ClusterId, Endpoint};

use crate::keys::{Draft, Roles};
use crate::{Config, ReplicaSelector, Voter};

const CLUSTER_ID_BYTES_MAX: usize = 64;

const SELECTORS: [(&str, ReplicaSelector); 2] = [
    ("org.apache.kafka.common.replica.LeaderSelector", ReplicaSelector::Leader),
    ("org.apache.kafka.common.replica.RackAwareReplicaSelector", ReplicaSelector::RackAware),
];

/// The value that `text` names, in any letter case.
pub(crate) fn word<T: Copy>(words: &[(&str, T)], text: &str) -> Result<T, String> {
    let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(text.trim()));
    found.map(|(_, value)| *value).ok_or_else(|| format!("cannot be \"{text}\""))
}

pub(crate) fn word_of<T: PartialEq>(words: &[(&str, T)], value: &T) -> Option<String> {
    words.iter().find(|(_, known)| known == value).map(|(word, _)| (*word).to_owned())
}

/// The items with commas between them; none if there are no items.
pub(crate) fn joined(items: &[impl Display]) -> Option<String> {
    (!items.is_empty()).then(|| items.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
}

pub(crate) fn not_empty(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("is empty".into()),
        text => Ok(text.into()),
    }
}

pub(crate) fn cluster_id(text: &str) -> Result<ClusterId, String> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if text.is_empty() || CLUSTER_ID_BYTES_MAX < text.len() || !text.chars().all(is_allowed) {
        return Err(format!("cannot be \"{text}\""));
    }
    Ok(ClusterId(text.into()))
}

pub(crate) fn get_roles(config: &Config) -> Option<String> {
    let roles = [("broker", config.is_broker), ("controller", config.is_controller() || config.may_join_quorum)];
    Some(roles.iter().filter(|(_, has)| *has).map(|(role, _)| *role).collect::<Vec<_>>().join(","))
}

pub(crate) fn set_roles(draft: &mut Draft, text: &str) -> Result<(), String> {
    let mut roles = Roles { broker: false, controller: false };
    for role in text.split(',').map(str::trim) {
        match role.to_ascii_lowercase().as_str() {
            "broker" => roles.broker = true,
            "controller" => roles.controller = true,
            _ => return Err(format!("has \"{role}\", which is not a role")),
        }
    }
    draft.roles = Some(roles);
    Ok(())
}

pub(crate) fn endpoint(text: &str) -> Result<Endpoint, String> {
    if text.contains(',') {
        return Err("takes one address, not several".into());
    }
    let address = match text.split_once("://") {
        Some((protocol, address)) if protocol.eq_ignore_ascii_case("PLAINTEXT") => address,
        Some((protocol, _)) => return Err(format!("asks for {protocol}; only PLAINTEXT is supported")),
        None => text,
    };
    address.parse().map_err(|why| format!("is invalid: {why}"))
}

pub(crate) fn endpoints(text: &str) -> Result<Vec<Endpoint>, String> {
    text.split(',').map(str::trim).map(endpoint).collect()
}

/// One directory, without a trailing slash.
pub(crate) fn directory(text: &str) -> Result<String, String> {
    let path = not_empty(text)?;
    Ok(if path == "/" { path } else { path.trim_end_matches('/').into() })
}

pub(crate) fn directories(text: &str) -> Result<Vec<String>, String> {
    let directories = text.split(',').map(directory).collect::<Result<Vec<_>, _>>()?;
    if let Some(twice) = directories.iter().find(|one| 1 < directories.iter().filter(|other| other == one).count()) {
        return Err(format!("names {twice} twice"));
    }
    let is_inside =
        |inner: &String, outer: &String| inner.strip_prefix(outer.as_str()).is_some_and(|rest| rest.starts_with('/'));
    for inner in &directories {
        if let Some(outer) = directories.iter().find(|outer| is_inside(inner, outer)) {
            return Err(format!("names {inner}, which is inside {outer}: give each disk a directory of its own"));
        }
    }
    Ok(directories)
}

pub(crate) fn set_voters(draft: &mut Draft, text: &str) -> Result<(), String> {
    let mut voters: Vec<Voter> = Vec::new();
    for part in text.split(',').map(str::trim) {
        let (id, address) = part.split_once('@').ok_or_else(|| format!("has \"{part}\", which has no node id"))?;
        let id = id.parse().ok().filter(|id| 0 <= *id).map(BrokerId);
        let id = id.ok_or_else(|| format!("has \"{part}\", whose node id is not a number of 0 or more"))?;
        let endpoint = endpoint(address)?;
        if voters.iter().any(|voter| voter.id == id) {
            return Err(format!("names node {id} twice"));
        }
        if voters.iter().any(|voter| voter.endpoint == endpoint) {
            return Err(format!("names {endpoint} twice"));
        }
        voters.push(Voter { id, endpoint });
    }
    draft.config.voters = voters;
    draft.has_voters = true;
    Ok(())
}

/// None for the leader selector, since Kafka's default is no class at all.
pub(crate) fn get_replica_selector(config: &Config) -> Option<String> {
    word_of(&SELECTORS, &config.replica_selector).filter(|_| config.replica_selector != ReplicaSelector::Leader)
}

pub(crate) fn set_replica_selector(draft: &mut Draft, text: &str) -> Result<(), String> {
    word(&SELECTORS, text).map(|selector| draft.config.replica_selector = selector)
}
