//! What the codecs share on their way through a value: its limits, the place of an error, and scalars as JSON.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use crate::limits::{VALUE_BYTES_MAX, VALUE_DEPTH_MAX};

/// About what one element of a JSON array or object takes in memory, without its text.
const NODE_BYTES: usize = 64;
/// How much of a value an error shows.
const SHOWN_CHARACTERS_MAX: usize = 40;

/// Why a value does not fit its schema, and where.
pub(super) struct Misfit {
    /// The innermost field comes first.
    path: Vec<String>,
    cause: String,
}

impl Misfit {
    pub(super) fn expected(what: &str, found: &Value) -> Misfit {
        let found = match found {
            Value::Object(_) => "an object".into(),
            Value::Array(_) => "an array".into(),
            scalar => scalar.to_string().chars().take(SHOWN_CHARACTERS_MAX).collect::<String>(),
        };
        format!("expected {what}, found {found}").into()
    }

    pub(super) fn within(mut self, field: impl ToString) -> Misfit {
        self.path.push(field.to_string());
        self
    }

    pub(super) fn depth(&self) -> usize {
        self.path.len()
    }

    pub(super) fn message(mut self) -> String {
        self.path.reverse();
        if self.path.len() > 8 {
            self.path.splice(4..self.path.len() - 3, ["…".to_owned()]);
        }
        if self.path.is_empty() { self.cause } else { format!("field {}: {}", self.path.join("."), self.cause) }
    }
}

impl<Cause: Into<String>> From<Cause> for Misfit {
    fn from(cause: Cause) -> Misfit {
        Misfit { path: Vec::new(), cause: cause.into() }
    }
}

/// The memory, and so the work, that one value has taken.
#[derive(Default)]
pub(super) struct Budget {
    bytes: usize,
}

impl Budget {
    /// Accounts for one element.
    pub(super) fn visit(&mut self, depth: usize) -> Result<(), Misfit> {
        if depth > VALUE_DEPTH_MAX {
            return Err(format!("a value may be nested at most {VALUE_DEPTH_MAX} levels deep").into());
        }
        self.spend(NODE_BYTES)
    }

    pub(super) fn spend(&mut self, bytes: usize) -> Result<(), Misfit> {
        self.bytes = self.bytes.saturating_add(bytes);
        match self.bytes <= VALUE_BYTES_MAX {
            true => Ok(()),
            false => Err(format!("a value may take at most {} MiB as JSON", VALUE_BYTES_MAX >> 20).into()),
        }
    }
}

/// JSON has no numbers for NaN and the infinities, so they are strings.
pub(super) fn from_double(number: f64) -> Value {
    if number.is_finite() { number.into() } else { number.to_string().replace("inf", "Infinity").into() }
}

/// Through its shortest text, so that 0.1 stays 0.1.
pub(super) fn from_float(number: f32) -> Value {
    from_double(number.to_string().parse().unwrap_or(number.into()))
}

pub(super) fn to_double(json: &Value) -> Result<f64, Misfit> {
    let special = json.as_str().filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity"));
    json.as_f64().or_else(|| special?.parse().ok()).ok_or_else(|| Misfit::expected("a number", json))
}

pub(super) fn to_float(json: &Value) -> Result<f32, Misfit> {
    let number = to_double(json)?;
    match (number as f32).is_finite() == number.is_finite() {
        true => Ok(number as f32),
        false => Err(Misfit::expected("a 32-bit float", json)),
    }
}

pub(super) fn from_bytes(bytes: &[u8]) -> Value {
    BASE64_STANDARD.encode(bytes).into()
}

pub(super) fn to_bytes(json: &Value) -> Result<Vec<u8>, Misfit> {
    let bytes = json.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
    bytes.ok_or_else(|| Misfit::expected("bytes in base64", json))
}
