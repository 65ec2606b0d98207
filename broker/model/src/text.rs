//! Wording that messages share.

use std::fmt::Display;

/// Such as "1 record" or "2 records".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = match () {
        () if count == "1" => "",
        () if noun.ends_with("tch") => "es",
        () => "s",
    };
    format!("{count} {noun}{ending}")
}
