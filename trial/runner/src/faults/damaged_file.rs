//! `damaged_file`: stops a node, damages one of its files for good, and starts it at once, even if it can be elected.
//!
//! Fault model. The damage always leaves evidence: the last frame of a journal is spared, because damage there looks
//! like a torn write, and the power fails only after the file system has committed its names, sync markers included.
//! Another fault's power loss gives no such guarantee, if it hits the node while that runs.

use evidence::audit::Audit;
use evidence::{Excuse, Harm, What};
use scenarios::{Atlas, DamagedFile, FileDamage, StopKind};
use sim::{DirectoryCopy, Stream};
use storage::journal;

use super::damage_limits::Decision;
use super::effects::avoid;
use super::{FaultContext, Injected, damage_limits, intact_records};
use crate::nodes::Nodes;
use crate::view::ClusterView;

const EPOCH_FILE: &str = "/broker-epoch-checkpoint";
const SECTOR: usize = 512;
const JOURNAL_BLOCK: usize = 4096;

pub(super) struct Undo {
    fault: DamagedFile,
    members: Vec<usize>,
}

pub(super) fn begin(fault: &DamagedFile, mut context: FaultContext<'_>) -> Injected {
    let mut members = context.choose(&fault.of);
    let (nodes, recorder) = (&*context.nodes, context.recorder);
    members.retain(|&member| nodes.is_up(member) && !nodes.roles()[member].is_client());
    for &member in &members {
        // Another fault may cut the power while the node is down.
        nodes.node(member).disk().commit_names();
        if fault.stop != StopKind::Clean {
            nodes.node(member).note(Audit::DirectoriesSynced.into());
        }
        match fault.stop {
            StopKind::Clean => nodes.stop(member, recorder),
            StopKind::Crash => nodes.crash(member, recorder),
            StopKind::PowerLoss => nodes.power_loss(member, recorder),
            other => unreachable!("the simulator has no stop {other:?}"),
        }
    }
    Injected {
        targets: context.names(&members),
        undo: super::Undo::DamagedFile(Undo { fault: fault.clone(), members }),
    }
}

impl Undo {
    /// Returns what is left: the nodes that are still shutting down, or must wait. Other faults will start those in
    /// `held`.
    pub(super) fn undo(
        mut self,
        held: &[usize],
        nodes: &mut Nodes,
        view: &ClusterView,
        stream: &mut Stream,
    ) -> Option<Undo> {
        let is_due = |member: &mut usize| {
            !nodes.is_running(*member) && rollback_decision(&self.fault, *member, nodes, view) != Decision::MustWait
        };
        let stopped: Vec<usize> = self.members.extract_if(.., is_due).collect();
        for member in stopped {
            damage(&self.fault, member, nodes, view, stream);
            if !held.contains(&member) {
                nodes.start_if_down(member);
            }
        }
        (!self.members.is_empty()).then_some(self)
    }

    /// The faults end, so these nodes get no more time, and no damage.
    pub(super) fn finish_now(&mut self, nodes: &Nodes) {
        for node in self.members.drain(..).map(|member| nodes.node(member)) {
            node.note(What::Note { text: "has no file damaged, because the workload ended before the fault".into() });
            node.crash();
        }
    }

    /// The nodes that this fault keeps down.
    pub(super) fn held(&self, nodes: &Nodes) -> Vec<usize> {
        self.members.iter().copied().filter(|&member| !nodes.is_running(member)).collect()
    }
}

/// A directory without its broker epoch counts as rolled back, so the limits for the loss of a disk apply.
fn rollback_decision(fault: &DamagedFile, member: usize, nodes: &Nodes, view: &ClusterView) -> Decision {
    if fault.atlas == Atlas::On && fault.damage == FileDamage::Remove && fault.file.ends_with(EPOCH_FILE) {
        damage_limits::may_lose_a_disk(member, |_| true, nodes, view).0
    } else {
        Decision::MayStart
    }
}

