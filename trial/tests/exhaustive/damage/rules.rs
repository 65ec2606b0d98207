//! The rules that a start on a damaged directory must keep (docs/internals/failures.md).

use std::collections::BTreeSet;

use model::{BatchHeader, Offset};

use super::files::{Damage, FOREIGN_CONTENT, Files};
use super::{Case, Restart, Served, Stopped, TOPICS, value};

/// The unit of the journal's checksums in this test, where every frame is small.
const FRAME: usize = 4096;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+));
        }
    };
}

pub(super) fn judge(stopped: &Stopped, case: &Case, restart: &Restart) -> Result<(), String> {
    let foreign = |files: &Files| files.values().filter(|bytes| *bytes == FOREIGN_CONTENT).count();
    ensure!(foreign(&restart.damaged) == foreign(&restart.files), "foreign files were removed");
    if let Some(refusal) = &restart.refusal {
        ensure!(stopped.disks.len() == 1 && case.path.contains("__cluster_metadata"), "the node stopped: {refusal}");
        ensure!(refusal.contains("`broker "), "the refusal names no command: {refusal}");
        ensure!(restart.is_metadata_suspect, "the doctor did not predict: {refusal}");
        for topic in TOPICS {
            let kept = intact(stopped, topic, &restart.files);
            ensure!(intact(stopped, topic, &restart.damaged).is_subset(&kept), "records of {topic} were deleted");
        }
        return Ok(());
    }
    let [Some(first), Some(second)] = &restart.served else { return Err("a partition did not recover".into()) };
    for ((topic, served), again) in TOPICS.into_iter().zip(first).zip(second) {
        judge_topic(stopped, case, restart, topic, served).map_err(|broken| format!("{topic}: {broken}"))?;
        let is_same = served.values.iter().eq(again.values.range(..served.end)) && again.end == served.end.plus(1);
        ensure!(is_same && !again.was_offline, "{topic}: the next start changed the log again");
    }
    Ok(())
}

fn judge_topic(stopped: &Stopped, case: &Case, restart: &Restart, topic: &str, served: &Served) -> Result<(), String> {
    let (name, logged) = (format!("{topic}-0"), |words: &str| restart.messages.contains(words));
    ensure!(served.values.iter().all(|(offset, found)| *found == value(topic, offset.0)), "a record was altered");
    let acknowledged = &stopped.batches[topic];
    let lost: BTreeSet<Offset> = acknowledged.keys().copied().filter(|one| !served.values.contains_key(one)).collect();
    let is_untouched = lost.is_empty() && !served.was_offline;

    // A directory without that checkpoint cannot be told from one that was rolled back.
    let is_rolled_back = case.path.ends_with("broker-epoch-checkpoint") && case.damage == Damage::Remove;
    let is_concerned =
        case.path.contains(&name) || case.path.contains("/journal") && topic == "orders" || is_rolled_back;
    ensure!(is_untouched || is_concerned && case.damage != Damage::AddForeign, "the damage spread here; lost {lost:?}");
    ensure!(!served.was_offline || logged("--unclean"), "offline, and no message names the remedy");
    let is_missing = case.damage == Damage::RemoveAll && case.path.ends_with(&name);
    if 1 < stopped.disks.len() {
        // Nothing tells the last in-sync replica how much it has lost, or that the others have it.
        let needs_election = stopped.is_last_in_sync && (is_rolled_back || is_missing);
        ensure!(lost.is_empty(), "lost {lost:?}, which other replicas had");
        ensure!(!served.was_offline || needs_election, "offline although other replicas are intact");
        let own = restart.files.iter().filter(|(path, _)| path.starts_with(&format!("data/{name}/")));
        let own = intact(stopped, topic, &own.map(|(path, bytes)| (path.clone(), bytes.clone())).collect());
        // A follower does not read its old segments, so only the doctor finds their damage.
        let is_unread = !logged("damaged") && restart.forecast.losses.contains_key(&name);
        ensure!(own.len() == acknowledged.len() || is_unread, "the replica is in sync, but has only {own:?}");
        return Ok(());
    }

    let (before, after) = (intact(stopped, topic, &restart.damaged), intact(stopped, topic, &restart.files));
    // The journal's entries count only with a marker in the partition's directory.
    for offset in lost.intersection(&before).filter(|_| !is_missing) {
        ensure!(
            after.contains(offset) && logged("set-aside"),
            "the intact record {offset} is neither served nor set aside"
        );
    }
    let is_torn = logged("invalid last frame") || logged("incomplete write");
    let is_reused = acknowledged.contains_key(&served.end);
    ensure!(lost.is_empty() || logged("lost") || is_torn, "silently lost {lost:?}");
    ensure!(
        !is_reused || logged("reused") || is_torn && stopped.lost_power,
        "offset {} was silently reused",
        served.end
    );

    let forecast = &restart.forecast;
    ensure!(
        served.was_offline == (forecast.incomplete.contains(&name) || is_missing),
        "the doctor predicted {forecast:?}"
    );
    let is_predicted =
        |offset: &&Offset| forecast.losses.get(&name).into_iter().flatten().any(|loss| loss.offsets.contains(offset));
    ensure!(
        acknowledged.keys().filter(is_predicted).eq(lost.range(..served.end)),
        "lost {lost:?}; the doctor predicted {forecast:?}"
    );
    Ok(())
}

/// The acknowledged batches that some file has byte for byte, found without the broker's code.
fn intact(stopped: &Stopped, topic: &str, files: &Files) -> BTreeSet<Offset> {
    let mut pieces: Vec<&[u8]> = Vec::new();
    for (path, bytes) in files {
        if let Some(original) = stopped.files.get(path).filter(|_| path.ends_with(".frames")) {
            // Frames of an earlier lap are obsolete, and so are entries whose marker the broker has removed.
            let has_marker = |frame: &[u8]| {
                let id = format!("{:016x}", u64::from_be_bytes(frame[16..24].try_into().unwrap()));
                stopped.files.keys().any(|path| path.contains(&id))
            };
            let is_valid = |(now, was): &(&[u8], &[u8])| now == was && was[4..12] == original[8..16] && has_marker(was);
            pieces.extend(bytes.chunks(FRAME).zip(original.chunks(FRAME)).filter(is_valid).map(|(now, _)| now));
        } else if path.ends_with(".log") {
            pieces.push(bytes);
        }
    }
    let suffixes = pieces.into_iter().flat_map(|bytes| (0..bytes.len()).map(move |at| &bytes[at..]));
    let found = suffixes.filter_map(|bytes| {
        let offset = BatchHeader::parse(bytes).ok()?.base_offset;
        bytes.starts_with(stopped.batches[topic].get(&offset)?).then_some(offset)
    });
    found.collect()
}
