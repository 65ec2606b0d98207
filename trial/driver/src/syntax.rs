//! The little that this crate must know about the syntax of the shell, TOML and XML.

use std::fmt::Display;

/// One word for `sh`.
pub(crate) fn shell_word(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./:@,+".contains(letter);
    if !text.is_empty() && text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// JSON's escapes are valid in TOML, which also forbids a bare DEL.
pub(crate) fn toml_string(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', r"\u007f")
}

/// Whether a TOML text sets this key before its first table. A TOML parser would double the time of the build.
pub(crate) fn has_top_level_key(text: &str, key: &str) -> bool {
    let mut rest = text.trim_start_matches('\u{feff}');
    let (mut depth, mut is_line_start) = (0_u32, true);
    while let Some(letter) = rest.chars().next() {
        if is_line_start && depth == 0 {
            let line = rest.trim_start();
            if line.starts_with('[') {
                return false;
            }
            if line.split_once('=').is_some_and(|(name, _)| name.trim().trim_matches(['"', '\'']) == key) {
                return true;
            }
        }
        is_line_start = letter == '\n';
        rest = match letter {
            '#' => &rest[rest.find('\n').unwrap_or(rest.len())..],
            '"' | '\'' => after_toml_string(rest, letter),
            _ => &rest[letter.len_utf8()..],
        };
        match letter {
            '[' | '{' => depth += 1,
            ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    false
}

fn after_toml_string(text: &str, quote: char) -> &str {
    let triple = quote.to_string().repeat(3);
    let delimiter = if text.starts_with(&triple) { &triple } else { &triple[..1] };
    let mut letters = text[delimiter.len()..].chars();
    loop {
        // A multi-line string may end with quotes of its own.
        if letters.as_str().starts_with(delimiter) {
            return letters.as_str().trim_start_matches(quote);
        }
        match letters.next() {
            Some('\\') if quote == '"' => _ = letters.next(),
            Some(_) => {}
            None => return "",
        }
    }
}

/// The text of each `<failure>` in a JUnit file of `trial test`, which escapes `<` and `>` everywhere else.
pub(crate) fn junit_failures(xml: &str) -> Vec<String> {
    let texts = xml.split("<failure").skip(1).filter_map(|rest| rest.split_once('>')?.1.split_once("</failure>"));
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&amp;", "&")];
    texts.map(|(text, _)| entities.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_counts_only_at_the_top_level() {
        for text in [
            "seed = 3",
            "\u{feff}\"seed\"=3\r\n",
            "# it's [a]\r\nsplit = [\n  [1],\n]\n  seed = 3\n[a]",
            "a = \"\"\"\n[b] \\\"\"\" \"\"\"\"\nb = '\\'\nc = \"\"\nseed = 3",
        ] {
            assert!(has_top_level_key(text, "seed"), "{text}");
        }
        for text in
            ["", "seeds = 3", "# seed = 3", "[a]\nseed = 3", "a = '''\nseed = 3\n'''", "a = {\nseed = 3\n}", "a = \""]
        {
            assert!(!has_top_level_key(text, "seed"), "{text}");
        }
    }

    #[test]
    fn a_failure_gets_its_characters_back() {
        let xml =
            "<testcase></testcase><testcase><failure message=\"a &gt; b\">a -&gt; &quot;b&quot;\n&amp;lt;</failure>";
        assert_eq!(junit_failures(xml), ["a -> \"b\"\n&lt;"]);
    }
}
