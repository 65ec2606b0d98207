//! What a scenario can watch besides the trace: I/O steps, truncations, partition changes and published state.
//!
//! A hook draws no randomness and takes no time, so a run that is only watched keeps its digest.

use std::sync::Arc;

use evidence::{NodeName, What};
use model::{Event, PartitionId, StateFields};

use crate::confined::Confined;
use crate::digest::NodeIndex;

/// What a process is about to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step<'a> {
    /// Change a file's bytes, length or name, or create or remove a file or directory.
    Write { path: &'a str },
    /// Complete the sync of a file or directory.
    Sync { path: &'a str },
    /// Write to a connection.
    Send { to: NodeIndex, length: usize },
}

/// The outcome of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepResult {
    /// It happens, unless the hook has ended the process.
    Proceed,
    /// A disk returns an I/O error. A message is lost, and its connection is reset.
    Fail,
}

/// A moment that matters for what survives a power loss.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum DurabilityEvent<'a> {
    /// A process starts. Anything may have happened to the disk since the last one.
    Started,
    /// The file or directory at this path is about to be created, removed, renamed, replaced or resized.
    NameChanges(&'a str),
    /// The sync of this file or directory is about to complete.
    SyncCompletes(&'a str),
    Witnessed(&'a Event),
}

pub(crate) type DurabilityHook = Box<dyn FnMut(NodeIndex, DurabilityEvent<'_>) -> Option<What> + Send>;
pub(crate) type StepHook = Box<dyn FnMut(NodeIndex, Step<'_>) -> StepResult + Send>;
pub(crate) type StateHook = Box<dyn FnMut(&NodeName, PartitionId, &dyn Fn() -> StateFields) + Send>;
pub(crate) type TruncationHook = Box<dyn FnMut(NodeIndex, PartitionId) + Send>;
pub(crate) type PartitionHook = Box<dyn FnMut(PartitionId) + Send>;

/// Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Hooks(Arc<Shared>);

#[derive(Default)]
struct Shared {
    step: Confined<Option<StepHook>>,
    state: Confined<Option<StateHook>>,
    truncation: Confined<Option<TruncationHook>>,
    partition: Confined<Option<PartitionHook>>,
    durability: Confined<Option<DurabilityHook>>,
}

impl Hooks {
    pub(crate) fn set_step(&self, hook: StepHook) {
        *self.0.step.lock() = Some(hook);
    }

    pub(crate) fn set_state(&self, hook: StateHook) {
        *self.0.state.lock() = Some(hook);
    }

    pub(crate) fn set_truncation(&self, hook: TruncationHook) {
        *self.0.truncation.lock() = Some(hook);
    }

    pub(crate) fn set_partition(&self, hook: PartitionHook) {
        *self.0.partition.lock() = Some(hook);
    }

    pub(crate) fn set_durability(&self, hook: DurabilityHook) {
        *self.0.durability.lock() = Some(hook);
    }

    /// Returns an entry for the trace. The caller must hold no lock of the disk.
    pub(crate) fn durability(&self, node: NodeIndex, event: DurabilityEvent<'_>) -> Option<What> {
        self.0.durability.lock().as_mut()?(node, event)
    }

    #[inline]
    pub(crate) fn watches_steps(&self) -> bool {
        self.0.step.lock().is_some()
    }

    /// The caller must hold no lock of the simulation, because the hook may crash nodes.
    #[inline]
    pub(crate) fn step(&self, node: NodeIndex, step: Step<'_>) -> StepResult {
        self.0.step.lock().as_mut().map_or(StepResult::Proceed, |hook| hook(node, step))
    }

    pub(crate) fn state(&self, node: &NodeName, partition: PartitionId, state: &dyn Fn() -> StateFields) {
        if let Some(hook) = &mut *self.0.state.lock() {
            hook(node, partition, state);
        }
    }

    pub(crate) fn truncation(&self, node: NodeIndex, partition: PartitionId) {
        if let Some(hook) = &mut *self.0.truncation.lock() {
            hook(node, partition);
        }
    }

    pub(crate) fn partition_changed(&self, partition: PartitionId) {
        if let Some(hook) = &mut *self.0.partition.lock() {
            hook(partition);
        }
    }

    /// A hook may hold the world that holds it.
    pub(crate) fn clear(&self) {
        let hooks = (self.0.step.lock().take(), self.0.state.lock().take(), self.0.truncation.lock().take());
        let others = (self.0.partition.lock().take(), self.0.durability.lock().take());
        drop((hooks, others));
    }
}
