//! Text to scenario: TOML, then the types, then sense; every mistake with its place.

use std::ops::Range;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use crate::error::{Mistake, ScenarioError};
use crate::nested::{self, Nested};
use crate::scenario::{Format, Scenario};
use crate::spec::{Additions, Spec};
use crate::words::{WordError, nearest};
use crate::{check, quoted};

/// A scenario is written by hand: a larger file is something else.
const TEXT_BYTES_MAX: usize = 1 << 20;

impl Scenario {
    /// Reads a scenario. `file_name` is for messages.
    ///
    /// # Errors
    /// The first mistake: of TOML, of a key or a value, or of sense (a fault on a partition that no topic has, …).
    /// A key that only [`Spec`] can hold is an error too.
    pub fn parse(file_name: &str, text: &str) -> Result<Scenario, ScenarioError> {
        Ok(Spec::parse_by(read_base, &[], check::first_mistake, file_name, text)?.base)
    }

    /// The same of a cluster whose clients are real ones: the scenario needs neither topics nor clients of its own.
    ///
    /// # Errors
    /// As [`Scenario::parse`].
    pub fn parse_ground(file_name: &str, text: &str) -> Result<Scenario, ScenarioError> {
        Ok(Spec::parse_by(read_base, &[], check::first_mistake_of_ground, file_name, text)?.base)
    }
}

impl Spec {
    /// Reads any scenario file. `file_name` is for messages.
    ///
    /// # Errors
    /// The first mistake, with its place in the text.
    pub fn parse(file_name: &str, text: &str) -> Result<Spec, ScenarioError> {
        Spec::parse_by(read_spec, Additions::KEYS, check::first_mistake, file_name, text)
    }

    /// The same for a cluster with external clients, which needs no topics or clients of its own.
    ///
    /// # Errors
    /// As [`Spec::parse`].
    pub fn parse_ground(file_name: &str, text: &str) -> Result<Spec, ScenarioError> {
        Spec::parse_by(read_spec, Additions::KEYS, check::first_mistake_of_ground, file_name, text)
    }

    /// `added_keys` are the top-level keys that `read` accepts besides those of `Scenario`.
    fn parse_by(
        read: Reader,
        added_keys: &[&str],
        first_mistake: impl Fn(&Spec) -> Option<check::Found>,
        file_name: &str,
        text: &str,
    ) -> Result<Spec, ScenarioError> {
        let mut tree = parse_tree(file_name, text)?;
        // Before anything else: of another format even the keys may be others.
        if let Some(format) = tree.get_ref().get("format")
            && let Some(version) = format.get_ref().as_integer().map(|version| version.as_str())
            && version != Format::VERSION.to_string()
        {
            let WordError { message, help } = Format::unknown(version);
            return Err(ScenarioError::new(file_name, text, format.span(), Mistake::new(message, help)));
        }
        let mut result = read(tree.clone());
        while result.as_ref().is_err_and(|error| quoted::unquote(tree.get_mut(), error, text)) {
            result = read(tree.clone());
        }
        let mut scenario = result.map_err(|error| {
            let span = error.span().unwrap_or(0..0);
            let span = item_at_fault(read, &tree, &span, error.message()).unwrap_or(span);
            let mut message = error.message().to_owned();
            // Only the list of top-level keys has this one.
            if message.starts_with("unknown field") && message.contains(" `teaches`,") {
                let missing = added_keys.iter().map(|key| format!(", `{key}`"));
                message.extend(missing.filter(|key| !error.message().contains(key)));
            }
            if message.starts_with("unknown field") {
                let nests = if added_keys.is_empty() { nested::OF_BASE } else { nested::ALL };
                message
                    .extend(nested::keys_beside(tree.get_ref(), nests, &span).iter().map(|key| format!(", `{key}`")));
                if let Some(mistake) = crate::properties::misplaced(&message) {
                    return ScenarioError::new(file_name, text, span, mistake);
                }
            }
            refusal(file_name, text, span, &message)
        })?;
        let file = tree.get_ref();
        crate::like::read(&mut scenario, file);
        let resolved =
            crate::settings::inherit(&mut scenario, file).and_then(|()| crate::properties::read(&mut scenario, file));
        crate::like::elect_wiped_replicas(&mut scenario);
        match resolved.err().or_else(|| first_mistake(&scenario)) {
            None => Ok(scenario),
            Some((path, mistake)) => Err(ScenarioError::new(file_name, text, locate(tree.get_ref(), &path), mistake)),
        }
    }
}

