//! The number of instances of a workload. Each has a node from the start, which stays down while it is not wanted.

use std::sync::atomic::Ordering;
use std::time::Duration;

use evidence::Recorder;

use super::{Nodes, Role};

const STOP_POLL: Duration = Duration::from_millis(100);

/// A `scale` fault that is active. The latest one of a workload counts.
#[derive(Clone, Copy)]
pub(super) struct Scaling {
    fault: u32,
    role: Role,
    to: u32,
}

impl Nodes {
    /// Returns the instances that start or stop.
    pub(crate) fn begin_scaling(&mut self, fault: u32, role: Role, to: u32, recorder: &Recorder) -> Vec<usize> {
        self.scalings.push(Scaling { fault, role, to });
        self.scale(role, recorder)
    }

    pub(crate) fn end_scaling(&mut self, fault: u32, recorder: &Recorder) {
        if let Some(place) = self.scalings.iter().position(|scaling| scaling.fault == fault) {
            let Scaling { role, .. } = self.scalings.remove(place);
            self.scale(role, recorder);
        }
    }

    fn scale(&self, role: Role, recorder: &Recorder) -> Vec<usize> {
        let to = self.scalings.iter().rfind(|scaling| scaling.role == role).map(|scaling| scaling.to);
        let mut changed = Vec::new();
        for (number, member) in (1..).zip((0..self.roles.len()).filter(|member| self.roles[*member] == role)) {
            let is_unwanted = to.map_or(self.members[member].spare.is_some(), |to| to < number);
            if self.members[member].is_unwanted.swap(is_unwanted, Ordering::Relaxed) == is_unwanted {
                continue;
            }
            changed.push(member);
            if is_unwanted {
                self.stop(member, recorder);
                continue;
            }
            let (nodes, closing) = (self.clone(), self.node(member).process());
            self.world.spawn(async move {
                while closing.is_some() && nodes.node(member).process() == closing {
                    nodes.world.sleep(STOP_POLL).await;
                }
                nodes.start_if_down(member);
            });
        }
        changed
    }
}
