//! Kafka's names for error codes, and users' text as it is shown.

use protocol::ErrorCode;

/// Above every error code that Kafka has.
const CODE_MAX: i16 = 1_000;
const SHOWN_CHARS_MAX: usize = 80;

/// Such as `NOT_ENOUGH_REPLICAS`.
pub fn error_name(code: i16) -> String {
    match ErrorCode::try_from_code(code) {
        None => "NONE".into(),
        Some(ErrorCode::Unknown(code)) => format!("error code {code}"),
        Some(error) => format!("{error:?}").char_indices().fold(String::new(), |mut name, (at, letter)| {
            name.extend((at > 0 && letter.is_uppercase()).then_some('_'));
            name.push(letter.to_ascii_uppercase());
            name
        }),
    }
}

/// Takes a name in any case, or a number.
pub fn error_by_name(name: &str) -> Option<i16> {
    let mut codes = (-1..CODE_MAX).filter(|code| *code != 0);
    codes.find(|code| error_name(*code).eq_ignore_ascii_case(name) || code.to_string() == name)
}

/// Without characters that would control a terminal. A long text loses its middle, since ids often differ at the end.
pub(crate) fn shown(bytes: &[u8]) -> String {
    let half = SHOWN_CHARS_MAX / 2;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(char::is_control, "\u{fffd}");
    let start = text(&bytes[..bytes.len().min(4 * SHOWN_CHARS_MAX + 4)]);
    if start.chars().count() <= SHOWN_CHARS_MAX {
        return start;
    }
    let end: Vec<char> = text(&bytes[bytes.len().saturating_sub(4 * half)..]).chars().collect();
    start.chars().take(half).chain("...".chars()).chain(end[end.len().saturating_sub(half)..].iter().copied()).collect()
}
