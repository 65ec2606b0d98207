//! The macros that turn a table of keys into a struct, its defaults and its [`Key`](crate::keys::Key)s.

/// Defines a struct with one field per row, its `Default`, and the constant `KEYS`. A row is:
///
/// ```text
/// /// The description that users read.
/// "the.key" => field: Type = default, shape(arguments), absent "the default in words, if it is no plain value";
/// ```
/// `shape` is one of the macros below. `in [section]` names the field of `Config` that holds the struct.
macro_rules! table {
    (
        $(#[$meta:meta])*
        pub struct $name:ident in $section:tt {
            $(
                $(#[doc = $means:literal])+
                $key:literal $(=> $field:ident: $type:ty = $default:expr)?, $shape:ident $arguments:tt
                $(, absent $absent:literal)?;
            )*
        }
        $(without keys {
            $($(#[$other_meta:meta])* $other:ident: $other_type:ty = $other_default:expr;)*
        })?
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $($(#[doc = concat!("`", $key, "` in docs/configuration.md.")] pub $field: $type,)?)*
            $($($(#[$other_meta])* pub $other: $other_type,)*)?
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($($field: $default,)?)* $($($other: $other_default,)*)? }
            }
        }

        pub(crate) const KEYS: &[$crate::keys::Key] = keys! {
            in $section {
                $($(#[doc = $means])+ $key $(=> $field: $type)?, $shape $arguments $(, absent $absent)?;)*
            }
        };
    };
}

/// The keys of a struct that exists. Its rows are those of `table!`, without defaults. `in` has the path of the struct.
macro_rules! keys {
    (
        in $section:tt {
            $(
                $(#[doc = $means:literal])+
                $key:literal $(=> $field:ident: $type:ty)?, $shape:ident $arguments:tt $(, absent $absent:literal)?;
            )*
        }
    ) => {
        &[$($crate::keys::Key {
            name: $key,
            shape: $shape!($section [$($field: $type)?] $arguments),
            absent: some!($($absent)?),
            means: concat!($($means),+).trim_ascii_start(),
        }),*]
    };
}

macro_rules! some {
    () => {
        None
    };
    ($value:expr) => {
        Some($value)
    };
}

/// A whole number from `from` to `to`, with the conversions from and to its field.
macro_rules! integer {
    ([$($section:ident)*] [$field:ident: $type:ty] ($unit:ident, $from:expr, $to:expr, $get:expr, $set:expr)) => {
        $crate::keys::Shape::Integer {
            unit: $crate::keys::Unit::$unit,
            from: $from,
            to: $to,
            get: |config| {
                const GET: fn($type) -> i64 = $get;
                GET(config.$($section.)*$field)
            },
            set: |config, value| {
                const SET: fn(i64) -> $type = $set;
                config.$($section.)*$field = SET(value);
            },
        }
    };
}

macro_rules! count {
    ($section:tt [$field:ident: $type:ty] ($from:expr, $to:expr)) => {
        integer!($section [$field: $type] (Count, $from, $to, $crate::table::widen, |value| {
            $crate::table::narrow(value, <$type>::MAX)
        }))
    };
}

macro_rules! bytes {
    ($section:tt [$field:ident: $type:ty] ($from:expr, $to:expr)) => {
        integer!($section [$field: $type] (Bytes, $from, $to, $crate::table::widen, |value| {
            $crate::table::narrow(value, <$type>::MAX)
        }))
    };
}

/// A `Duration`. A negative number means "never", which is `Duration::MAX`.
macro_rules! milliseconds {
    ($section:tt $field:tt ($from:expr, $to:expr)) => {
        integer!($section $field (Milliseconds, $from, $to, |time| time.as_millis().try_into().unwrap_or(-1), |value| {
            value.try_into().map_or(Duration::MAX, Duration::from_millis)
        }))
    };
}

/// A positive `Duration` that is written in units of so many seconds.
macro_rules! seconds {
    ($section:tt $field:tt ($unit:expr)) => {
        integer!($section $field (Count, 1, INT_MAX, |time| $crate::table::widen(time.as_secs() / $unit), |value| {
            Duration::from_secs(value.unsigned_abs().saturating_mul($unit))
        }))
    };
}

/// A number of replicas as an `Option<i16>`. 0 leaves the choice to the controller.
macro_rules! replicas_or_automatic {
    ($section:tt $field:tt ()) => {
        integer!($section $field (Count, 0, SHORT_MAX, |count| count.map_or(0, i64::from), |value| {
            i16::try_from(value).ok().filter(|count| 0 < *count)
        }))
    };
}

macro_rules! boolean {
    ([$($section:ident)*] [$field:ident: $type:ty] ()) => {
        $crate::keys::Shape::Boolean {
            get: |config| config.$($section.)*$field,
            set: |config, value| config.$($section.)*$field = value,
        }
    };
}

/// One word of a list of `(word, value)`, in any letter case.
macro_rules! one_of {
    ([$($section:ident)*] [$field:ident: $type:ty] ($form:expr, $words:expr)) => {
        $crate::keys::Shape::Text {
            form: $form,
            get: |config| $crate::text::word_of(&$words, &config.$($section.)*$field),
            set: |draft, text| $crate::text::word(&$words, text).map(|value| draft.config.$($section.)*$field = value),
        }
    };
}

/// An `Option` of something that `parse` reads and `Display` writes.
macro_rules! optional {
    ([$($section:ident)*] [$field:ident: $type:ty] ($form:expr, $parse:path)) => {
        $crate::keys::Shape::Text {
            form: $form,
            get: |config| config.$($section.)*$field.as_ref().map(ToString::to_string),
            set: |draft, text| $parse(text).map(|value| draft.config.$($section.)*$field = Some(value)),
        }
    };
}

/// A `Vec` of things that `Display` writes, separated by commas. `parse` reads the whole list.
macro_rules! list {
    ([$($section:ident)*] [$field:ident: $type:ty] ($form:expr, $parse:path)) => {
        $crate::keys::Shape::Text {
            form: $form,
            get: |config| $crate::text::joined(&config.$($section.)*$field),
            set: |draft, text| $parse(text).map(|value| draft.config.$($section.)*$field = value),
        }
    };
}

/// Text with its own functions, for a key that is more than one field.
macro_rules! text {
    ($section:tt $field:tt ($form:expr, $get:expr, $set:expr)) => {
        $crate::keys::Shape::Text { form: $form, get: $get, set: $set }
    };
}

/// A count that may be set and is always `value`.
macro_rules! always {
    ($section:tt [] ($value:expr)) => {
        $crate::keys::Shape::Integer {
            unit: $crate::keys::Unit::Count,
            from: $value,
            to: INT_MAX,
            get: |_| $value,
            set: |_, _| {},
        }
    };
}

/// The largest values of Kafka's types `short`, `int` and `long`.
pub(crate) const SHORT_MAX: i64 = i16::MAX as i64;
pub(crate) const INT_MAX: i64 = i32::MAX as i64;
pub(crate) const LONG_MAX: i64 = i64::MAX;

pub(crate) fn widen(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

pub(crate) fn narrow<T: TryFrom<i64>>(value: i64, max: T) -> T {
    T::try_from(value).unwrap_or(max)
}
