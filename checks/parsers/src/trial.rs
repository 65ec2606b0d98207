//! What the trial reads: scenario files, what is set in them, their words, histories, and the files of runs.

use std::fmt::{Debug, Display};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use ::trial::application::{FeedSpec, Options};
use ::trial::audit::{Comparison, Expectation, Pipeline, json_lines};
use ::trial::serve::{Contents, Feed, Recorded, ScheduledFault, Stored};
use evidence::{History, Table};
use model::Endpoint;
use scenarios::{
    Chance, ClockDrift, ClockOffset, PartitionName, Range, Rate, Selector, Setting, Span, Spec, Throughput,
};

/// A scenario file: what is read is written, and read again as the same.
pub(crate) fn scenario_files(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    if let Ok(scenario) = Spec::parse("fuzz.toml", text) {
        let written = scenario.to_toml();
        assert_eq!(Spec::parse("fuzz.toml", &written).as_ref().ok(), Some(&scenario), "{written}");
    }
}

/// What `--set` says, in the first line, of the scenario file that follows.
pub(crate) fn settings(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let (line, file) = text.split_once('\n').unwrap_or((text, ""));
    let Ok(setting) = line.parse::<Setting>() else { return };
    if let Ok(changed) = setting.apply("fuzz.toml", file) {
        let _read = Spec::parse("fuzz.toml", &changed);
    }
}

/// A file of `trial import`: what it prints is a scenario.
pub(crate) fn imports(data: &[u8]) {
    if let Ok(text) = scenarios::internal::import(&[("fuzz".into(), data.into())], &Default::default()) {
        assert!(Spec::parse("fuzz.toml", &text).is_ok(), "{text}");
    }
}

/// A word of scenario files, as each kind of word: what is read is written, and read again as the same.
pub(crate) fn words(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    if text.parse::<campaigns::play::Move>().is_ok() {
        let scenario = scenarios::internal::Puzzle::SCENARIO.into();
        let _position = campaigns::play::Game { scenario, ..Default::default() }.after(&[text.into()]);
    }
    word::<Span>(text);
    word::<Range>(text);
    word::<Rate>(text);
    word::<Throughput>(text);
    word::<Chance>(text);
    word::<ClockOffset>(text);
    word::<ClockDrift>(text);
    word::<Selector>(text);
    word::<PartitionName>(text);
    word::<Endpoint>(text);
    word::<Expectation>(text);
    word::<Pipeline>(text);
    word::<Comparison>(text);
    word::<Feed>(text);
    word::<FeedSpec>(text);
    let _parsed = text.parse::<ScheduledFault>();
}

/// The file of a `trial test`, the records of its feed, or the description of a broker.
pub(crate) fn test_files(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let _read = Options::parse("fuzz.toml", text, Path::new(""));
    let _read = ::trial::real::Description::parse("fuzz.toml", text);
    let _read = json_lines::read(text);
    word::<::trial::application::Date>(text);
}

fn word<W: FromStr + Display + PartialEq + Debug>(text: &str) {
    if let Ok(word) = text.parse::<W>() {
        let written = word.to_string();
        assert_eq!(written.parse::<W>().ok(), Some(word), "{text:?} was written as {written:?}");
    }
}

const HEADER: &[u8] = b"{\"history\":1}\n";

/// A history as `trial check` reads and judges it, and as a report reads it: once unchanged, once after a header.
pub(crate) fn histories(data: &[u8]) {
    for bytes in [data, &[HEADER, data].concat()] {
        if let Ok(table) = Table::read(bytes) {
            invariants::check(&table);
        }
        if let Ok(history) = History::read(bytes) {
            let _table = Table::of(&history);
        }
    }
}

/// The file of a run, as `trial report` reads and shows it.
pub(crate) fn runs(data: &[u8]) {
    if let Ok((scenario, run, history)) = reports::load(data) {
        let _shown = (
            reports::terminal(&run, reports::View::Everything),
            reports::run_page(&scenario, &run, &history),
            reports::json(&run),
        );
    }
}

/// What `trial serve` recorded, as `trial replay` and the migration read it.
pub(crate) fn recordings(data: &[u8]) {
    let Ok(recorded) = Recorded::parse(data.to_vec().into(), PathBuf::new()) else { return };
    if let Ok(scenario) = Spec::parse_ground("fuzz.toml", &recorded.header.scenario) {
        let _contents = Contents::of(&recorded, &scenario);
    }
}

/// The disks that `trial serve --data` stored.
pub(crate) fn disks(data: &[u8]) {
    let _read = Stored::parse(data.to_vec().into(), PathBuf::new());
}
