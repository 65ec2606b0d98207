//! `aimed`: a fault in the words of `trial test`, most of which wait for a request of an application.

use std::fmt;
use std::str::FromStr;

use crate::words::{WordError, word};

/// A fault of the user's applications, such as `drop the response to the next Produce`. The simulator parses its words.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Aimed {
    /// As `trial test --fault` takes them, without `at`.
    pub words: String,
    /// The run may pass although the fault never meets its request or its target.
    pub optional: bool,
}

impl Aimed {
    /// A fault that must be injected for the run to pass.
    pub fn new(words: &str) -> Aimed {
        Aimed { words: words.trim().into(), optional: false }
    }
}

word!(Aimed, "a fault of `trial test`, such as \"drop the response to the next Produce\"", "[^ ]");

impl fmt::Display for Aimed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words)
    }
}

impl FromStr for Aimed {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Aimed, WordError> {
        let help = "write, for example, aimed = \"drop the response to the next Produce\"";
        if text.trim().is_empty() { Err(WordError::new("the fault is empty", help)) } else { Ok(Aimed::new(text)) }
    }
}
