//! The sticky assignor of tasks.
//!
//! Members' active task counts differ by at most one. Within that limit a task stays with its member, or else goes to a
//! process that has its state. No process gets a task twice, so too few processes mean fewer standby tasks.

use model::sorted::{SortedMap, SortedSet};
use model::streams::{Task, Tasks};

use crate::group::Name;

/// A member, with its last target.
pub(super) struct Candidate<'a> {
    pub(super) process: &'a Name,
    pub(super) had: &'a Tasks,
}

/// Returns the tasks of each candidate. `tasks` says of each whether it is stateful.
pub(super) fn assign(candidates: &[Candidate<'_>], tasks: &[(Task<'_>, bool)], standby_replicas: usize) -> Vec<Tasks> {
    if candidates.is_empty() {
        return Vec::new();
    }
    let mut draft = Draft::new(candidates, tasks);
    draft.assign_active();
    draft.assign_standby(standby_replicas.min(draft.threads.len() - 1));
    draft.members.into_iter().map(|member| member.tasks).collect()
}

/// Members, processes and tasks are indexes.
struct Draft<'a> {
    members: Vec<Member>,
    /// The members of each process.
    threads: Vec<Vec<usize>>,
    tasks: Vec<Placement<'a>>,
    by_load: SortedSet<Rank>,
}

/// A member's load, its position within its process, and the member. So equal loads alternate between processes.
type Rank = (usize, usize, usize);

struct Member {
    process: usize,
    rank: Rank,
    tasks: Tasks,
}

struct Placement<'a> {
    task: Task<'a>,
    is_stateful: bool,
    previous_active: Option<usize>,
    previous_standby: Vec<usize>,
    /// The processes that have it now, first the one where it is active.
    processes: Vec<usize>,
}

