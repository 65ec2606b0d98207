//! JAAS entries, as in `sasl.jaas.config` and in a JAAS file:
//!
//! ```text
//! KafkaServer {                                            only in a file
//!     org.example.LoginModule required name="value";
//! };
//! ```
//! An error never quotes the text, which contains passwords.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use model::Secret;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// One login module with its options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Module {
    pub class: String,
    pub options: BTreeMap<String, Secret>,
}

/// The modules of a JAAS file, by section.
pub type Sections = BTreeMap<String, Vec<Module>>;

impl Module {
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(|value| value.expose().as_str())
    }
}

#[derive(PartialEq)]
enum Token {
    /// A word, or a string in quotes.
    Text(String),
    Sign(char),
}

type Tokens = Peekable<std::vec::IntoIter<Token>>;

/// Parses the value of `sasl.jaas.config`.
///
/// # Errors
/// What is wrong, to follow the name of the key.
pub fn entry(text: &str) -> Result<Module, String> {
    let mut tokens = tokens(text)?;
    let module = module(&mut tokens)?;
    if tokens.next().is_some() { Err("has text after the semicolon of its login module".into()) } else { Ok(module) }
}

/// Parses a JAAS file.
///
/// # Errors
/// What is wrong, to follow the name of the file.
pub fn file(text: &str) -> Result<Sections, String> {
    let (mut tokens, mut sections) = (tokens(text)?, Sections::new());
    while let Some(first) = tokens.next() {
        let (Token::Text(name), Some(Token::Sign('{'))) = (first, tokens.next()) else {
            return Err("has a section that does not begin with its name and {".into());
        };
        if sections.contains_key(&name) {
            return Err(format!("has two sections named {name}"));
        }
        let modules = sections.entry(name).or_default();
        while tokens.next_if_eq(&Token::Sign('}')).is_none() {
            modules.push(module(&mut tokens)?);
        }
        tokens.next_if_eq(&Token::Sign(';'));
    }
    Ok(sections)
}

fn module(tokens: &mut Tokens) -> Result<Module, String> {
    let class = match (tokens.next(), tokens.next()) {
        (Some(Token::Text(class)), Some(Token::Text(flag)))
            if FLAGS.iter().any(|one| one.eq_ignore_ascii_case(&flag)) =>
        {
            class
        }
        _ => return Err("does not begin with a login module and a flag such as `required`".into()),
    };
    let mut options = BTreeMap::new();
    loop {
        let name = match tokens.next() {
            Some(Token::Sign(';')) => return Ok(Module { class, options }),
            Some(Token::Text(name)) => Some(name),
            Some(Token::Sign(_)) => None,
            None => return Err("does not end with a semicolon".into()),
        };
        let (Some(name), Some(Token::Sign('=')), Some(Token::Text(value))) = (name, tokens.next(), tokens.next())
        else {
            return Err(format!("has an option that is not name=\"value\" (number {})", options.len() + 1));
        };
        options.insert(name, Secret::new(value));
    }
}

fn tokens(text: &str) -> Result<Tokens, String> {
    let (mut letters, mut tokens) = (text.chars().peekable(), Vec::new());
    let is_word = |letter: &char| !letter.is_whitespace() && !"=;{}\"'".contains(*letter);
    while let Some(letter) = letters.next() {
        match letter {
            '=' | ';' | '{' | '}' => tokens.push(Token::Sign(letter)),
            '"' | '\'' => tokens.push(Token::Text(quoted(&mut letters, letter)?)),
            '/' if letters.next_if_eq(&'/').is_some() => while letters.next().is_some_and(|next| next != '\n') {},
            '/' if letters.next_if_eq(&'*').is_some() => {
                while letters.next().is_some_and(|next| next != '*' || letters.next_if_eq(&'/').is_none()) {}
            }
            _ if letter.is_whitespace() => {}
            _ => {
                let rest =
                    std::iter::from_fn(|| if starts_comment(&letters) { None } else { letters.next_if(is_word) });
                tokens.push(Token::Text(std::iter::once(letter).chain(rest).collect()));
            }
        }
    }
    Ok(tokens.into_iter().peekable())
}

fn starts_comment(letters: &Peekable<Chars<'_>>) -> bool {
    let mut ahead = letters.clone();
    ahead.next() == Some('/') && matches!(ahead.next(), Some('/' | '*'))
}

/// With the escapes of Java's `StreamTokenizer`.
fn quoted(letters: &mut Peekable<Chars<'_>>, quote: char) -> Result<String, String> {
    let mut text = String::new();
    while let Some(letter) = letters.next() {
        match letter {
            _ if letter == quote => return Ok(text),
            '\\' => text.extend(letters.next().map(|escaped| match escaped {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'a' => '\x07',
                'b' => '\x08',
                'f' => '\x0c',
                'v' => '\x0b',
                first @ '0'..='7' => {
                    let rest = std::iter::from_fn(|| letters.next_if(|next| next.is_digit(8)));
                    let digits = std::iter::once(first).chain(rest.take(if first < '4' { 2 } else { 1 }));
                    char::from(digits.fold(0, |code, digit| 8 * code + (digit as u8 - b'0')))
                }
                other => other,
            })),
            _ => text.push(letter),
        }
    }
    Err("has a quote that is not closed".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_value_keeps_every_character() {
        let module = entry(r#"a.B required user_odd-one="a b;c=d#\"//" debug=true other='x';"#).unwrap();
        let values = ["user_odd-one", "debug", "other"].map(|name| module.option(name));
        assert_eq!(values, [Some("a b;c=d#\"//"), Some("true"), Some("x")]);
    }

    #[test]
    fn escapes_and_comments_are_those_of_java() {
        let module = entry(r#"a.B required a="\101\477\b" b=word/* c="gone" */;"#).unwrap();
        assert_eq!(["a", "b", "c"].map(|name| module.option(name)), [Some("A'7\x08"), Some("word"), None]);
    }

    #[test]
    fn a_file_has_sections_and_comments() {
        let text =
            "/* a * comment */ KafkaServer {\n a.B required // why\n name=\"v\";\n c.D optional;\n};\nClient { };";
        let sections = file(text).unwrap();
        assert_eq!(sections["KafkaServer"].iter().map(|module| &module.class).collect::<Vec<_>>(), ["a.B", "c.D"]);
        assert_eq!(sections["KafkaServer"][0].option("name"), Some("v"));
        assert_eq!(sections["Client"], []);
    }

    #[test]
    fn an_error_does_not_quote_the_entry() {
        for text in ["a.B required password=hunter2", "a.B required hunter2;", "hunter2", "a.B required p=\"hunter2;"] {
            assert!(!entry(text).unwrap_err().contains("hunter2"), "{text}");
        }
    }
}
