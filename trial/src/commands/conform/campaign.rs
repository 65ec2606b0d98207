//! Runs programs on several threads. The first difference of each kind is confirmed, shrunk and saved; later ones are
//! counted. One that does not repeat is shown and saved too, but does not fail the run: timing may have caused it.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use conform::{
    Broker, Case, Coverage, Difference, Finding, Intended, Options, Pace, ProgramTheme, Remote, Reply, compare,
    confirm_once, explain, generate_with, investigate, record,
};
use miette::IntoDiagnostic;
use model::sorted::{SortedMap, SortedSet};
use parking_lot::{Mutex, RwLock};
use trial::{SimulatedBroker, quoted};

use super::Arguments;
use crate::commands::campaign::interrupt;
use crate::commands::{Exit, print, print_stderr, program, write_file};

/// What differs between so many runs of the reference is not saved as its response.
const RECORDED_RUNS: usize = 4;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
const PROGRAMS_NAMED_MAX: usize = 10;

pub(super) enum Programs {
    Generated { options: Options, themes: Vec<ProgramTheme>, first_seed: u64, count: u64 },
    Saved(Vec<Case>),
}

pub(super) struct Campaign<'a> {
    arguments: &'a Arguments,
    intended: Intended,
    programs: Programs,
    /// The APIs that only the reference serves.
    lacking: Vec<&'static str>,
    started: Instant,
    state: Mutex<State>,
    /// Held while a cluster-wide program runs: those would see each other's changes.
    cluster: Mutex<()>,
}

#[derive(Default)]
struct State {
    next: u64,
    is_stopping: bool,
    error: Option<miette::Report>,
    programs: u64,
    requests: usize,
    judged: usize,
    /// In how many programs each intended difference occurred, by its index.
    intended: SortedMap<usize, u64>,
    /// The programs in which each kind of difference occurred, by its signature. Includes those being investigated.
    kinds: SortedMap<String, Vec<String>>,
    /// The signatures of those that were confirmed.
    confirmed: Vec<String>,
    /// The programs in which each kind of difference occurred and did not repeat.
    sometimes: SortedMap<String, Vec<String>>,
    /// Differences that the reference's own runs show.
    dismissed: u64,
    coverage: Coverage,
    recorded: SortedMap<u64, String>,
    last_progress: Duration,
}

/// One thread's connections.
struct Brokers {
    reference: Option<Remote>,
    subject: Box<dyn Broker>,
}