impl<'a> Draft<'a> {
    fn new(candidates: &[Candidate<'_>], tasks: &[(Task<'a>, bool)]) -> Draft<'a> {
        let placement = |&(task, is_stateful): &(Task<'a>, bool)| {
            (task, Placement { task, is_stateful, previous_active: None, previous_standby: vec![], processes: vec![] })
        };
        let mut placements: SortedMap<Task<'_>, Placement<'a>> = tasks.iter().map(placement).collect();
        let (mut processes, mut threads, mut members) = (SortedMap::new(), Vec::<Vec<usize>>::new(), Vec::new());
        for (member, Candidate { process, had }) in candidates.iter().enumerate() {
            let process = *processes.entry(*process).or_insert(threads.len());
            threads.resize(processes.len(), Vec::new());
            members.push(Member { process, rank: (0, threads[process].len(), member), tasks: Tasks::default() });
            threads[process].push(member);
            for task in had.active.iter() {
                placements.entry(task).and_modify(|known| known.previous_active = Some(member));
            }
            for task in had.standby.iter() {
                placements.entry(task).and_modify(|known| known.previous_standby.push(member));
            }
        }
        let by_load = members.iter().map(|member| member.rank).collect();
        Draft { members, threads, tasks: placements.into_values().collect(), by_load }
    }

    fn assign_active(&mut self) {
        let (share, mut extras) = (self.tasks.len() / self.members.len(), self.tasks.len() % self.members.len());
        // By partition, so that a member with too many tasks keeps some of each subtopology.
        let mut order: Vec<usize> = (0..self.tasks.len()).collect();
        order.sort_by_key(|&task| self.tasks[task].task.1);
        let preferences: [fn(&Draft<'a>, usize) -> Option<usize>; 3] = [
            |draft, task| draft.tasks[task].previous_active,
            |draft, task| draft.least_loaded(draft.tasks[task].previous_standby.iter().copied()),
            |draft, task| {
                let processes = draft.previous(task).map(|member| draft.members[member].process);
                draft.least_loaded(processes.flat_map(|process| draft.threads[process].iter().copied()))
            },
        ];
        for preference in preferences {
            order.retain(|&task| {
                let has_room = |member: &usize| self.load(*member) < share + extras.min(1);
                let Some(member) = preference(self, task).filter(has_room) else { return true };
                extras -= usize::from(self.load(member) == share);
                self.add(member, task);
                false
            });
        }
        order.sort_unstable();
        for task in order {
            let Some(&(.., member)) = self.by_load.first() else { return };
            self.add(member, task);
        }
    }

    fn assign_standby(&mut self, replicas: usize) {
        let stateful: Vec<usize> = (0..self.tasks.len()).filter(|&task| self.tasks[task].is_stateful).collect();
        let share = (self.tasks.len() + stateful.len() * replicas).div_ceil(self.members.len());
        for &task in &stateful {
            for member in self.previous(task).collect::<Vec<_>>() {
                if self.tasks[task].processes.len() <= replicas
                    && self.may_add(member, task)
                    && self.load(member) < share
                {
                    self.add(member, task);
                }
            }
        }
        for task in stateful {
            while self.tasks[task].processes.len() <= replicas {
                let mut by_load = self.by_load.iter().map(|&(.., member)| member);
                let Some(least) = by_load.find(|&member| self.may_add(member, task)) else { break };
                let is_as_good = |&member: &usize| self.may_add(member, task) && self.load(member) == self.load(least);
                let member = self.previous(task).find(is_as_good).unwrap_or(least);
                self.add(member, task);
            }
        }
    }

    /// The members that have the task's state.
    fn previous(&self, task: usize) -> impl Iterator<Item = usize> {
        self.tasks[task].previous_standby.iter().copied().chain(self.tasks[task].previous_active)
    }

    fn load(&self, member: usize) -> usize {
        self.members[member].rank.0
    }

    fn least_loaded(&self, members: impl Iterator<Item = usize>) -> Option<usize> {
        members.min_by_key(|&member| self.members[member].rank)
    }

    fn may_add(&self, member: usize, task: usize) -> bool {
        !self.tasks[task].processes.contains(&self.members[member].process)
    }

    /// The first copy of a task is the active one.
    fn add(&mut self, member: usize, task: usize) {
        let (Member { process, rank, tasks }, placement) = (&mut self.members[member], &mut self.tasks[task]);
        let role = if placement.processes.is_empty() { &mut tasks.active } else { &mut tasks.standby };
        role.insert(placement.task);
        placement.processes.push(*process);
        self.by_load.remove(rank);
        rank.0 += 1;
        self.by_load.insert(*rank);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Subtopology `0` is stateless and `1` is stateful. Each member is given as its process and its last target.
    fn run(members: &[(u8, Tasks)], partitions: i32, replicas: usize) -> Vec<Tasks> {
        let (ids, processes): ([Name; 2], Vec<Name>) =
            (["0".into(), "1".into()], members.iter().map(|(process, _)| process.to_string().into()).collect());
        let tasks: Vec<_> = ids.iter().flat_map(|id| (0..partitions).map(move |at| ((id, at), &**id == "1"))).collect();
        let candidates = members.iter().zip(&processes).map(|((_, had), process)| Candidate { process, had });
        assign(&candidates.collect::<Vec<_>>(), &tasks, replicas)
    }

    fn fresh(processes: &[u8], partitions: i32, replicas: usize) -> Vec<(u8, Tasks)> {
        let members: Vec<_> = processes.iter().map(|&process| (process, Tasks::default())).collect();
        processes.iter().copied().zip(run(&members, partitions, replicas)).collect()
    }

    #[test]
    fn few_tasks_are_spread_over_processes_before_threads() {
        let sizes: Vec<_> = fresh(&[0, 0, 1, 1], 1, 0).iter().map(|(_, tasks)| tasks.active.len()).collect();
        assert_eq!(sizes, [1, 0, 1, 0]);
    }

    #[test]
    fn the_task_of_a_member_that_left_goes_to_its_standby() {
        let mut members = fresh(&[0, 1, 2, 3], 4, 1);
        let (_, gone) = members.remove(0);
        let task = gone.active.iter().find(|(id, _)| &***id == "1").unwrap();
        let heir = members.iter().position(|(_, had)| had.standby.contains(task)).unwrap();
        assert!(run(&members, 4, 1)[heir].active.contains(task));
    }

    proptest! {
        #[test]
        fn assignments_are_complete_balanced_and_sticky(
            processes in prop::collection::vec(0..4_u8, 1..9),
            joining in prop::collection::vec(0..4_u8, 0..3),
            leaving in 0..3_usize,
            partitions in 1..12_i32,
            replicas in 0..3_usize,
        ) {
            let mut members = fresh(&processes, partitions, replicas);
            members.truncate(processes.len().saturating_sub(leaving).max(1));
            members.extend(joining.into_iter().map(|process| (process, Tasks::default())));
            let targets = run(&members, partitions, replicas);

            let active: BTreeSet<_> = targets.iter().flat_map(|tasks| tasks.active.iter()).collect();
            let sizes: Vec<_> = targets.iter().map(|tasks| tasks.active.len()).collect();
            prop_assert_eq!([active.len(), sizes.iter().sum()], [2 * partitions as usize; 2]);
            prop_assert!(sizes.iter().max().unwrap() - sizes.iter().min().unwrap() <= 1, "{:?}", sizes);

            let process_count = members.iter().map(|(process, _)| process).collect::<BTreeSet<_>>().len();
            for task in active {
                let holders = members.iter().zip(&targets).filter(|(_, tasks)| tasks.iter().any(|own| own == task));
                let copies = holders.map(|((process, _), _)| process).collect::<BTreeSet<_>>().len();
                prop_assert_eq!(copies, targets.iter().flat_map(Tasks::iter).filter(|own| *own == task).count());
                prop_assert_eq!(copies, if &**task.0 == "1" { process_count.min(1 + replicas) } else { 1 });
            }
            for ((_, had), target) in members.iter().zip(&targets) {
                let kept = target.active.filter(|task| had.active.contains(task)).len();
                prop_assert_eq!(kept, had.active.len().min(target.active.len()));
            }
        }
    }
}
