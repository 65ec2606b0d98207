//! The syntax of `--schema`, and loading the files that it names.

use std::fmt;
use std::panic::resume_unwind;
use std::str::FromStr;

use audit::{Framing, Part};
use miette::{IntoDiagnostic, bail, miette};
use schemas::Schema;
use schemas::limits::STACK_BYTES_MAX;

use super::Options;
use super::options::Mistake;
use crate::serve::Plan;

const EXAMPLE: &str = "write 'orders: order.avsc', 'orders key: key.avsc' or 'orders: order.proto shop.Order', \
                       optionally followed by 'in the registry' or 'as single objects'";
const FRAMINGS: [(&str, Framing); 2] =
    [(" in the registry", Framing::Registry), (" as single objects", Framing::SingleObject)];

/// `orders: order.avsc`, `orders key: key.avsc` or `orders: order.proto shop.Order in the registry`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSchema {
    topic: String,
    part: Part,
    file: String,
    message: Option<String>,
    framing: Framing,
}

impl Options {
    pub(super) fn check_schemas(&self) -> Result<(), Mistake> {
        for (index, TopicSchema { topic, part, .. }) in self.schemas.iter().enumerate() {
            let (message, help) = if self.schemas[..index].iter().any(|one| one.topic == *topic && one.part == *part) {
                (format!("the {} of {topic} has two schemas", part.name()), "leave out one of them")
            } else if self.edges().iter().any(|edge| edge.name == *topic && edge.has_records()) {
                (format!("{topic} is no topic, and only a topic can have a schema"), "leave out its schema")
            } else {
                continue;
            };
            return Err(Mistake { key: "schema", message, help: help.into() });
        }
        if self.registry.is_some_and(|address| address.port() != 0)
            && 1 < self.jobs
            && (1 < self.seeds || self.explores)
        {
            let message = "only one seed at a time can have the registry's fixed port".into();
            return Err(Mistake { key: "registry", message, help: "leave out --jobs".into() });
        }
        Ok(())
    }

    /// Adds the schemas to a plan that has the contents of its feeds, and refuses a record that does not fit.
    pub(super) fn load_schemas(&self, plan: &mut Plan) -> miette::Result<()> {
        let load = || {
            self.schemas.iter().try_for_each(|schema| schema.load(self, plan))?;
            let feeds = self.feeds.iter().filter(|feed| self.schemas.iter().any(|one| one.topic == feed.topic()));
            feeds.into_iter().try_for_each(|feed| feed.check_encoding(plan))
        };
        with_stack_for_schemas(load).into_diagnostic()?
    }
}

/// The caller's stack may be too small to parse a deep schema.
pub(super) fn with_stack_for_schemas<T: Send>(work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES_MAX).spawn_scoped(scope, work)?;
        Ok(thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

impl TopicSchema {
    fn load(&self, options: &Options, plan: &mut Plan) -> miette::Result<()> {
        let path = options.directory.as_ref().map_or((&self.file).into(), |directory| directory.join(&self.file));
        let schema = Schema::load(&path, self.message.as_deref()).map_err(|error| miette!("{error}"))?;
        if let Err(error) = plan.schemas.declare(&self.topic, self.part, &schema, self.framing) {
            bail!("{}: {error}", path.display());
        }
        Ok(())
    }
}

impl FromStr for TopicSchema {
    type Err = String;

    fn from_str(text: &str) -> Result<TopicSchema, String> {
        let (target, rest) = text.trim().split_once(':').ok_or(format!("expected a topic and a file; {EXAMPLE}"))?;
        let (topic, part) = match target.split_whitespace().collect::<Vec<_>>()[..] {
            [topic] | [topic, "value"] => (topic, Part::Value),
            [topic, "key"] => (topic, Part::Key),
            _ => return Err(format!("{target:?} is not a topic; {EXAMPLE}")),
        };
        let framed = FRAMINGS.into_iter().find_map(|(words, framing)| Some((rest.strip_suffix(words)?, framing)));
        let (rest, framing) = framed.unwrap_or((rest, Framing::None));
        // The name of a file may have spaces.
        let (file, message) = match rest.trim().rsplit_once(' ') {
            Some((file, message)) if file.trim_end().ends_with(".proto") => (file.trim_end(), Some(message.into())),
            _ => (rest.trim(), None),
        };
        if ![".avsc", ".proto", ".json"].iter().any(|extension| file.ends_with(extension)) {
            return Err(format!("{file:?} is not an .avsc, .proto or .json file; {EXAMPLE}"));
        }
        let topic = audit::topic_name(topic).map_err(|error| format!("{error}; {EXAMPLE}"))?;
        Ok(TopicSchema { topic, part, file: file.into(), message, framing })
    }
}

impl fmt::Display for TopicSchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}: {}", self.topic, if self.part == Part::Key { " key" } else { "" }, self.file)?;
        self.message.iter().try_for_each(|message| write!(f, " {message}"))?;
        FRAMINGS.iter().filter(|(_, framing)| *framing == self.framing).try_for_each(|(words, _)| f.write_str(words))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declaration_is_written_as_it_was_read() {
        for text in ["a key: my key.avsc as single objects", "a: b.proto shop.Order in the registry", "a: b.json"] {
            assert_eq!(text.parse::<TopicSchema>().unwrap().to_string(), text);
        }
        for text in ["b.avsc", "a header: b.avsc", "a: b.avsc in registry", "a: b.avsc Order", "a:"] {
            assert!(text.parse::<TopicSchema>().unwrap_err().ends_with(EXAMPLE), "{text}");
        }
    }
}
