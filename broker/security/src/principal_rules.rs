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
        pattern: Regex,
        replacement: String,
        case: fn(&str) -> String,
    },
}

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
            Rule::Replace { pattern, replacement, case } => {
                pattern.captures(subject).map(|groups| case(&expand(replacement, &groups)))
            }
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
    let pattern = Regex::new(&format!("^(?:{pattern})$"))
        .map_err(|error| format!("has the pattern {pattern:?}, which is not supported: {error}"))?;
    Ok((Rule::Replace { pattern, replacement: replacement.into(), case }, rest))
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

/// As Java does: `$1` takes as many digits as still name a group, and a backslash escapes the next character.
fn expand(replacement: &str, groups: &regex_lite::Captures<'_>) -> String {
    let (mut letters, mut text) = (replacement.chars().peekable(), String::new());
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => text.extend(letters.next()),
            '$' => {
                let mut group = None;
                while let Some(digit) = letters.peek().and_then(|next| next.to_digit(10))
                    && let longer = 10 * group.unwrap_or(0) + digit as usize
                    && longer < groups.len()
                {
                    group = Some(longer);
                    letters.next();
                }
                text.push_str(group.map_or("$", |group| groups.get(group).map_or("", |found| found.as_str())));
            }
            _ => text.push(letter),
        }
    }
    text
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
    fn a_malformed_rule_is_refused() {
        for text in ["RULE:a/b", "RULE:(/b/", "rule", "DEFAULTS", "RULE:a/b/X"] {
            assert!(PrincipalRules::parse(text).is_err(), "{text}");
        }
    }
}
