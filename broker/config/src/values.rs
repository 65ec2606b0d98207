//! The value of one key: from an entry into a configuration, and back as TOML.

use crate::Config;
use crate::entries::{Entry, Value};
use crate::keys::{Draft, Key, Kind, Shape, Unit};
use crate::problem::{Problem, Severity};
use crate::table::INT_MAX;

/// How values of a key are written.
pub(crate) enum Form {
    /// Both bounds are inclusive.
    Integer {
        unit: Unit,
        from: i64,
        to: i64,
    },
    Ratio,
    Boolean,
    /// What the text looks like.
    Text(String),
}

impl Form {
    pub(crate) fn of(key: &Key) -> Form {
        match key.shape {
            Shape::Integer { unit, from, to, .. } => Form::Integer { unit, from, to },
            Shape::Boolean { .. } => Form::Boolean,
            Shape::Text { form, .. } => Form::Text(form.into()),
            Shape::Topics(setting) => Form::of_kind(setting.kind),
        }
    }

    pub(crate) fn of_kind(kind: Kind) -> Form {
        let quoted = |words: &[&str]| words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>();
        match kind {
            Kind::Integer { unit, from, to } => Form::Integer { unit, from, to },
            Kind::Ratio => Form::Ratio,
            Kind::Boolean => Form::Boolean,
            Kind::OneOf(words) => Form::Text(quoted(words).join(" or ")),
            Kind::SomeOf(words) => {
                Form::Text(format!("{}, or several separated by commas", quoted(words).join(" or ")))
            }
            Kind::Replicas => Form::Text("`*`, or a list of `partition:broker` separated by commas".into()),
            Kind::Text(syntax) => Form::Text(syntax.description().into()),
        }
    }

    fn takes(&self) -> &'static str {
        match self {
            Form::Integer { unit: Unit::Count, .. } => "a whole number",
            Form::Integer { unit: Unit::Bytes, .. } => "a whole number of bytes",
            Form::Integer { unit: Unit::Milliseconds, .. } => "a whole number of milliseconds",
            Form::Ratio => "a number from 0 to 1",
            Form::Boolean => "true or false",
            Form::Text(_) => "a string in double quotes",
        }
    }

    /// How to write `value` in the right type.
    fn instead(&self, value: &Value) -> String {
        match (self, value) {
            (Form::Integer { unit, .. }, Value::Text(text) | Value::Untyped(text)) => match plain_number(text, *unit) {
                Some(number) => format!("write {number}, without quotes or units"),
                None => "write digits only, without quotes or units".into(),
            },
            (Form::Integer { .. }, _) => "write digits only".into(),
            (Form::Ratio, _) => "write something like 0.5, without quotes".into(),
            (Form::Boolean, Value::Untyped(_)) => "write true or false".into(),
            (Form::Boolean, _) => "write true or false, without quotes".into(),
            // It may be a password.
            (Form::Text(_), Value::Integer(_)) => "put the number in double quotes".into(),
            (Form::Text(form), _) => format!("write {form}, in double quotes"),
        }
    }
}

/// Sets `key` in `draft` to the value of `entry`.
///
/// # Errors
/// If the key does not take the value. After an [`Unsafe`](Severity::Unsafe) one, the value is set nevertheless.
pub(crate) fn read(key: &Key, draft: &mut Draft, entry: &Entry) -> Result<(), Box<Problem>> {
    let problem =
        |severity, why: &str, help: String| Box::new(entry.problem(severity, format!("{} {why}", key.name), help));
    let form = Form::of(key);
    let value = match &entry.value {
        // Kafka's way to leave a key unset.
        Value::Untyped(text) if text.trim().is_empty() && key.absent.is_some() => return Ok(()),
        Value::Untyped(text) => {
            typed(&form, text.trim()).map_err(|(why, help)| problem(Severity::Error, why, help.into()))?
        }
        value => value.clone(),
    };
    let text = match (&form, &value) {
        (Form::Integer { .. }, Value::Integer(_))
        | (Form::Ratio, Value::Fraction(_) | Value::Integer(_))
        | (Form::Boolean, Value::Boolean(_)) => value.text(),
        (Form::Text(_), Value::Text(text)) => text.as_str(),
        (form, value) => {
            let why = format!("takes {}, not {}", form.takes(), value.kind());
            return Err(problem(Severity::Error, &why, form.instead(value)));
        }
    };
    if let Form::Integer { from, to, .. } = form
        && !value.integer().is_some_and(|number| (from..=to).contains(&number))
    {
        let severity = match (key.shape, value.integer()) {
            // This bound is only that of Kafka's type `int`, which responses and other nodes may rely on.
            (Shape::Integer { set, to: INT_MAX, .. }, Some(number)) if to < number => {
                set(&mut draft.config, number);
                Severity::Unsafe
            }
            _ => Severity::Error,
        };
        let help = format!("write a number from {from} to {to}");
        return Err(problem(severity, &format!("is {text}, which is out of range"), help));
    }
    let refused = |why: String| match &form {
        Form::Text(form) => problem(Severity::Error, &why, format!("write {form}")),
        other => problem(Severity::Error, &why, format!("write {}", other.takes())),
    };
    match key.shape {
        // The range check has parsed it.
        Shape::Integer { set, .. } => set(&mut draft.config, value.integer().unwrap_or_default()),
        Shape::Boolean { set, .. } => set(&mut draft.config, value == Value::Boolean(true)),
        Shape::Text { set, .. } => set(draft, text).map_err(refused)?,
        Shape::Topics(setting) => {
            let set = draft.config.topic_defaults.set(key.name, &in_table_case(setting.kind, text));
            set.map_err(|_| refused(format!("cannot be \"{text}\"")))?;
        }
    }
    Ok(())
}

