//! What an exploration has covered and found, and what it has not.

use std::fmt;
use std::path::PathBuf;

use evidence::What;
use runner::{Finished, Fork, Placements, Reason, StepFault, quoted};
use serde::{Serialize, Serializer};

use crate::replay::Replay;
use crate::shard::Shard;

#[derive(Serialize)]
pub struct Coverage {
    #[serde(serialize_with = "names")]
    pub faults: Vec<StepFault>,
    pub(super) shard: Shard,
    /// The steps of the run without an added fault.
    writes: u64,
    syncs: u64,
    messages: u64,
    repeated_messages: u64,
    /// The placements of one fault in this shard. None until they are known.
    singles: Option<usize>,
    pub singles_run: usize,
    /// The different recoveries from them. None unless second faults were placed.
    pub recoveries: Option<usize>,
    pub recoveries_covered: usize,
    pub pairs_run: usize,
    pub failures: Vec<Failure>,
}

#[derive(Serialize)]
pub struct Failure {
    reason: String,
    faults: Vec<String>,
    replay: String,
    /// None if the run kills its process.
    folder: Option<PathBuf>,
}

fn names<S: Serializer>(faults: &[StepFault], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(faults.iter().map(|fault| fault.name()))
}

impl Failure {
    pub fn saved(finished: &Finished, folder: PathBuf) -> Failure {
        let reason = finished.reasons().into_iter().next().map(|(reason, detail)| match reason.promise {
            Some(invariant) => format!("violated: {}: {detail}", reports::title(&invariant)),
            None => detail,
        });
        let faults = finished.run.entries.iter().filter_map(|entry| match &entry.what {
            What::FaultBegan { text, .. } => Some(format!("at {:.3} s: {text}", entry.time.seconds())),
            _ => None,
        });
        let replay = finished.run.replay.clone();
        Failure { reason: reason.unwrap_or_default(), faults: faults.collect(), replay, folder: Some(folder) }
    }

    pub fn fatal(reason: &Reason, replay: &Replay, forks: &[Fork]) -> Failure {
        let mut command = format!("trial run {} --seed {}", quoted(&replay.options.source), replay.seed);
        command.extend(replay.options.plant.map(|bug| format!(" --plant {}", bug.name())));
        command.extend(forks.iter().map(|fork| format!(" --fork {}", quoted(fork))));
        Failure { reason: reason.to_string(), faults: Vec::new(), replay: command, folder: None }
    }
}

impl Coverage {
    pub fn new(faults: Vec<StepFault>, shard: Shard) -> Coverage {
        Coverage {
            faults,
            shard,
            writes: 0,
            syncs: 0,
            messages: 0,
            repeated_messages: 0,
            singles: None,
            singles_run: 0,
            recoveries: None,
            recoveries_covered: 0,
            pairs_run: 0,
            failures: Vec::new(),
        }
    }

    pub fn plan_singles(&mut self, all: &Placements, own: usize) {
        (self.writes, self.syncs, self.messages) = (all.writes, all.syncs, all.messages);
        (self.repeated_messages, self.singles) = (all.repeated_messages, Some(own));
    }

    fn kinds(&self) -> String {
        let names: Vec<&str> = self.faults.iter().map(|fault| fault.name()).collect();
        match names.split_last() {
            Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
            _ => names.concat(),
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Failure { reason, faults, replay, folder } in &self.failures {
            writeln!(f, "{reason}")?;
            faults.iter().try_for_each(|fault| writeln!(f, "  fault   {fault}"))?;
            writeln!(f, "  replay  {replay}")?;
            folder.iter().try_for_each(|folder| writeln!(f, "  explain trial why {}", quoted(folder.display())))?;
            writeln!(f)?;
        }
        let Coverage { writes, syncs, messages, repeated_messages, singles_run, recoveries_covered, pairs_run, .. } =
            self;
        let verdict = match self.failures.len() {
            0 => "no violation".to_owned(),
            1 => "1 failure".to_owned(),
            kinds => format!("{kinds} kinds of failure"),
        };
        let Some(singles) = self.singles else { return writeln!(f, "{verdict} before any fault was placed") };
        let (runs, kinds) = (singles_run + pairs_run, self.kinds());
        let shard = if self.shard.of == 1 { String::new() } else { format!(" of shard {}", self.shard) };
        if *singles_run == singles {
            writeln!(f, "{verdict} in {runs} runs: every single {kinds}{shard}")?;
        } else {
            writeln!(
                f,
                "{verdict} in {runs} runs: {singles_run} of the {singles} placements{shard} of a single {kinds}"
            )?;
        }
        writeln!(
            f,
            "steps          {writes} writes, {syncs} syncs and {messages} messages; \
             {repeated_messages} repeated messages of idle nodes were skipped"
        )?;
        match self.recoveries {
            None => writeln!(f, "second faults  none were placed")?,
            Some(recoveries) => writeln!(
                f,
                "second faults  {pairs_run} runs, which cover every step of {recoveries_covered} of the {recoveries} \
                 different recoveries"
            )?,
        }
        if self.failures.is_empty()
            && (*singles_run < singles || self.recoveries.is_some_and(|all| *recoveries_covered < all))
        {
            writeln!(f, "not finished   the same command resumes")?;
        }
        Ok(())
    }
}
