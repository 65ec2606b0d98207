//! Kafka's names for error codes, and users' text as it is shown.

use protocol::ErrorCode;

/// Above every error code that Kafka has.
const CODE_MAX: i16 = 1_000;
const SHOWN_CHARS_MAX: usize = 60;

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

/// Shortened, and without characters that would control a terminal.
pub(crate) fn shown(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * SHOWN_CHARS_MAX + 1)]);
    let mut shown: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    if shown.len() < text.len() {
        shown.push_str("...");
    }
    shown.replace(char::is_control, "\u{fffd}")
}

/// Such as "1 record" or "2 records".
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