/// Gives untyped text the type of its key. Text that does not have that type stays untyped.
///
/// # Errors
/// What is wrong and its remedy, for text that Kafka would take literally although its author hardly meant that.
fn typed(form: &Form, text: &str) -> Result<Value, (&'static str, &'static str)> {
    if text.is_empty() {
        return Err(("is empty", "give it a value, or remove the key"));
    }
    if text.starts_with(['"', '\'', '“', '‘']) {
        return Err(("has quotes around its value", "remove the quotes: only TOML files have them"));
    }
    if text.contains(" #") || text.contains("\t#") {
        return Err(("has a comment after its value", "put the comment on a line of its own"));
    }
    if text.contains("${") {
        return Err(("has a ${...} placeholder, which is not expanded", "write the value itself"));
    }
    if text.contains(char::is_control) && !text.contains(',') {
        return Err((
            "has a control character in its value",
            "a backslash starts an escape: write \\\\ for a backslash",
        ));
    }
    let value = match form {
        Form::Integer { .. } => text.parse::<i128>().ok().map(|number| Value::Integer(number.to_string())),
        Form::Ratio => text.parse::<f64>().ok().map(|ratio| Value::Fraction(ratio.to_string())),
        Form::Boolean => text.to_ascii_lowercase().parse().ok().map(Value::Boolean),
        // A list may end with a comma.
        Form::Text(_) => Some(Value::Text(text.strip_suffix(',').unwrap_or(text).into())),
    };
    Ok(value.unwrap_or_else(|| Value::Untyped(text.into())))
}

/// The words of a topic setting as its table spells them.
fn in_table_case(kind: Kind, text: &str) -> String {
    let (Kind::OneOf(words) | Kind::SomeOf(words)) = kind else { return text.into() };
    let spelled = |item| words.iter().copied().find(|word| word.eq_ignore_ascii_case(item)).unwrap_or(item);
    text.split(',').map(str::trim).map(spelled).collect::<Vec<_>>().join(",")
}

/// Its value in `config` as TOML writes it; none if it has none.
pub(crate) fn write(key: &Key, config: &Config) -> Option<String> {
    let value = key.value(config)?;
    Some(match Form::of(key) {
        Form::Integer { .. } | Form::Ratio | Form::Boolean => value,
        Form::Text(_) => toml::Value::String(value).to_string(),
    })
}

/// Converts `2s` or `1 MiB` to the unit of a key.
fn plain_number(text: &str, unit: Unit) -> Option<i64> {
    let digits =
        text.trim().find(|letter: char| !letter.is_ascii_digit() && letter != '_').unwrap_or(text.trim().len());
    let (number, word) = text.trim().split_at(digits);
    let number: i64 = number.replace('_', "").parse().ok()?;
    let factor = match (unit, word.trim()) {
        (_, "") => 1,
        (Unit::Milliseconds, "ms") => 1,
        (Unit::Milliseconds, "s") => 1_000,
        (Unit::Milliseconds, "m" | "min") => 60_000,
        (Unit::Milliseconds, "h") => 3_600_000,
        (Unit::Bytes, "B") => 1,
        (Unit::Bytes, "kB" | "KB") => 1_000,
        (Unit::Bytes, "MB") => 1_000_000,
        (Unit::Bytes, "GB") => 1_000_000_000,
        (Unit::Bytes, "KiB") => 1 << 10,
        (Unit::Bytes, "MiB") => 1 << 20,
        (Unit::Bytes, "GiB") => 1 << 30,
        (_, _) => return None,
    };
    number.checked_mul(factor)
}
