//! The syntax of `--feed`, and loading the records that it names.

use std::fmt;
use std::io::Read;
use std::str::FromStr;
use std::sync::atomic::AtomicBool;

use miette::{IntoDiagnostic, WrapErr, bail, miette};
use scenarios::Scenario;

use super::Options;
use super::shell::{Environment, Shell};
use crate::serve::{Feed, FeedContents, Plan, Source, TRIED, now};
use runner::files;

/// A feed is kept in memory, and in each recording.
const FEED_BYTES_MAX: u64 = 256 << 20;
/// The defaults of producers and brokers allow a little more, for the batch's header.
const RECORD_BYTES_MAX: usize = 1_000_000;
const EXAMPLE: &str = "after the rate, write 'with aborts', and one of 'from FILE', 'like TEMPLATE' and 'run COMMAND'";

/// `orders: 20/s`, optionally followed by `with aborts`, and by `from FILE`, `like TEMPLATE` or `run COMMAND`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedSpec {
    pub(super) base: Feed,
    pub(super) has_aborts: bool,
    origin: Option<(Origin, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    File,
    Template,
    Command,
}

const ORIGINS: [(&str, Origin); 3] = [("from", Origin::File), ("like", Origin::Template), ("run", Origin::Command)];

impl FeedSpec {
    pub(super) fn topic(&self) -> &str {
        &self.base.topic
    }

    /// Reads its file or runs its command, once for all seeds.
    pub(super) fn load(&self, options: &Options, is_interrupted: &AtomicBool) -> miette::Result<FeedContents> {
        let source = match &self.origin {
            None => Source::Numbered,
            Some((Origin::Template, template)) => Source::Template(template.clone()),
            Some((Origin::File, name)) => {
                let path = options.directory.as_ref().map_or(name.into(), |directory| directory.join(name));
                let mut bytes = Vec::new();
                let read =
                    std::fs::File::open(&path).and_then(|file| file.take(FEED_BYTES_MAX + 1).read_to_end(&mut bytes));
                read.into_diagnostic().wrap_err_with(|| format!("cannot read {}", path.display()))?;
                self.lines(bytes)?
            }
            Some((Origin::Command, line)) => {
                let environment = Environment::new(options.directory.clone(), Vec::new()).with(&options.env);
                let (bytes, status) = Shell::output(line, &environment, FEED_BYTES_MAX + 1, is_interrupted)?;
                let source = self.lines(bytes)?;
                if !status.success() {
                    bail!("{} ended with {status}", self.name());
                }
                source
            }
        };
        let records = source.check().map_err(|error| miette!("{}: {error}", self.name()))?;
        let is_compared = !options.comparisons.is_empty();
        let count = match source {
            Source::Lines(_) if records.is_empty() => {
                bail!(help = "write one JSON value on each line", "{} has no records", self.name())
            }
            Source::Lines(_) => Some(records.len() as u64),
            _ if is_compared => Some(options.lasts.div_duration_f64(self.base.rate.interval()).ceil() as u64),
            _ => None,
        };
        Ok(FeedContents { source, count, has_aborts: self.has_aborts, first_timestamp: is_compared.then(|| now().0) })
    }

    /// Refuses the records that the cluster would refuse.
    pub(super) fn check_records(&self, contents: &FeedContents, scenario: &Scenario) -> miette::Result<()> {
        let (topic, name) = (self.topic(), self.name());
        let partitions = scenario.topic(topic).map_or(0, |topic| topic.partitions);
        let is_source = scenario.topic(topic).is_none();
        for (number, record) in (1..).zip(contents.source.check().unwrap_or_default()) {
            if is_source && (record.partition.is_some() || record.timestamp.is_some()) {
                let help = "leave out `partition` and `timestamp`";
                bail!(help = help, "{name}: record {number} has a field that the source {topic} cannot take");
            }
            if let Some(index) = record.partition.filter(|index| partitions <= index.unsigned_abs()) {
                let help = "leave out `partition`, or give the topic more partitions in a --scenario";
                bail!(help = help, "{name}: record {number} is for partition {index}, but {topic} has {partitions}");
            }
            let headers = record.headers.iter().flat_map(|header| header.value.iter().chain([&header.key]));
            let bytes: usize = record.key.iter().chain(&record.value).chain(headers).map(|part| part.len()).sum();
            if RECORD_BYTES_MAX < bytes {
                bail!(
                    help = "make it smaller",
                    "{name}: record {number} has {bytes} bytes; the limit is {RECORD_BYTES_MAX}"
                );
            }
        }
        Ok(())
    }

