//! A run on one screen: an overview, then a conclusion. A command prints its own lines, such as a report's path,
//! between the two, so that the output always ends with the verdict and the replay command.

use std::fmt::Write;

use evidence::{Excuse, History};
use invariants::internal::{Figures, RECORDS_SURVIVE};
use invariants::{Outcome, Verdict};
use model::Time;
use scenarios::Reach;
use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

use crate::conclusion::{Conclusion, HarmKind};
use crate::findings::Finding;
use crate::key_events::{KeyEvent, key_events};
use crate::run::Run;
use crate::service::Service;
use crate::terminal::totals;
use crate::titles::title;

const COLUMNS: usize = 100;

/// Events of an overview; with more, the output would not fit 30 lines.
const EVENTS_MAX: usize = 10;
const EVENTS_MIN: usize = 4;

/// A conclusion explains this many findings, violations and missed expectations each, and counts the others.
const EXPLAINED_MAX: usize = 3;

/// Of topics, of groups and of rebalances.
const SERVICE_ROWS_MAX: usize = 6;

/// Lines of one explanation. Some details list every lost record; the table of invariants has them in full.
const EXPLANATION_LINES_MAX: usize = 4;

/// What was run, its key events, how many invariants held, and the run's totals.
pub fn overview(run: &Run, history: &History, findings: &[Finding]) -> String {
    overview_since(Time::ZERO, run, history, findings)
}

/// The same with times that count from `origin`. Those of earlier events are negative.
pub fn overview_since(origin: Time, run: &Run, history: &History, findings: &[Finding]) -> String {
    // A failure needs the lines for its explanation.
    let limit = if run.disappointments().is_empty() { EVENTS_MAX } else { EVENTS_MAX - 2 };
    let figures = Figures::of(history);
    let records = first_rows(&[crate::spared::rows(run), crate::records::rows(&figures)].concat());
    let mut service = Service::of(run, history);
    // A rebalance that formed its group before the origin is shown at zero.
    service.rebalances.iter_mut().for_each(|one| one.at_ms = one.at_ms.saturating_sub(origin.0 / 1_000_000));
    let service = service_rows(&service);
    let limit = limit.saturating_sub(service.lines().count().min(2));
    let limit = limit.saturating_sub(records.lines().count()).max(EVENTS_MIN);
    events(origin, run, key_events(run, &figures, findings, limit))
        + &invariants(run)
        + &reached(run)
        + &records
        + &service
        + &totals(run)
}

/// Only what was run and its key events, for a reader who has not seen the manual.
pub fn story(run: &Run, history: &History, findings: &[Finding]) -> String {
    events(Time::ZERO, run, key_events(run, &Figures::of(history), findings, EVENTS_MAX))
}

fn events(origin: Time, run: &Run, (events, left_out): (Vec<KeyEvent>, usize)) -> String {
    let mut text = format!("{}\n{}, seed {}\n\n", shortened(&run.scenario.title), run.source, run.seed);
    for event in &events {
        let line = format!("{:>8.3} s  {}", (event.time.0 as f64 - origin.0 as f64) / 1e9, event.sentence());
        let _ = writeln!(text, "{}", shortened(&line));
    }
    if 0 < left_out {
        let _ = writeln!(text, "{:12}({left_out} more not shown)", "");
    }
    if !events.is_empty() {
        text.push('\n');
    }
    text
}

/// The first rows of each kind. The report has all.
fn first_rows(all: &[(&str, String)]) -> String {
    let mut text = String::new();
    for rows in all.chunk_by(|one, next| one.0 == next.0) {
        let shown = if rows.len() <= EXPLAINED_MAX { rows.len() } else { EXPLAINED_MAX - 1 };
        rows[..shown].iter().for_each(|(label, row)| text += &(shortened(&format!("{label:10}{row}")) + "\n"));
        if shown < rows.len() {
            let _ = writeln!(text, "{:10}and {} more, which --report lists", "", rows.len() - shown);
        }
    }
    text
}

fn service_rows(service: &Service) -> String {
    let mut text = String::new();
    for rows in service.rows().chunk_by(|one, next| one.0 == next.0) {
        let shown = if rows.len() <= SERVICE_ROWS_MAX + 1 { rows.len() } else { SERVICE_ROWS_MAX };
        for (label, row) in &rows[..shown] {
            let _ = writeln!(
                text,
                "{}",
                wrapped(&row.replace(char::is_control, " "), &format!("{label:10}"), &" ".repeat(12))
            );
        }
        if shown < rows.len() {
            let _ = writeln!(text, "{:10}and {} more, which --report and --json list", "", rows.len() - shown);
        }
    }
    text
}

