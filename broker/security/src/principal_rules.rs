//! `ssl.principal.mapping.rules`: from the subject of a client's certificate to its user name (KIP-371).

use regex_lite::Regex;

/// The rules in their order. The first that matches the whole subject decides.
#[derive(Clone, Debug)]
pub struct PrincipalRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// The subject itself.
    Default,
    Replace {
        whole: Regex,
        pattern: Regex,
        replacement: Vec<Part>,
        case: fn(&str) -> String,
    },
}

#[derive(Clone, Debug)]
enum Part {
    Letter(char),
    Group(usize),
}

/// Java's `.` does not match these, and ours does.
const LINE_ENDS: [char; 4] = ['\r', '\u{85}', '\u{2028}', '\u{2029}'];

impl PrincipalRules {
    /// Parses `RULE:pattern/replacement/[LU]` and `DEFAULT`, separated by commas.
    ///
    /// # Errors
    /// What is wrong, to follow the name of the key.
    pub fn parse(text: &str) -> Result<PrincipalRules, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            let (rule, after) = match rest.strip_prefix("DEFAULT") {
                Some(after) => (Rule::Default, after),
                None => replacing(rest)?,
            };
            rules.push(rule);
            rest = after.trim_start().trim_start_matches(',').trim_start();
        }
        Ok(PrincipalRules(rules))
    }

    /// The user name for a subject in the form of RFC 2253; none if no rule matches.
    pub fn user(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.into()),
            Rule::Replace { whole, pattern, replacement, case } => (whole.is_match(subject)
                && !subject.contains(LINE_ENDS))
            .then(|| case(&replace_all(subject, pattern, replacement))),
        })
    }
}

fn replacing(text: &str) -> Result<(Rule, &str), String> {
    let malformed = || format!("has a malformed rule at {text:?}");
    let (pattern, rest) = text.strip_prefix("RULE:").and_then(until_slash).ok_or_else(malformed)?;
    let (replacement, rest) = until_slash(rest).ok_or_else(malformed)?;
    let (case, rest): (fn(&str) -> String, _) = match rest.split_at_checked(1) {
        Some(("L", rest)) => (str::to_lowercase, rest),
        Some(("U", rest)) => (str::to_uppercase, rest),
        _ => (str::to_owned, rest),
    };
    let unsupported = |error| format!("has the pattern {pattern:?}, which is not supported: {error}");
    let whole = Regex::new(&format!("^(?:{pattern})$")).map_err(unsupported)?;
    let pattern = Regex::new(pattern).map_err(unsupported)?;
    Ok((Rule::Replace { replacement: parts(replacement, &pattern)?, whole, pattern, case }, rest))
}

/// Splits at the first slash that no backslash escapes.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut letters = text.char_indices();
    loop {
        match letters.next()? {
            (at, '/') => return Some((&text[..at], &text[at + 1..])),
            (_, '\\') => drop(letters.next()),
            _ => {}
        }
    }
}

/// As in Java: `$1` takes as many digits as still name a group, `${name}` is a named group, and a backslash escapes the
/// next character. Kafka takes the number of a group that does not exist literally.
fn parts(replacement: &str, pattern: &Regex) -> Result<Vec<Part>, String> {
    let (mut letters, mut parts) = (replacement.chars().peekable(), Vec::new());
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => parts.extend(letters.next().map(Part::Letter)),
            '$' if letters.next_if_eq(&'{').is_some() => {
                let name: String = letters.by_ref().take_while(|next| *next != '}').collect();
                let group = pattern.capture_names().position(|known| known == Some(&name));
                parts.push(Part::Group(
                    group.ok_or_else(|| format!("has ${{{name}}}, but its pattern has no such group"))?,
                ));
            }
            '$' => {
                let mut group = None;
                while let Some(digit) = letters.peek().and_then(|next| next.to_digit(10))
                    && let longer = 10 * group.unwrap_or(0) + digit as usize
                    && longer < pattern.captures_len()
                {
                    group = Some(longer);
                    letters.next();
                }
                let is_literal = 1 < pattern.captures_len() && letters.peek().is_some_and(char::is_ascii_digit);
                let part = group.map(Part::Group).or(is_literal.then_some(Part::Letter('$')));
                parts.push(part.ok_or_else(|| format!("has a $ in {replacement:?} that names no group"))?);
            }
            _ => parts.push(Part::Letter(letter)),
        }
    }
    Ok(parts)
}

/// Java's `replaceAll`, which Kafka calls. Unlike ours it finds an empty match right after another, so `.*` without
/// anchors is replaced twice.
fn replace_all(subject: &str, pattern: &Regex, replacement: &[Part]) -> String {
    let (mut text, mut copied, mut next) = (String::new(), 0, Some(0));
    while let Some(groups) = next.and_then(|start| pattern.captures_at(subject, start))
        && let Some(found) = groups.get(0)
    {
        text.push_str(&subject[copied..found.start()]);
        for part in replacement {
            match *part {
                Part::Letter(letter) => text.push(letter),
                Part::Group(group) => text.extend(groups.get(group).map(|group| group.as_str())),
            }
        }
        copied = found.end();
        let skipped = if found.is_empty() { subject[copied..].chars().next().map(char::len_utf8) } else { Some(0) };
        next = skipped.map(|bytes| copied + bytes);
    }
    text + &subject[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_decides() {
        let text = r"RULE:^CN=([^,]+),OU=Services$/$1/L, RULE:CN=(.*),OU=a\/(.*)/$1_$2@$30/U ,DEFAULT";
        let rules = PrincipalRules::parse(text).unwrap();
        assert_eq!(rules.user("CN=Billing,OU=Services").unwrap(), "billing");
        assert_eq!(rules.user("CN=kim,OU=a/b").unwrap(), "KIM_B@$30");
        assert_eq!(rules.user("O=x,CN=kim,OU=a/b").unwrap(), "O=x,CN=kim,OU=a/b");
        assert_eq!(PrincipalRules::parse("RULE:CN=a/b/").unwrap().user("CN=ab"), None);
    }

    #[test]
    fn replacements_work_as_in_java() {
        let user = |rule| PrincipalRules::parse(rule).unwrap().user("CN=kim,OU=a").unwrap();
        assert_eq!(user("RULE:^CN=(?<n>[^,]+),OU=(?<unit>.*)$/${n}@${unit}/"), "kim@a");
        assert_eq!([user("RULE:^.*$/admin/"), user("RULE:.*/admin/")], ["admin", "adminadmin"]);
        assert_eq!(user("RULE:CN=(.*?),.*?/$1/"), "kimOU=a");
    }

    #[test]
    fn a_malformed_rule_is_refused() {
        for text in
            ["RULE:a/b", "RULE:(/b/", "rule", "DEFAULTS", "RULE:a/b/X", "RULE:(a)/${n}/", "RULE:a/$1/", "RULE:a)|(b/c/"]
        {
            assert!(PrincipalRules::parse(text).is_err(), "{text}");
        }
    }
}
