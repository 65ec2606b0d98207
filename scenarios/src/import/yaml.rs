//! Parses YAML and JSON into a tree with line numbers, within limits.

use std::fmt;

use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;

use super::{ImportError, Line};

/// The resources of a cluster with 10,000 topics fit.
pub(super) const BYTES_MAX: usize = 16 << 20;
const DOCUMENTS_MAX: usize = 20_000;
const DEPTH_MAX: usize = 64;
const ALIASES_MAX: usize = 1_000;
/// Those that aliases repeat count too.
const NODES_MAX: usize = 1_000_000;

#[derive(Default)]
pub(super) struct Node {
    pub(super) line: usize,
    value: Value,
}

#[derive(Default)]
enum Value {
    #[default]
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

pub(super) fn parse(file: &str, text: &str) -> Result<Vec<Node>, ImportError> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_documents: DOCUMENTS_MAX,
            max_depth: DEPTH_MAX,
            max_aliases: ALIASES_MAX,
            max_nodes: NODES_MAX,
            max_total_scalar_bytes: BYTES_MAX,
            enforce_alias_anchor_ratio: false,
        },
        duplicate_keys: serde_saphyr::options::DuplicateKeyPolicy::LastWins,
        strict_booleans: true,
        with_snippet: false,
    };
    // The library's message may quote a secret.
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        let help = format!(
            "check the indentation and the quotes; render a template first. The limits are {DEPTH_MAX} levels, \
             {ALIASES_MAX} aliases, {NODES_MAX} values and {DOCUMENTS_MAX} documents"
        );
        let line = error.location().map_or(1, |location| location.line() as usize);
        Line(file, line).error("this is not valid YAML, or it exceeds a limit", help)
    })
}

impl Node {
    /// Follows keys that are separated by dots. A missing one gives an empty node.
    pub(super) fn at(&self, path: &str) -> &Node {
        static MISSING: Node = Node { line: 1, value: Value::Null };
        let step =
            |node, key: &str| Node::entries(node).find(|(own, _)| *own == key).map_or(&MISSING, |(_, next)| next);
        path.split('.').fold(self, step)
    }

    pub(super) fn exists(&self) -> bool {
        !matches!(self.value, Value::Null)
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    pub(super) fn number(&self) -> Option<u32> {
        self.text()?.parse().ok()
    }

    pub(super) fn items(&self) -> &[Node] {
        if let Value::List(items) = &self.value { items } else { &[] }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, &Node)> {
        let entries = if let Value::Map(entries) = &self.value { &entries[..] } else { &[] };
        entries.iter().map(|(key, node)| (key.as_str(), node))
    }

    /// Each value with its line and the keys that lead to it, as Spring Boot does it. A list has commas.
    pub(super) fn flattened(&self) -> Vec<(String, usize, String)> {
        let leaf = |(key, node): (&str, &Node)| match &node.value {
            Value::Null => Vec::new(),
            Value::Text(text) => vec![(key.into(), node.line, text.clone())],
            Value::List(items) => {
                vec![(key.into(), node.line, items.iter().filter_map(Node::text).collect::<Vec<_>>().join(","))]
            }
            Value::Map(_) => {
                let below = node.flattened().into_iter().filter(|(rest, ..)| key.len() + rest.len() < KEY_BYTES_MAX);
                below.map(|(rest, line, text)| (format!("{key}.{rest}"), line, text)).collect()
            }
        };
        self.entries().flat_map(leaf).collect()
    }
}

/// No setting has a longer name, and every value below a key repeats it.
const KEY_BYTES_MAX: usize = 200;

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Node, D::Error> {
        let Spanned { value, defined, .. } = Spanned::<Value>::deserialize(deserializer)?;
        Ok(Node { line: defined.line() as usize, value })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(Value::Null)
    }
}

macro_rules! as_text {
    ($($visit:ident: $kind:ty),+) => {$(
        fn $visit<E: de::Error>(self, value: $kind) -> Result<Value, E> {
            Ok(Value::Text(value.to_string()))
        }
    )+};
}

impl<'de> Visitor<'de> for Value {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    as_text!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_i128: i128, visit_u128: u128);
    as_text!(visit_f64: f64, visit_str: &str);

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bytes<E: de::Error>(self, _: &[u8]) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Value::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut all = Vec::new();
        while let Some((key, node)) = entries.next_entry::<Value, Node>()? {
            all.extend(if let Value::Text(key) = key { Some((key, node)) } else { None });
        }
        Ok(Value::Map(all))
    }
}