pub(crate) fn parse_tree<'text>(file_name: &str, text: &'text str) -> Result<Spanned<DeTable<'text>>, ScenarioError> {
    if text.len() > TEXT_BYTES_MAX {
        let message = format!("the file has {} bytes; a scenario has at most {TEXT_BYTES_MAX}", text.len());
        let mistake = Mistake::new(message, "check that this is a scenario file");
        return Err(ScenarioError::new(file_name, "", 0..0, mistake));
    }
    let malformed = |error: toml::de::Error| refusal(file_name, text, error.span().unwrap_or(0..0), error.message());
    let mut tree = DeTable::parse(text).map_err(malformed)?;
    tree.get_mut().iter_mut().for_each(|(_, value)| write_whole(value, text));
    Ok(tree)
}

/// The error for a message of the TOML parser or of serde.
pub(crate) fn refusal(file_name: &str, text: &str, span: Range<usize>, message: &str) -> ScenarioError {
    let mistake = brackets(text, &span, message).unwrap_or_else(|| translate(message));
    ScenarioError::new(file_name, text, span, mistake)
}

type Reader = fn(Spanned<DeTable<'_>>) -> Result<Spec, toml::de::Error>;

fn read_base(mut tree: Spanned<DeTable<'_>>) -> Result<Spec, toml::de::Error> {
    let nested = Nested::take(tree.get_mut(), nested::OF_BASE)?;
    let mut scenario = Spec::from(Scenario::deserialize(toml::de::Deserializer::from(tree))?);
    scenario.nested = nested;
    Ok(scenario)
}

pub(crate) fn read_spec(mut tree: Spanned<DeTable<'_>>) -> Result<Spec, toml::de::Error> {
    let (span, nested) = (tree.span(), Nested::take(tree.get_mut(), nested::ALL)?);
    let (additions, base): (DeTable, DeTable) =
        tree.into_inner().into_iter().partition(|(key, _)| Additions::KEYS.contains(&&**key.get_ref()));
    let reader = |table| toml::de::Deserializer::from(Spanned::new(span.clone(), table));
    let mut scenario = Spec::new(Scenario::deserialize(reader(base))?, Additions::deserialize(reader(additions))?);
    scenario.nested = nested;
    Ok(scenario)
}

/// `2.0` is a whole number, where people expect one.
fn write_whole<'text>(value: &mut Spanned<DeValue<'text>>, text: &'text str) {
    let span = value.span();
    match value.get_mut() {
        DeValue::Array(items) => items.iter_mut().for_each(|item| write_whole(item, text)),
        DeValue::Table(table) => table.iter_mut().for_each(|(_, value)| write_whole(value, text)),
        number @ DeValue::Float(_) => {
            let written = text.get(span).and_then(|written| written.split_once('.'));
            let whole = written.filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0'));
            if let Some(whole) = whole.and_then(|(whole, _)| DeValue::parse(whole).ok()) {
                *number = whole.into_inner();
            }
        }
        _ => {}
    }
}

/// Which of several tables an error is about that points at all of them: the first that has it alone.
fn item_at_fault(
    read: Reader,
    tree: &Spanned<DeTable<'_>>,
    span: &Range<usize>,
    message: &str,
) -> Option<Range<usize>> {
    let is_meant = |value: &Spanned<DeValue<'_>>| value.span() == *span && value.get_ref().is_array();
    let (key, value) = tree.get_ref().iter().find(|(_, value)| is_meant(value))?;
    let items = value.get_ref().as_array()?;
    let mut alone = DeTable::new();
    for (key, value) in tree.get_ref().iter().filter(|(_, value)| !value.get_ref().is_array()) {
        alone.insert(key.clone(), value.clone());
    }
    items.iter().map(Spanned::span).zip(items).find_map(|(place, item)| {
        let only = DeValue::Array(DeArray::from_iter([item.clone()]));
        alone.insert(key.clone(), Spanned::new(span.clone(), only));
        let error = read(Spanned::new(0..0, alone.clone())).err()?;
        (error.message() == message).then_some(place)
    })
}

