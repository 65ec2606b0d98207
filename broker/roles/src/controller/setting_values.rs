//! The values that settings take, and their canonical form.
//!
//! Values are parsed as in Kafka: surrounding white space is ignored, and booleans can be in any letter case. The
//! metadata stores the canonical form, so a broker of any release can read it.

use std::net::IpAddr;

use super::{Refusal, throttled};

/// Which values a setting takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// A whole number, both ends allowed.
    Integer {
        unit: Unit,
        from: i64,
        to: i64,
    },
    /// A number from 0 to 1.
    Ratio,
    Boolean,
    OneOf(&'static [&'static str]),
    /// A comma-separated list of these words, which may be empty.
    SomeOf(&'static [&'static str]),
    /// Replicas: `*` for all of them, or a comma-separated list of `partition:broker`, which may be empty.
    Replicas,
    Text(Syntax),
}

/// What a number counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Count,
    Bytes,
    Milliseconds,
}

/// The syntax of a text value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    List,
    AddressLimits,
    OffsetReset,
}

pub(super) const INT_MAX: i64 = i32::MAX as i64;

pub(super) const fn bytes(from: i64, to: i64) -> Kind {
    Kind::Integer { unit: Unit::Bytes, from, to }
}

pub(super) const fn milliseconds(from: i64, to: i64) -> Kind {
    Kind::Integer { unit: Unit::Milliseconds, from, to }
}

pub(super) const fn count(from: i64, to: i64) -> Kind {
    Kind::Integer { unit: Unit::Count, from, to }
}

impl Kind {
    /// True if items can be appended to and subtracted from a value.
    pub fn is_list(&self) -> bool {
        matches!(self, Kind::SomeOf(_) | Kind::Replicas | Kind::Text(Syntax::List))
    }

    /// # Errors
    /// `InvalidConfig`, with what `name` takes.
    pub fn check(&self, name: &str, value: &str) -> Result<(), Refusal> {
        self.parse(name, value).map(drop)
    }

    /// The canonical form of `value`.
    ///
    /// # Errors
    /// `InvalidConfig`, with what `name` takes.
    pub fn parse(&self, name: &str, value: &str) -> Result<String, Refusal> {
        let canonical = self.canonical(value.trim()).filter(|canonical| canonical.len() <= i16::MAX as usize);
        canonical.ok_or_else(|| {
            Refusal::InvalidConfig(format!("invalid value \"{value}\" for \"{name}\": expected {}", self.expected()))
        })
    }

    fn canonical(&self, value: &str) -> Option<String> {
        let joined = |items: Vec<&str>| items.join(",");
        match *self {
            Kind::Integer { from, to, .. } => {
                value.parse::<i64>().ok().filter(|number| (from..=to).contains(number)).map(|number| number.to_string())
            }
            Kind::Ratio => value.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio)).map(java_double),
            Kind::Boolean => value.to_ascii_lowercase().parse::<bool>().ok().map(|value| value.to_string()),
            // A boolean of which only one value is supported.
            Kind::OneOf(&[only @ ("true" | "false")]) => value.eq_ignore_ascii_case(only).then(|| only.into()),
            Kind::OneOf(words) => words.contains(&value).then(|| value.into()),
            Kind::SomeOf(words) => {
                let mut distinct = Vec::new();
                for item in value.split(',').map(str::trim).filter(|_| !value.is_empty()) {
                    if !words.contains(&item) {
                        return None;
                    }
                    if !distinct.contains(&item) {
                        distinct.push(item);
                    }
                }
                Some(joined(distinct))
            }
            Kind::Replicas => throttled::is_list(value).then(|| joined(items(value).collect())),
            Kind::Text(Syntax::List) => Some(joined(items(value).collect())),
            Kind::Text(Syntax::AddressLimits) => {
                items(value).all(|item| address_limit(item).is_some()).then(|| value.into())
            }
            Kind::Text(Syntax::OffsetReset) => crate::share::OffsetReset::parse(value).map(|_| value.into()),
        }
    }

    fn expected(&self) -> String {
        match self {
            Kind::Integer { from: i64::MIN, .. } => "a whole number".into(),
            Kind::Integer { from, to: i64::MAX, .. } => format!("a whole number of at least {from}"),
            Kind::Integer { from, to, .. } => format!("a whole number from {from} to {to}"),
            Kind::Ratio => "a number from 0 to 1".into(),
            Kind::Boolean => "true or false".into(),
            Kind::OneOf(words) => format!("one of {}", words.join(", ")),
            Kind::SomeOf(words) => format!("a comma-separated list of {}", words.join(", ")),
            Kind::Replicas => "* for all replicas, or a comma-separated list of partition:broker".into(),
            Kind::Text(syntax) => syntax.description().into(),
        }
    }
}

impl Syntax {
    pub fn description(self) -> &'static str {
        match self {
            Syntax::List => "a comma-separated list",
            Syntax::AddressLimits => "a comma-separated list of `IP address:count`",
            Syntax::OffsetReset => "`earliest`, `latest` or `by_duration:` with an ISO 8601 duration",
        }
    }
}

/// A ratio as Java prints it, since tools compare the text.
fn java_double(ratio: f64) -> String {
    if ratio == 0.0 || 0.001 <= ratio {
        return format!("{ratio:?}");
    }
    let scientific = format!("{ratio:E}");
    if scientific.contains('.') { scientific } else { scientific.replace('E', ".0E") }
}

/// The items of a list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// The entries of a value with [`Syntax::AddressLimits`].
pub fn address_limits(list: &str) -> impl Iterator<Item = (IpAddr, usize)> {
    items(list).filter_map(address_limit)
}

fn address_limit(item: &str) -> Option<(IpAddr, usize)> {
    let (address, limit) = item.rsplit_once(':')?;
    Some((address.trim().trim_matches(['[', ']']).parse().ok()?, limit.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_canonical_form_that_kafka_describes() {
        let policy = Kind::SomeOf(&["delete", "compact"]);
        for (kind, value, canonical) in [
            (Kind::Boolean, " False", Some("false")),
            (Kind::Boolean, "no", None),
            (count(0, 9), "+05 ", Some("5")),
            (count(0, 9), "5.0", None),
            (Kind::Ratio, "1", Some("1.0")),
            (Kind::Ratio, ".25", Some("0.25")),
            (Kind::Ratio, "0.0001", Some("1.0E-4")),
            (Kind::OneOf(&["gzip"]), " gzip ", Some("gzip")),
            (Kind::OneOf(&["gzip"]), "GZIP", None),
            (policy, "compact, delete,compact", Some("compact,delete")),
            (policy, " ", Some("")),
            (policy, "compact,", None),
            (Kind::Replicas, "0:1, 0:2", Some("0:1,0:2")),
            (Kind::Text(Syntax::AddressLimits), "10.0.0.1:5,[::1]:0", Some("10.0.0.1:5,[::1]:0")),
            (Kind::Text(Syntax::AddressLimits), "example.org:5", None),
        ] {
            assert_eq!(kind.parse("name", value).ok().as_deref(), canonical, "{value:?}");
        }
    }
}
