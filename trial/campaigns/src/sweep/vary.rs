//! The argument of `--vary`: a key of `--set`, and its values.

use std::str::FromStr;

use scenarios::{Setting, WordError};

/// `KEY=A,B`. A comma inside quotes, brackets or braces belongs to its value.
#[derive(Clone, Debug)]
pub struct Vary {
    pub(super) key: String,
    pub(super) values: Vec<(String, Setting)>,
}

impl FromStr for Vary {
    type Err = String;

    fn from_str(text: &str) -> Result<Vary, String> {
        const FORM: &str = "write a key and its values, such as cluster.brokers=3,5";
        let (key, list) = text.split_once('=').ok_or(FORM)?;
        let (mut depth, mut quote) = (0_i32, None);
        let is_separator = |letter: char| {
            match (quote, letter) {
                (Some(open), _) => quote = Some(open).filter(|open| *open != letter),
                (None, '"' | '\'') => quote = Some(letter),
                (None, '[' | '{') => depth += 1,
                (None, ']' | '}') => depth -= 1,
                (None, _) => return letter == ',' && depth == 0,
            }
            false
        };
        let values = list.split(is_separator).map(str::trim).map(|value| match format!("{key}={value}").parse() {
            Ok(_) if value.is_empty() => Err(format!("a value is empty; {FORM}, or \"\" for an empty text")),
            Ok(setting) => Ok((value.to_owned(), setting)),
            Err(WordError { message, help }) => Err(format!("{message}; {help}")),
        });
        let values = values.collect::<Result<_, _>>()?;
        if key.trim() == "seed" {
            return Err("use --seeds, and --seed for the first one".into());
        }
        Ok(Vary { key: key.trim().into(), values })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commas_between_values_separate_them() {
        let vary: Vary = r#"cluster.racks=["a", "]"], 'x,y',{ a = 1, b = 2 },rack a"#.parse().unwrap();
        let values: Vec<&str> = vary.values.iter().map(|(value, _)| value.as_str()).collect();
        assert_eq!(values, [r#"["a", "]"]"#, "'x,y'", "{ a = 1, b = 2 }", "rack a"]);
        assert!("cluster.brokers=3,".parse::<Vary>().is_err());
    }
}
