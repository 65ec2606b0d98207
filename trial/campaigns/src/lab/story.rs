//! What happened in one run of a lab, up to the first rule that was broken.

use reports::internal::{LabChange, LabEvent};
use runner::Finished;
use scenarios::Spec;

use crate::{ApplicationResult, Context, Simulation};

/// The node of the producer. Brokers have their ids.
pub(super) const PRODUCER: usize = 0;
/// Far more than any solution needs. It ends a loop that would fill the memory.
const EVENTS_MAX: usize = 100_000;
/// The picture has all steps.
const LINES_MAX: usize = 60;

#[derive(Default)]
pub(super) struct Story {
    pub(super) now_ms: u64,
    /// The run has reached its end, and passed the checks there.
    pub(super) is_complete: bool,
    /// Each with whether it is shown.
    events: Vec<(LabEvent, bool)>,
    /// The rule and the sentence.
    failure: Option<(&'static str, String)>,
    events_noted: usize,
}

impl Story {
    /// Returns the index of the event, unless the story is over.
    pub(super) fn note(&mut self, node: usize, change: LabChange, text: String) -> Option<usize> {
        self.events_noted += 1;
        if EVENTS_MAX < self.events_noted {
            self.fail("flood", node, None, format!("the code writes or sends more than {EVENTS_MAX} times in one run"));
            panic!("the lab stops a flood");
        }
        self.failure.is_none().then(|| {
            self.events.push((LabEvent { time_ms: self.now_ms, node, text, change }, true));
            self.events.len() - 1
        })
    }

    /// A change that is no step of its own.
    pub(super) fn draw(&mut self, node: usize, change: LabChange) {
        self.note(node, change, String::new());
    }

    /// An event, and whether it is shown.
    pub(super) fn event(&mut self, index: Option<usize>) -> Option<&mut (LabEvent, bool)> {
        self.events.get_mut(index?)
    }

    /// Only the first failure counts. Shrinking keeps its `rule`.
    pub(super) fn fail(&mut self, rule: &'static str, node: usize, record: Option<usize>, sentence: String) {
        if self.failure.is_none() {
            let change = LabChange::Failure { record };
            self.events.push((LabEvent { time_ms: self.now_ms, node, text: sentence.clone(), change }, true));
            self.failure = Some((rule, sentence));
        }
    }

    pub(super) fn broken_rule(&self) -> Option<&'static str> {
        self.failure.as_ref().map(|(rule, _)| *rule)
    }

    /// Adds what only the simulation knows: the code on `node` has panicked, or did what cannot be simulated.
    pub(super) fn conclude(mut self, finished: &Finished, node: usize) -> Story {
        let missed = &finished.run.missed;
        if let Some((_, cause)) = missed.iter().find_map(|missed| missed.split_once("stopped unexpectedly: ")) {
            let subject = if cause.starts_with(sim::PANICKED) { "the code" } else { "the lab" };
            self.fail("panic", node, None, format!("{subject} {}", cause.replace('\n', " ")));
        } else if !self.is_complete {
            let sentence = "a call never returns: it has an endless loop, or waits for something that never happens";
            self.fail("incomplete", node, None, sentence.into());
        }
        self
    }

    pub(super) fn sentence(&self) -> String {
        self.failure.as_ref().map(|(_, sentence)| sentence.clone()).unwrap_or_default()
    }

    pub(super) fn events(&self) -> Vec<LabEvent> {
        self.events.iter().filter(|(_, is_shown)| *is_shown).map(|(event, _)| event.clone()).collect()
    }

    /// The steps before the failure.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |LabEvent { time_ms, node, text, change }: LabEvent| {
            let text = match change {
                LabChange::Failure { .. } => return None,
                LabChange::Message { to, arrives_ms: None } => format!("broker {node} -> broker {to}: {text} is lost"),
                LabChange::Message { to, .. } => format!("broker {node} -> broker {to}: {text}"),
                _ if text.is_empty() => return None,
                _ => text,
            };
            Some(format!("{}  {text}", seconds(time_ms)))
        };
        let mut lines: Vec<String> = self.events().into_iter().filter_map(line).collect();
        if let earlier @ 2.. = lines.len().saturating_sub(LINES_MAX) {
            lines.splice(..earlier, [format!("{earlier} earlier steps are only in the picture")]);
        }
        lines
    }
}

pub(super) fn seconds(milliseconds: u64) -> String {
    format!("{:.2} s", milliseconds as f64 / 1e3)
}

/// Runs `main` as the application `lab`. `faults` are inline tables of a scenario file.
pub(super) fn simulate<F, P>(seed: u64, duration_s: usize, faults: &[String], main: F) -> Finished
where
    F: Fn(Context) -> P + Send + Sync + 'static,
    P: Future<Output = ApplicationResult> + Send + 'static,
{
    // A scenario needs a broker and a topic. The labs use neither.
    let text = format!(
        "title = 'A lab'\ncluster = {{ brokers = 1, duration = '{duration_s}s' }}\nquiet.within = '5s'\n\
         topics = [{{ name = 'unused', replicas = 1, min_insync_replicas = 1 }}]\n\
         applications = [{{ name = 'lab' }}]\nfaults = [{}]",
        faults.join(", ")
    );
    let scenario = Spec::parse("lab.toml", &text).unwrap_or_else(|error| panic!("invalid scenario of a lab: {error}"));
    Simulation::new(scenario).application("lab", main).run_once(seed)
}
