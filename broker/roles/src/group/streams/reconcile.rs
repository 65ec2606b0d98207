//! Moves one member towards its target: it first revokes tasks, and then gets those that others have released.
//!
//! A task that only changes between active and standby stays with its member, so that the client keeps its state store.

use model::Planted;
use model::streams::{Task, Tasks};

use super::{CurrentTasks, StreamsGroup};
use crate::group::{Name, Progress};

impl StreamsGroup {
    /// The next state of a member that reports `owned`; none if it stays as it is.
    pub(super) fn reconciled(
        &self,
        id: &Name,
        current: &CurrentTasks,
        owned: Option<&Tasks>,
        planted: Planted,
    ) -> Option<CurrentTasks> {
        // Before the first assignment, members wait in epoch 1.
        let (target_epoch, nothing) = (self.target_epoch().max(1), Tasks::default());
        let may_own = |tasks: &Tasks| !tasks.is_empty() && owned.is_none_or(|owned| owned.overlaps(tasks));
        let epoch_while_revoking = match current.progress {
            Progress::Stable if current.epoch == target_epoch => return None,
            Progress::Unrevoked if may_own(&current.revoking) => return None,
            Progress::Unrevoked => current.epoch.saturating_add(1),
            Progress::Stable | Progress::Unreleased => current.epoch,
        };
        let target = self.logged.targets.get(id).unwrap_or(&nothing);
        let as_standby = |standby| Tasks { standby, ..Tasks::default() };
        let unwanted = current.assigned.without(target).without(&as_standby(target.active.clone()));
        let kept = current.assigned.without(&unwanted);
        let wanted = target.without(&kept);
        let (epoch, progress, assigned, revoking) = if may_own(&unwanted) {
            let demoted = as_standby(wanted.standby.filter(|task| unwanted.active.contains(task)));
            let released = self.released(id, &demoted, planted);
            (epoch_while_revoking, Progress::Unrevoked, kept.with(&released), unwanted)
        } else {
            let released = self.released(id, &wanted, planted);
            let progress = if released == wanted { Progress::Stable } else { Progress::Unreleased };
            (target_epoch, progress, kept.without(&as_standby(released.active.clone())).with(&released), nothing)
        };
        let with_epoch = |(subtopology, partition): Task<'_>| {
            let is_kept = current.assigned.active.contains((subtopology, partition));
            let task = (subtopology.clone(), partition);
            let since = current.task_epochs.get(&task).copied().filter(|_| is_kept);
            (task, since.unwrap_or(target_epoch))
        };
        let task_epochs = assigned.active.iter().chain(revoking.active.iter()).map(with_epoch).collect();
        Some(CurrentTasks { epoch, previous_epoch: current.epoch, progress, assigned, revoking, task_epochs })
    }

    /// Those of `wanted` that no other member is in the way of.
    fn released(&self, id: &Name, wanted: &Tasks, planted: Planted) -> Tasks {
        let process = |id: &Name| self.logged.members.get(id).map(|member| &member.process);
        let is_in_own_process = |task: Task<'_>| {
            self.holders_of(task).any(|holder| holder != id && process(holder) == process(id))
                && !model::planted!(
                    planted,
                    "streams-task-twice-in-process",
                    missing: "A thread gets a task only after the other threads of its process have released it.",
                    had: "a mutant of Trial's broker",
                    breaks: "two threads of an application use one state directory",
                )
        };
        let is_active_elsewhere = |task: Task<'_>| {
            let mut others = self.holders_of(task).filter(|holder| *holder != id).map(|id| &self.logged.current[id]);
            others.any(|other| other.assigned.active.contains(task) || other.revoking.active.contains(task))
                && !model::planted!(
                    planted,
                    "streams-task-before-revocation",
                    missing: "A member gets an active task only after its last owner has revoked it or left.",
                    had: "a mutant of Trial's broker",
                    breaks: "two members of a streams group process the same records",
                )
        };
        let released = Tasks {
            active: wanted.active.filter(|task| !is_in_own_process(task) && !is_active_elsewhere(task)),
            standby: wanted.standby.filter(|task| !is_in_own_process(task)),
        };
        if released != *wanted {
            model::reached!("a streams task waited for its release");
        }
        released
    }

    pub(super) fn holders_of(&self, (subtopology, partition): Task<'_>) -> impl Iterator<Item = &Name> + use<'_> {
        let holders = self.holders.get(subtopology).into_iter();
        let from_here = holders.flat_map(move |holders| holders.range((partition, Name::default())..));
        from_here.take_while(move |(held, _)| *held == partition).map(|(_, id)| id)
    }
}