impl Conclusion {
    /// Whether the run went as expected, what it showed, and the command that repeats it.
    pub fn text(&self, run: &Run) -> String {
        let mut text = String::from("\n");
        if !run.disappointments().is_empty() {
            text.push_str("Not as expected:\n");
            let mut violations: Vec<&Verdict> = run.unexpected_violations().collect();
            violations.sort_by_key(|verdict| verdict.at.unwrap_or(u64::MAX));
            let explain = |verdict: &&Verdict| {
                let event = verdict.at.map_or(String::new(), |event| format!(" (event {event})"));
                format!("violated: {}{event}: {}", title(verdict.promise), verdict.detail)
            };
            list(&mut text, violations.iter().map(explain).collect());
            list(&mut text, run.missed_sentences());
            self.list_harms(&mut text, |kind| kind != HarmKind::Violated);
            return text + &run.replay_line();
        }
        let verdict = format!("As expected{}.", run.reservation());
        text += &match self.worst() {
            Some(_) => format!("{verdict}\n{}", self.lines()),
            None => format!("{verdict} {}", self.lines()),
        };
        text + &run.replay_line()
    }

    /// A line for each harm, and one for what was not tested.
    pub fn lines(&self) -> String {
        let mut text = if self.worst().is_some() { String::new() } else { format!("{}\n", self.survival) };
        self.list_harms(&mut text, |_| true);
        if let Some(untested) = self.untested_text() {
            let _ = writeln!(text, "{}", wrapped(&untested, "untested  ", &" ".repeat(10)));
        }
        text
    }

    fn list_harms(&self, text: &mut String, is_shown: impl Fn(HarmKind) -> bool) {
        for alike in self.harms.chunk_by(|one, next| one.kind == next.kind).filter(|alike| is_shown(alike[0].kind)) {
            list(text, alike.iter().map(ToString::to_string).collect());
        }
    }
}

/// One row for durability, and the number of other invariants with each verdict.
fn invariants(run: &Run) -> String {
    let (durability, others): (Vec<&Verdict>, Vec<&Verdict>) =
        run.verdicts.iter().partition(|verdict| verdict.promise == RECORDS_SURVIVE);
    let mut text = String::new();
    for Verdict { promise, outcome, detail, .. } in durability {
        let _ = writeln!(text, "{}", shortened(format!("{promise}  {outcome}  {detail}").trim_end()));
    }
    let counted = |(outcome, label): (Outcome, &str)| {
        let count = others.iter().filter(|verdict| verdict.outcome == outcome && !verdict.is_not_checked()).count();
        (0 < count).then(|| format!("{count} {label}"))
    };
    let labels = [
        (Outcome::Broken, "violated"),
        (Outcome::Allowed, "allowed"),
        (Outcome::Kept, "kept"),
        (Outcome::Unknown, "not exercised"),
    ];
    let counts: Vec<String> = labels.into_iter().filter_map(counted).collect();
    if !counts.is_empty() {
        let _ = writeln!(text, "{:width$}  {}", "other invariants", counts.join(", "), width = RECORDS_SURVIVE.len());
    }
    let excuses: Vec<&str> = run.excuses().into_iter().map(Excuse::name).collect();
    if !excuses.is_empty() {
        let _ = writeln!(text, "{}", shortened(&format!("excuses   {}", excuses.join(", "))));
    }
    text
}

/// As much of what the run reached as fits one line. A loss comes first, so that it is never left out.
fn reached(run: &Run) -> String {
    let mut reached = run.reached.clone();
    reached.sort_by_key(|reach| *reach != Reach::AckedRecordLost);
    let words: Vec<String> = reached.iter().map(ToString::to_string).collect();
    let line = |shown: usize| match words.len() - shown {
        0 => format!("reached   {}\n", words.join(", ")),
        more => format!("reached   {} and {more} more\n", words[..shown].join(", ")),
    };
    let longest = (1..=words.len()).rev().map(line).find(|line| line.trim_end().chars().count() <= COLUMNS);
    longest.unwrap_or_default()
}

fn list(text: &mut String, items: Vec<String>) {
    // One more item takes no more space than the line that would count it.
    let shown = if items.len() <= EXPLAINED_MAX + 1 { items.len() } else { EXPLAINED_MAX };
    for item in &items[..shown] {
        let item = wrapped(item, "- ", "  ");
        let lines: Vec<&str> = item.lines().collect();
        let (whole, rest) = lines.split_at(lines.len().min(EXPLANATION_LINES_MAX - 1));
        let _ = writeln!(text, "{}", whole.join("\n"));
        if !rest.is_empty() {
            let rest: Vec<&str> = rest.iter().map(|line| line.trim_start()).collect();
            let _ = writeln!(text, "{}", shortened(&format!("  {}", rest.join(" "))));
        }
    }
    if shown < items.len() {
        let _ = writeln!(text, "- and {} more", items.len() - shown);
    }
}

/// Breaks lines at spaces only, so that names and paths can be copied.
pub fn wrapped(text: &str, first: &str, others: &str) -> String {
    let options = Options::new(COLUMNS)
        .initial_indent(first)
        .subsequent_indent(others)
        .break_words(false)
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::FirstFit);
    textwrap::fill(text, options)
}

/// One line that fits the screen.
fn shortened(text: &str) -> String {
    let line = text.replace(['\n', '\r'], " ");
    if line.chars().count() <= COLUMNS {
        return line;
    }
    let fits: String = line.chars().take(COLUMNS - 1).collect();
    format!("{} …", fits.rsplit_once(' ').map_or("", |(words, _)| words))
}
