//! Errors and warnings: what is wrong, where it was written, and what to write instead.
#![cfg_attr(not(feature = "report"), allow(dead_code, reason = "only a report shows lines of the file"))]

use std::fmt;
use std::ops::Range;

use miette::{LabeledSpan, MietteDiagnostic, NamedSource, Report};

use crate::entries::Origin;

/// A longer excerpt of a file does not help, so only its line number is given.
const EXCERPT_BYTES_MAX: usize = 4 << 10;
/// A file with more errors or warnings than this is probably not a configuration.
const REPORTED_MAX: usize = 100;
/// Hiding a shorter text would garble the message around it.
const SECRET_BYTES_MIN: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// No node can run with this.
    Error,
    /// A node can run with this, but badly. The binary refuses it; a scenario may simulate it.
    Unsafe,
    Warning,
    /// A key that only tunes Kafka's internals. All of these are reported in one warning.
    NoEffect,
}

/// One error or warning.
#[derive(Clone, Debug)]
pub struct Problem {
    pub severity: Severity,
    /// The key as it was written; none if the problem is not with a key that was set.
    pub key: Option<String>,
    /// The problem is the key itself, not its value.
    pub is_about_key: bool,
    pub message: String,
    /// What to do about it.
    pub help: String,
    pub(crate) origin: Option<Origin>,
}

impl Problem {
    pub(crate) fn error(message: impl Into<String>, help: impl Into<String>) -> Problem {
        let (message, help) = (message.into(), help.into());
        Problem { severity: Severity::Error, key: None, is_about_key: false, message, help, origin: None }
    }

    /// Points at these bytes of the file.
    pub(crate) fn at(self, span: Range<usize>) -> Problem {
        Problem { origin: Some(Origin::File { key: span.clone(), value: span }), ..self }
    }

    /// Removes from the message what config providers have put into this key.
    pub(crate) fn hide(&mut self, provided: &[(String, String)]) {
        let values = provided.iter().filter(|(key, _)| self.key.as_ref() == Some(key)).map(|(_, value)| value.trim());
        for value in values.filter(|value| SECRET_BYTES_MIN <= value.len()) {
            self.message = self.message.replace(value, "***").replace(&value.escape_debug().to_string(), "***");
        }
    }

    pub(crate) fn stops_a_node(&self) -> bool {
        matches!(self.severity, Severity::Error | Severity::Unsafe)
    }

    fn span(&self) -> Option<Range<usize>> {
        let Some(Origin::File { key, value }) = &self.origin else { return None };
        Some(if self.is_about_key { key.clone() } else { value.clone() })
    }

    /// The message after its place: a file and line, a variable or a flag.
    fn placed(&self, file: &File) -> String {
        match &self.origin {
            Some(Origin::File { key, .. }) => format!("{}:{}: {}", file.name, file.line(key.start), self.message),
            Some(Origin::Variable(name)) => format!("{name}: {}", self.message),
            Some(Origin::Flag(flag)) => format!("{flag}: {}", self.message),
            Some(Origin::Caller) | None => self.message.clone(),
        }
    }

    fn diagnostic(&self, file: &File) -> Report {
        let Some(span) =
            self.span().filter(|span| !file.may_have_secrets && file.excerpt_len(span) <= EXCERPT_BYTES_MAX)
        else {
            return Report::new(MietteDiagnostic::new(self.placed(file)).with_help(&self.help));
        };
        let label = match (&self.key, self.is_about_key) {
            (None, _) => "here",
            (Some(_), true) => "this key",
            (Some(_), false) => "this value",
        };
        let diagnostic = MietteDiagnostic::new(&self.message).with_help(&self.help);
        Report::new(diagnostic.with_label(LabeledSpan::at(span, label)))
            .with_source_code(NamedSource::new(&file.name, file.text.clone()))
    }
}

