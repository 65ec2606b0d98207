//! Two runs side by side: what differs between them, where they part, and both pages with one slider.

use evidence::{Entry, History};
use maud::{Markup, html};
use model::PartitionId;
use scenarios::Spec;

use super::view::View;
use super::{Layout, article, document};
use crate::conclusion::HarmKind;
use crate::describe::Importance;
use crate::findings::findings;
use crate::names::Names;
use crate::narrator::Narrator;
use crate::records::counted;
use crate::run::Run;

/// The page of two runs.
pub fn comparison_page(scenarios: [&Spec; 2], one: (&Run, &History), other: (&Run, &History)) -> String {
    let found = [one, other].map(|(run, history)| findings(run, history));
    let views = [(one, &found[0]), (other, &found[1])]
        .map(|((run, history), found)| View::of(run, history, found, &super::Wire::default(), None));
    let body = html! {
        main.pair {
            header { h1 { (headline(&views)) } p { (first_difference(one.0, other.0)) } (changes(one.0, other.0)) }
            div.runs {
                @for (place, run) in [one.0, other.0].into_iter().enumerate() {
                    (article(scenarios[place], run, &views[place], Layout::Paired, LINKS[place]))
                }
            }
        }
    };
    let opens_at = (0..2).find_map(|place| Some((LINKS[place], views[place].opens_at?)));
    let title = format!("{} and {}", one.0.scenario.title, other.0.scenario.title);
    document(
        if one.0.scenario.title == other.0.scenario.title { &one.0.scenario.title } else { &title },
        opens_at,
        body,
        &views,
    )
}

/// What begins a link to an event of the first run, and of the second.
pub(super) const LINKS: [char; 2] = ['e', 'f'];

/// What one run showed and the other did not, in a sentence.
fn headline([one, other]: &[View; 2]) -> String {
    let showed = |view: &View| {
        let Some(kind) = view.conclusion.worst().map(|worst| worst.kind) else { return "lost nothing".to_owned() };
        let records = counted(view.conclusion.amount(kind));
        match kind {
            HarmKind::Lost => format!("lost {records} that had been acknowledged"),
            HarmKind::Skipped => format!("left {records} unread"),
            HarmKind::Unprocessed => format!("left {records} unprocessed"),
            HarmKind::Failed => format!("lost nothing and failed to send {records}"),
            HarmKind::Duplicated => format!("lost nothing and duplicated {records}"),
            HarmKind::Reordered => format!("lost nothing and reordered {records}"),
            HarmKind::ReadTwice => format!("lost nothing and read {records} twice"),
            _ => "violated an invariant".into(),
        }
    };
    let (one, other) = (showed(one), showed(other));
    if one == other { format!("Each run {one}.") } else { format!("The first run {one}. The second {other}.") }
}

/// Where two runs part: the first event that changes something and is not the same in both, whenever it comes.
fn first_difference(one: &Run, other: &Run) -> String {
    let (mut first, mut second) = (Transitions::new(one), Transitions::new(other));
    loop {
        match (first.next(), second.next()) {
            (None, None) => return "Both runs have the same events.".into(),
            (Some((_, one)), Some((_, other))) if one == other => {}
            (one, other) => {
                let describe_line = |line: Option<(u64, String)>| {
                    line.map_or("the end".into(), |(time, what)| format!("{what}, at {:.3} s", time as f64 / 1e9))
                };
                return format!(
                    "The first event that differs: {} in the first run; {} in the second.",
                    describe_line(one),
                    describe_line(other)
                );
            }
        }
    }
}

/// The events of a run that change something for clients, one after the other, with their times.
struct Transitions<'a> {
    entries: std::slice::Iter<'a, Entry>,
    names: Names,
    narrator: Narrator,
}

impl<'a> Transitions<'a> {
    fn new(run: &'a Run) -> Transitions<'a> {
        let names = Names::of(&run.entries, run.topics.clone());
        Transitions { entries: run.entries.iter(), names, narrator: Narrator::default() }
    }
}

impl Iterator for Transitions<'_> {
    type Item = (u64, String);

    fn next(&mut self) -> Option<(u64, String)> {
        loop {
            let entry = self.entries.next()?;
            let description = self.narrator.describe(entry, &self.names);
            // Metadata replication between brokers does not concern producers and consumers.
            if description.weight != Importance::Flow && description.partition != Some(PartitionId::METADATA) {
                let of = description.partition.map_or(String::new(), |id| format!(" ({})", self.names.partition(id)));
                return Some((entry.time.0, format!("{} {}{of}", entry.node, description.what)));
            }
        }
    }
}

/// The lines in which the scenarios differ, and the commands if those differ in more.
fn changes(one: &Run, other: &Run) -> Markup {
    let (first, second) = (one.scenario.to_toml(), other.scenario.to_toml());
    let (gone, come) = differing(&first.lines().collect::<Vec<_>>(), &second.lines().collect::<Vec<_>>());
    let text = |run: &Run, lines: &[&str]| if lines.is_empty() { run.replay.clone() } else { lines.join("\n") };
    html! { div.change { pre { (text(one, &gone)) } pre { (text(other, &come)) } } }
}

/// The lines of each text that are not in the other, in the sense of their longest common subsequence.
fn differing<'a>(one: &[&'a str], other: &[&'a str]) -> (Vec<&'a str>, Vec<&'a str>) {
    let width = other.len() + 1;
    let mut common = vec![0_u32; (one.len() + 1) * width];
    for i in (0..one.len()).rev() {
        for j in (0..other.len()).rev() {
            common[i * width + j] = if one[i] == other[j] {
                common[(i + 1) * width + j + 1] + 1
            } else {
                common[(i + 1) * width + j].max(common[i * width + j + 1])
            };
        }
    }
    let (mut gone, mut come, mut i, mut j) = (Vec::new(), Vec::new(), 0, 0);
    while i < one.len() || j < other.len() {
        if i < one.len() && j < other.len() && one[i] == other[j] {
            (i, j) = (i + 1, j + 1);
        } else if j == other.len() || i < one.len() && common[i * width + j + 1] <= common[(i + 1) * width + j] {
            gone.push(one[i]);
            i += 1;
        } else {
            come.push(other[j]);
            j += 1;
        }
    }
    (gone, come)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_that_differ_are_reported() {
        let one = ["a", "acks = \"1\"", "b", "c"];
        let other = ["a", "acks = \"all\"", "b", "c", "d"];
        assert_eq!(differing(&one, &other), (vec!["acks = \"1\""], vec!["acks = \"all\"", "d"]));
        assert_eq!(differing(&one, &one), (vec![], vec![]));
        assert_eq!(differing(&[], &other[..1]), (vec![], vec!["a"]));
    }
}