/// One pair of brackets where two belong, or the other way round.
fn brackets(text: &str, span: &Range<usize>, message: &str) -> Option<Mistake> {
    let header = text.get(span.clone())?;
    let name = header.trim_matches(['[', ']']);
    match message.strip_prefix("invalid type: ")?.split_once(", expected ")? {
        ("map", "a sequence") if header.starts_with('[') => {
            Some(Mistake::new(format!("`{name}` is an array of tables"), format!("write [[{name}]]")))
        }
        ("sequence" | "map", _) if header.starts_with("[[") => {
            Some(Mistake::new(format!("`{name}` is a single table"), format!("write [{name}]")))
        }
        _ => None,
    }
}

/// One step into a file: a key or a place in a list.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Key(String),
    Item(usize),
    /// The key itself rather than what it stands for; the last step of a path.
    Name(String),
}

impl From<&str> for Step {
    fn from(key: &str) -> Step {
        Step::Key(key.into())
    }
}

impl From<usize> for Step {
    fn from(item: usize) -> Step {
        Step::Item(item)
    }
}

/// Whether the file has this key in a table of a list.
pub(crate) fn is_stated(file: &DeTable<'_>, list: &str, place: usize, key: &str) -> bool {
    file.get(list).and_then(|tables| tables.get_ref().get(place)?.get_ref().get(key)).is_some()
}

/// Where a path leads, or as far along it as the file goes.
pub(crate) fn locate(root: &DeTable<'_>, path: &[Step]) -> Range<usize> {
    let mut span = 0..0;
    let mut steps = path.iter();
    let mut here = match steps.next() {
        Some(Step::Key(key)) => root.get(key.as_str()),
        _ => None,
    };
    while let Some(value) = here {
        span = value.span();
        here = match (steps.next(), value.get_ref()) {
            (Some(Step::Key(key)), DeValue::Table(table)) => table.get(key.as_str()),
            (Some(Step::Item(item)), DeValue::Array(array)) => array.get(*item),
            (Some(Step::Name(key)), DeValue::Table(table)) => {
                span = table.get_key_value(key.as_str()).map_or(span, |(key, _)| key.span());
                None
            }
            _ => None,
        };
    }
    span
}

/// The parser's words in ours.
pub(crate) fn translate(message: &str) -> Mistake {
    if let Some(WordError { message, help }) = WordError::unpack(message) {
        return Mistake::new(message, help);
    }
    // In serde's messages what is quoted comes in this order: the wrong word, then the right ones.
    let mut quoted = message.split('`').skip(1).step_by(2);
    let word = quoted.next().unwrap_or("").to_string();
    if message.starts_with("unknown field") {
        return unknown(format!("unknown key `{word}`"), &word, "keys", quoted);
    }
    if message.starts_with("unknown variant") {
        return unknown(format!("unknown value \"{word}\""), &word, "values", quoted);
    }
    if message.starts_with("missing field") {
        let mistake = Mistake::new(format!("`{word}` is missing"), format!("add {word} = …"));
        return Mistake { label: "in this table".into(), ..mistake };
    }
    if let Some((found, expected)) =
        message.strip_prefix("invalid type: ").and_then(|rest| rest.split_once(", expected "))
    {
        let expected = match expected {
            "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" => "a whole number",
            "a sequence" => "a list, such as [1, 2]",
            other if other.starts_with("struct ") => "a table, such as { key = \"value\" }",
            other => other,
        };
        return Mistake::new(format!("unexpected {found}"), format!("write {expected}"));
    }
    if message == "duplicate key" {
        return Mistake::new("duplicate key", "remove one of the two");
    }
    Mistake::new(message.replace('\n', "; "), "check the TOML syntax here: key = value, with strings in quotes")
}

fn unknown<'a>(message: String, word: &str, what: &str, known: impl Iterator<Item = &'a str>) -> Mistake {
    let known: Vec<&str> = known.collect();
    let list = format!("valid {what}: {}", known.join(", "));
    let help = match nearest(word, known) {
        Some(meant) => format!("did you mean `{meant}`? ({list})"),
        None => list,
    };
    Mistake::new(message, help)
}