/// The configuration file as errors show it.
#[derive(Clone, Debug, Default)]
pub(crate) struct File {
    pub(crate) name: String,
    text: String,
    /// No line of such a file is shown: after a slip a secret can be in any of them, or in a comment.
    pub(crate) may_have_secrets: bool,
}

impl File {
    pub(crate) fn new(name: &str, text: &str) -> File {
        let lowercase = text.to_ascii_lowercase();
        let has_security = ["ssl.", "sasl.", "loginmodule", "private key"].iter().any(|word| lowercase.contains(word));
        let has_url_secret =
            |line: &str| (line.contains("://") || line.contains("remote.log")) && line.contains(['@', '?']);
        let may_have_secrets = has_security || model::Secret::is_key(text) || text.lines().any(has_url_secret);
        File { name: name.into(), text: text.into(), may_have_secrets }
    }

    fn line(&self, position: usize) -> usize {
        1 + self.text.bytes().take(position).filter(|byte| *byte == b'\n').count()
    }

    /// The size of the lines of `span` and of one more line on each side.
    fn excerpt_len(&self, span: &Range<usize>) -> usize {
        let (Some(before), Some(after)) = (self.text.get(..span.start), self.text.get(span.end..)) else {
            return usize::MAX;
        };
        span.len() + before.rsplit('\n').take(2).chain(after.split('\n').take(2)).map(str::len).sum::<usize>()
    }
}

/// One line for each warning, and one for all keys that have no effect.
pub(crate) fn warnings(problems: &[Problem], file: &File) -> Vec<String> {
    let with = |severity| problems.iter().filter(move |problem| problem.severity == severity);
    let line = |problem: &Problem| format!("{}; {}", problem.placed(file), problem.help);
    let mut lines: Vec<String> = with(Severity::Warning).take(REPORTED_MAX).map(line).collect();
    if let more @ 1.. = with(Severity::Warning).count() - lines.len() {
        lines.push(format!("{more} more warnings are not shown"));
    }
    let names = with(Severity::NoEffect).filter_map(|problem| match &problem.origin {
        Some(Origin::Variable(name)) => Some(name.as_str()),
        _ => problem.key.as_deref(),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    if !names.is_empty() {
        lines.push(format!("these keys have no effect and can be removed: {names}"));
    }
    lines
}

/// All errors of one configuration.
#[derive(Debug)]
pub struct ConfigError {
    problems: Vec<Problem>,
    file: File,
}

impl ConfigError {
    pub(crate) fn new(mut problems: Vec<Problem>, file: File) -> ConfigError {
        problems.retain(Problem::stops_a_node);
        problems.sort_by_key(|problem| problem.span().map_or(usize::MAX, |span| span.start));
        ConfigError { problems, file }
    }

    /// The file `name` could not be read.
    pub fn unreadable(name: &str, why: &str) -> ConfigError {
        let message = format!("cannot read the configuration {name}: {why}");
        let problem = Problem::error(message, "give the path of a configuration file that this user can read");
        ConfigError::new(vec![problem], File::default())
    }

    /// Each error with its place, the marked line if it is in the file, and its remedy.
    #[cfg(feature = "report")]
    pub fn report(&self, colour: bool) -> String {
        use miette::{GraphicalReportHandler, GraphicalTheme};

        let theme = if colour { GraphicalTheme::unicode() } else { GraphicalTheme::unicode_nocolor() };
        let handler = GraphicalReportHandler::new_themed(theme).with_links(false);
        let mut report = String::new();
        for problem in self.problems.iter().take(REPORTED_MAX) {
            if handler.render_report(&mut report, problem.diagnostic(&self.file).as_ref()).is_err() {
                report.push_str(&problem.placed(&self.file));
            }
        }
        report
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.problems.len() {
            1 => f.write_str("the configuration has an error"),
            count @ ..=REPORTED_MAX => write!(f, "the configuration has {count} errors"),
            count => write!(f, "the configuration has {count} errors; these are the first {REPORTED_MAX}"),
        }
    }
}

impl std::error::Error for ConfigError {}
