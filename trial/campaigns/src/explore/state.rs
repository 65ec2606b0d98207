//! The runs of an exploration so far, in a file of JSON lines, so that it can be resumed.
//!
//! ```text
//! {"explore":1,"build":"…","scenario":"…","seed":1,"plant":null}     the run into which faults are placed
//! {"forks":["step 7: crash"],"recovery":123}                          a run; with "reason" if it failed
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use runner::files::{read_file, write_file};
use runner::{Fork, Reason};
use serde::{Deserialize, Serialize};
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use crate::files::{StateFile, build_id};
use crate::replay::Replay;
use crate::shard::Shard;

const VERSION: u32 = 1;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Outcome {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<Reason>,
    /// The run killed its worker. True if a task never yielded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) died: Option<bool>,
    pub(super) recovery: u64,
}

#[derive(Serialize, Deserialize)]
struct Line {
    forks: Vec<Fork>,
    #[serde(flatten)]
    outcome: Outcome,
}

pub(super) struct State {
    file: StateFile,
    runs: BTreeMap<Vec<Fork>, Outcome>,
}

impl State {
    /// Reads the earlier runs if they are of the same build, scenario, seed and bug, and discards them otherwise.
    pub(super) fn open(folder: &Path, replay: &Replay, shard: Shard, warn: fn(&str)) -> miette::Result<State> {
        let path = folder.join(format!("explore-{}-of-{}.jsonl", shard.number, shard.of));
        let scenario = format!("{:016x}", xxh3_64(replay.scenario.to_toml().as_bytes()));
        let Replay { seed, options, .. } = replay;
        let header = json!({
            "explore": VERSION, "build": build_id()?, "scenario": scenario, "seed": seed, "plant": options.plant,
        });
        let (header, bytes) = (format!("{header}\n"), if path.exists() { read_file(&path)? } else { Vec::new() });
        let earlier = bytes.strip_prefix(header.as_bytes());
        if earlier.is_none() {
            if !bytes.is_empty() {
                warn(&format!("{} is of another build, scenario or bug; starting over", path.display()));
            }
            write_file(&path, header.as_bytes())?;
        }
        // A line that an interruption cut short is skipped, and its run is repeated.
        let lines = earlier.unwrap_or_default().split(|byte| *byte == b'\n');
        let runs =
            lines.filter_map(|line| serde_json::from_slice(line).ok()).map(|line: Line| (line.forks, line.outcome));
        let mut state = State { file: StateFile::open(path)?, runs: runs.collect() };
        if earlier.is_some() && !bytes.ends_with(b"\n") {
            state.file.write_line("")?;
        }
        Ok(state)
    }

    pub(super) fn get(&self, forks: &[Fork]) -> Option<&Outcome> {
        self.runs.get(forks)
    }

    pub(super) fn add(&mut self, forks: Vec<Fork>, outcome: Outcome) -> miette::Result<()> {
        let line = Line { forks, outcome };
        self.file.append(&line)?;
        self.runs.insert(line.forks, line.outcome);
        Ok(())
    }
}