    /// Refuses the records that do not fit the schemas of their topic.
    pub(super) fn check_encoding(&self, plan: &Plan) -> miette::Result<()> {
        let (topic, contents) = (self.topic(), &plan.feed_contents[self.topic()]);
        let (name, help) = match contents.source {
            Source::Numbered => (format!("the feed of {topic}"), "give it records of the schema with 'like' or 'from'"),
            _ => (self.name(), "correct the record; to feed one that does not fit, give it in base64"),
        };
        let count = if matches!(contents.source, Source::Lines(_)) { u64::MAX } else { TRIED };
        for (number, record) in (1..=count).zip(contents.records(topic)) {
            let encoded = plan.schemas.encode(topic, record);
            let encoded = encoded.map_err(|cause| miette!(help = help, "{name}: record {number}: {cause}"))?;
            if RECORD_BYTES_MAX < encoded.key.iter().chain(&encoded.value).map(|part| part.len()).sum() {
                bail!(
                    help = "make it smaller",
                    "{name}: record {number} is encoded in more than {RECORD_BYTES_MAX} bytes"
                );
            }
        }
        Ok(())
    }

    fn lines(&self, bytes: Vec<u8>) -> miette::Result<Source> {
        if FEED_BYTES_MAX < bytes.len() as u64 {
            bail!(
                help = "use fewer records, or a template",
                "{} has more than {} MiB",
                self.name(),
                FEED_BYTES_MAX >> 20
            );
        }
        let line = 1 + bytes.utf8_chunks().next().map_or(0, |valid| valid.valid().matches('\n').count());
        let help = "save it as UTF-8, and give binary data as value_base64";
        files::as_text(bytes)
            .map(Source::Lines)
            .ok_or_else(|| miette!(help = help, "{}: line {line} is not UTF-8", self.name()))
    }

    /// How errors name it.
    fn name(&self) -> String {
        match &self.origin {
            Some((Origin::File, name)) => name.clone(),
            Some((Origin::Command, _)) => format!("the feed command of {}", self.topic()),
            Some((Origin::Template, _)) | None => format!("the template of {}", self.topic()),
        }
    }
}

impl FromStr for FeedSpec {
    type Err = String;

    fn from_str(text: &str) -> Result<FeedSpec, String> {
        let colon = text.find(':').unwrap_or(0);
        let words = [" with ", " from ", " like ", " run "].into_iter().filter_map(|word| text[colon..].find(word));
        let (base, rest) = text.split_at(words.min().map_or(text.len(), |at| colon + at));
        let base: Feed = base.parse().map_err(|error| format!("{error}; {EXAMPLE}"))?;
        audit::topic_name(&base.topic)?;
        let after = rest.trim().strip_prefix("with aborts");
        let origin = match after.unwrap_or(rest).trim() {
            "" => None,
            rest => {
                let (word, argument) = rest.split_once(' ').unwrap_or_default();
                let origin = ORIGINS.iter().find(|(name, _)| *name == word);
                Some((origin.ok_or_else(|| format!("unexpected {rest:?}; {EXAMPLE}"))?.1, argument.trim().to_owned()))
            }
        };
        if let Some((Origin::Template, template)) = &origin {
            Source::Template(template.clone()).check()?;
        }
        Ok(FeedSpec { base, has_aborts: after.is_some(), origin })
    }
}

impl fmt::Display for FeedSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.base, if self.has_aborts { " with aborts" } else { "" })?;
        let Some((origin, argument)) = &self.origin else { return Ok(()) };
        ORIGINS.iter().filter(|(_, one)| one == origin).try_for_each(|(word, _)| write!(f, " {word} {argument}"))
    }
}