impl<'a> Campaign<'a> {
    pub(super) fn new(
        arguments: &'a Arguments,
        intended: Intended,
        programs: Programs,
        lacking: Vec<&'static str>,
    ) -> Campaign<'a> {
        #[allow(clippy::disallowed_methods, reason = "real brokers are compared in real time")]
        let started = Instant::now();
        Campaign { arguments, intended, programs, lacking, started, state: Mutex::default(), cluster: Mutex::default() }
    }

    pub(super) fn run(&self) -> miette::Result<Exit> {
        let working = RwLock::new(());
        let work = || {
            let _working = working.read();
            if let Err(error) = self.work() {
                let mut state = self.state.lock();
                state.is_stopping = true;
                state.error.get_or_insert(error);
            }
        };
        let on_signal = || {
            print_stderr(
                "interrupted: finishing the running programs and cleaning up; press ctrl-c again to stop at once",
            );
            self.state.lock().is_stopping = true;
            let _all_have_cleaned_up = working.write();
            if let Err(error) = self.finish() {
                print_stderr(&format!("{error:?}"));
            }
        };
        let count = match &self.programs {
            Programs::Generated { count, .. } => *count,
            Programs::Saved(cases) => cases.len() as u64,
        };
        interrupt::work(self.arguments.jobs.min(count), work, on_signal)?;
        self.finish()
    }

    fn work(&self) -> miette::Result<()> {
        let reference = self.arguments.reference.as_ref().map(Remote::open).transpose().into_diagnostic()?;
        let subject: Box<dyn Broker> = match &self.arguments.subject {
            Some(endpoint) => Box::new(Remote::open(endpoint).into_diagnostic()?),
            None => Box::new(SimulatedBroker),
        };
        let mut brokers = Brokers { reference, subject };
        while let Some((index, case)) = self.next() {
            let _alone = case.program.is_cluster_wide().then(|| self.cluster.lock());
            self.check(&mut brokers, index, case)?;
        }
        Ok(())
    }

    fn next(&self) -> Option<(u64, Case)> {
        let mut state = self.state.lock();
        if state.is_stopping || self.arguments.time.is_some_and(|time| time <= self.started.elapsed()) {
            return None;
        }
        let index = state.next;
        state.next += 1;
        drop(state);
        let case = match &self.programs {
            Programs::Generated { options, themes, first_seed, count } => {
                let seed = first_seed.checked_add(index).filter(|_| index < *count)?;
                Case { name: format!("seed {seed}"), program: generate_with(seed, options, themes), expected: None }
            }
            Programs::Saved(cases) => cases.get(usize::try_from(index).ok()?)?.clone(),
        };
        Some((index, case))
    }

    fn check(&self, brokers: &mut Brokers, index: u64, mut case: Case) -> miette::Result<()> {
        if let Some(reference) = &mut brokers.reference {
            let expected = match self.arguments.record {
                Some(_) => record(reference, &case.program, RECORDED_RUNS),
                None => reference.run(&case.program, Pace::Fast),
            };
            case.expected = Some(expected.into_diagnostic()?);
        }
        let expected = case.expected.as_deref().unwrap_or_default();
        let actual = brokers.subject.run(&case.program, Pace::Fast).into_diagnostic()?;
        let comparison = compare(&case.program, expected, &actual, &self.intended);

        let mut state = self.state.lock();
        state.programs += 1;
        state.requests += case.program.steps.len();
        state.judged += comparison.judged.len();
        state.coverage.add(&case.program, expected, &actual, &comparison);
        comparison.intended.iter().for_each(|entry| *state.intended.entry(*entry).or_default() += 1);
        if self.arguments.record.is_some() {
            state.recorded.insert(index, case.to_text());
        }
        if state.last_progress + PROGRESS_INTERVAL <= self.started.elapsed() {
            state.last_progress = self.started.elapsed();
            print_stderr(&format!("{} programs, {} kinds of difference", state.programs, state.confirmed.len()));
        }
        drop(state);

        let only = &self.arguments.only;
        let mut kinds: SortedMap<String, &Difference> = SortedMap::new();
        let mut fields = SortedSet::new();
        for difference in
            comparison.differences.iter().filter(|of| only.is_empty() || only.iter().any(|api| api == of.api))
        {
            // The same field of another setting or partition probably differs for the same reason.
            if fields.insert((difference.step, difference.field())) {
                kinds.entry(difference.signature()).or_insert(difference);
            }
        }
        for (signature, difference) in kinds {
            let mut state = self.state.lock();
            let is_known = state.kinds.contains_key(&signature);
            state.kinds.entry(signature.clone()).or_default().push(case.name.clone());
            drop(state);
            if is_known {
                continue;
            }
            if let Some(finding) = self.confirm(brokers, &case, &actual, difference) {
                self.report(&finding, signature)?;
            } else {
                self.state.lock().kinds.remove(&signature);
                self.report_sometimes(brokers, &case, &actual, difference)?;
            }
        }
        Ok(())
    }

    fn confirm(
        &self,
        brokers: &mut Brokers,
        case: &Case,
        actual: &[Reply],
        difference: &Difference,
    ) -> Option<Finding> {
        let confirmed = match &mut brokers.reference {
            Some(reference) => investigate(reference, &mut *brokers.subject, &self.intended, case, difference),
            None => brokers.subject.run(&case.program, Pace::Careful).map(|actual| {
                let expected = case.expected.as_deref().unwrap_or_default();
                let differences = compare(&case.program, expected, &actual, &self.intended).differences;
                let difference = differences.into_iter().find(|again| again.signature() == difference.signature())?;
                Some(Finding { case: case.clone(), actual, difference })
            }),
        };
        // A broker has died, perhaps of this program, which must not be lost. The next program reports the error.
        let as_it_is = || Finding { case: case.clone(), actual: actual.to_vec(), difference: difference.clone() };
        confirmed.unwrap_or_else(|_| Some(as_it_is()))
    }

    fn report(&self, finding: &Finding, signature: String) -> miette::Result<()> {
        let (_, text) = self.save(finding, "")?;
        let mut state = self.state.lock();
        print(&format!("Difference {}, {text}\n", state.confirmed.len() + 1));
        state.confirmed.push(signature);
        Ok(())
    }

    /// Shows the first of its kind. The subject's response is saved as text, since a replay may not bring it again.
    fn report_sometimes(
        &self,
        brokers: &mut Brokers,
        case: &Case,
        actual: &[Reply],
        difference: &Difference,
    ) -> miette::Result<()> {
        let finding = match &mut brokers.reference {
            Some(reference) => confirm_once(reference, &self.intended, case, actual, difference).into_diagnostic()?,
            None => Some(Finding { case: case.clone(), actual: actual.to_vec(), difference: difference.clone() }),
        };
        let mut state = self.state.lock();
        let Some(finding) = finding else {
            state.dismissed += 1;
            return Ok(());
        };
        let programs = state.sometimes.entry(difference.signature()).or_default();
        programs.push(case.name.clone());
        if programs.len() == 1 {
            let (path, text) = self.save(&finding, "sometimes-")?;
            write_file(&path.with_extension("txt"), text.as_bytes())?;
            print(&format!("A difference that did not repeat, {text}\n"));
        }
        Ok(())
    }

    /// Writes the program of a finding. Returns its file, and the text that explains it.
    fn save(&self, finding: &Finding, prefix: &str) -> miette::Result<(PathBuf, String)> {
        let signature = finding.difference.signature();
        let hash = xxhash_rust::xxh3::xxh3_64(signature.as_bytes()) as u32;
        let path = self.arguments.out.join(format!("{prefix}{}-{hash:08x}.jsonl", finding.difference.api));
        write_file(&path, finding.case.to_text().as_bytes())?;
        let mut replay = format!("{} conform {}", program(), quoted(path.to_string_lossy()));
        if let Some(subject) = &self.arguments.subject {
            replay += &format!(" --subject {}", quoted(subject.to_string()));
            replay += if finding.case.program.is_cluster_wide() { " --disposable" } else { "" };
        }
        if let Some(intended) = &self.arguments.intended {
            replay += &format!(" --intended {}", quoted(intended.to_string_lossy()));
        }
        let name = finding.case.name.escape_debug();
        Ok((path, format!("in {name}: {signature}\n{}\n  replay: {replay}\n", explain(finding))))
    }

    fn finish(&self) -> miette::Result<Exit> {
        let mut state = self.state.lock();
        if let Some(path) = &self.arguments.record {
            write_file(path, state.recorded.values().map(String::as_str).collect::<String>().as_bytes())?;
        }
        if state.programs > 0 {
            let coverage = self.arguments.out.join("coverage.md");
            write_file(&coverage, state.coverage.to_markdown().as_bytes())?;
            print(&self.summary(&state, &coverage.to_string_lossy()));
        }
        match state.error.take() {
            Some(error) if state.confirmed.is_empty() => return Err(error),
            Some(error) => print_stderr(&format!("{error:?}")),
            None => {}
        }
        Ok(if state.confirmed.is_empty() { Exit::AsExpected } else { Exit::NotAsExpected })
    }

    fn summary(&self, state: &State, coverage_path: &str) -> String {
        let State { programs, requests, judged, dismissed, sometimes, .. } = state;
        let seconds = self.started.elapsed().as_secs();
        let mut text =
            format!("programs    {programs} in {seconds} s; {judged} of their {requests} requests were judged\n");
        text += &format!("reached     {}; see {coverage_path}\n", state.coverage.summary());
        if !self.lacking.is_empty() {
            text += &format!("not served  by the subject, and so not compared: {}\n", self.lacking.join(", "));
        }
        if *dismissed > 0 {
            text += &format!("dismissed   {dismissed} differences that the reference's own runs show\n");
        }
        if !sometimes.is_empty() {
            text += "sometimes   these differences did not repeat, and may be races or a matter of timing:\n";
            text.extend(sometimes.iter().map(|(kind, programs)| row(kind, programs)));
        }
        let entries = self.intended.descriptions().count();
        if entries > 0 {
            text += &format!("intended    {} of the {entries} listed differences occurred\n", state.intended.len());
        }
        text += &match state.confirmed.len() {
            0 if !sometimes.is_empty() => "verdict     no difference that repeats\n".to_owned(),
            0 => "verdict     no other difference\n".to_owned(),
            1 => "verdict     1 difference (reference / subject), and the programs that showed it:\n".to_owned(),
            count => {
                format!("verdict     {count} differences (reference / subject), and the programs that showed each:\n")
            }
        };
        let mut confirmed: Vec<&String> = state.confirmed.iter().collect();
        confirmed.sort();
        text.extend(confirmed.into_iter().map(|kind| row(kind, &state.kinds[kind])));
        text
    }
}

fn row(kind: &str, programs: &[String]) -> String {
    let first = programs[..programs.len().min(PROGRAMS_NAMED_MAX)].join(", ");
    format!("  {:>6}  {kind} ({first})\n", programs.len())
}