fn damage(fault: &DamagedFile, member: usize, nodes: &mut Nodes, view: &ClusterView, stream: &mut Stream) {
    let node = nodes.node(member).clone();
    let mut copies: Vec<_> =
        nodes.log_dirs(member).into_iter().map(|root| (node.disk().copy_directory(&root), root)).collect();
    let mut candidates = Vec::new();
    for (number, (copy, _)) in copies.iter_mut().enumerate() {
        for (index, (path, bytes)) in copy.files_mut().iter().enumerate() {
            if fault.matches(path) && !bytes.is_empty() {
                candidates.push((number, index, path.clone()));
            }
        }
    }
    if candidates.is_empty() {
        return node.note(What::Note { text: format!("has no file {:?} to damage", fault.file) });
    }
    if fault.atlas == Atlas::On {
        for (excuse, parts) in spared(member, nodes, view) {
            if 0 < candidates.extract_if(.., |(.., path)| parts.iter().any(|part| path.contains(part))).count() {
                avoid(excuse, member, nodes);
            }
        }
    }
    let Some((number, index, path)) = stream.pick(&candidates) else { return };
    let (copy, root) = &mut copies[*number];
    if path.ends_with(".frames") && matches!(fault.damage, FileDamage::Flip | FileDamage::Zero | FileDamage::Shorten) {
        avoid(Excuse::JournalEndSpared, member, nodes);
    }
    let position = change(copy, *index, fault.damage, stream);
    node.disk().replace_directory(root, copy);
    if let Some(position) = position {
        let harm = if fault.damage == FileDamage::Flip { Harm::Rotted } else { Harm::Lost };
        let is_journaled =
            |log: &&String| path.ends_with(".frames") && journal::is_used_by(&node.disk().look(), log).unwrap_or(false);
        let journaled = copy.directories().iter().filter(is_journaled).map(|log| format!("{log}/"));
        for file in std::iter::once(path.clone()).chain(journaled) {
            // The disk takes the replaced files for intact ones.
            let is_hit = |name: &_| file.starts_with(&format!("{}/", nodes.log_directory(member, name)));
            for name in view.partitions().map(|(name, _)| name).filter(is_hit) {
                if file.ends_with(".log") {
                    nodes.mark_segment_damaged(member, name.clone());
                }
                nodes.mark_log_reset(member, name);
            }
            node.note(What::DiskHurt { harm, file, position: position as u64, length: 1 });
        }
    }
    node.note(intact_records::inspect(nodes, view));
}

/// Parts of the paths of files that the cluster cannot do without, by the reason.
fn spared(member: usize, nodes: &mut Nodes, view: &ClusterView) -> [(Excuse, Vec<String>); 2] {
    let (allowed, _) = damage_limits::spare_logs(member, nodes, view);
    let logs = view.partitions().map(|(name, _)| nodes.log_directory(member, &name));
    let last_copies = logs.filter(|log| !allowed.contains(log) && nodes.node(member).disk().has_directory(log));
    let mut of_logs: Vec<String> = last_copies.map(|log| format!("{log}/")).collect();
    if !of_logs.is_empty() {
        of_logs.extend(["/journal/", EPOCH_FILE].map(String::from));
    }
    let mut of_quorum = Vec::new();
    if !nodes.may_lose_quorum_state(member, view) {
        of_quorum.extend(["/__cluster_metadata-0/", "/quorum-state"].map(String::from));
    }
    [(Excuse::LastCopySpared, of_logs), (Excuse::VoterDiskSpared, of_quorum)]
}

/// Returns where the damage begins, if the file has any.
fn change(copy: &mut DirectoryCopy, index: usize, damage: FileDamage, stream: &mut Stream) -> Option<usize> {
    let (path, bytes) = &mut copy.files_mut()[index];
    let end = if path.ends_with(".frames") { last_frame(bytes) } else { bytes.len() };
    // Most of a journal is padding.
    let used: Vec<usize> = (0..end).filter(|&at| bytes[at] != 0 || end == bytes.len()).collect();
    let at = *stream.pick(&used)?;
    match damage {
        FileDamage::Flip => bytes[at] ^= 1 << stream.below(8),
        FileDamage::Zero => bytes[at..end.min(at + SECTOR)].fill(0),
        FileDamage::Shorten => bytes.truncate(at),
        FileDamage::Empty => bytes.clear(),
        FileDamage::Remove => _ = copy.files_mut().remove(index),
        FileDamage::Foreign => {
            let name = format!("{}/notes.{}", path.rsplit_once('/')?.0, stream.bits());
            copy.files_mut().push((format!("{name}.tmp"), b"notes".to_vec()));
            copy.add_directory(format!("{name}.d.tmp"));
            return None;
        }
        other => unreachable!("the simulator has no damage {other:?}"),
    }
    Some(if matches!(damage, FileDamage::Empty | FileDamage::Remove) { 0 } else { at })
}

/// The position of the last complete frame of a journal file's current lap, or the one before: the last may be torn.
fn last_frame(bytes: &[u8]) -> usize {
    let frames = (0..bytes.len()).step_by(JOURNAL_BLOCK).filter(|at| bytes.get(at + 4..at + 12) == bytes.get(8..16));
    frames.rev().nth(1).unwrap_or(JOURNAL_BLOCK.min(bytes.len()))
}
