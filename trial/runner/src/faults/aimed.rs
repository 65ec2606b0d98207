//! `aimed`: the faults of `trial test`, for the user's simulated applications.
//!
//! A fault with a request is armed on the applications' wire, whose connection holds, fails or drops the message. What
//! it does to a process or to the cluster is injected here, as an ordinary fault.

use std::time::Duration;

use evidence::{Effect, What};
use scenarios::{Fault, FaultAction, FaultKind, NodeFault, Range, Scenario, Selector, Span, When};

use super::{Action as Step, Faults, PlannedFault, Undo, effects, words};
use crate::aimed::Armed;
use crate::aimed::words::{Action, Interception, Order, ProcessFault, RECEIVER};
use crate::nodes::Nodes;
use crate::view::ClusterView;
use crate::workload::application::{Hit, Wire, instances, parse_aimed};

/// What the faults need to reach the applications of a run.
pub(super) struct Aiming {
    pub(super) wire: Wire,
    scenario: Scenario,
    /// The names of all instances.
    instances: Vec<String>,
    /// The faults whose words are wrong, a sentence each.
    mistakes: Vec<String>,
}

impl Faults {
    pub(crate) fn aim_at(&mut self, wire: Wire, scenario: &scenarios::Spec) {
        let instances = instances(scenario);
        self.aiming = Some(Aiming { wire, scenario: scenario.base.clone(), instances, mistakes: Vec::new() });
    }

    /// The aimed faults that were to be injected and were not, a sentence each.
    pub(crate) fn missed_aims(&self) -> impl Iterator<Item = String> {
        let missed = self.without_effect().filter(|kind| matches!(kind, FaultAction::Aimed(aimed) if !aimed.optional));
        let mistakes = self.aiming.iter().flat_map(|aiming| aiming.mistakes.clone());
        mistakes.chain(missed.map(|words| format!("the fault '{words}' never met its request or its target")))
    }

    /// Arms the fault with this index, or begins it if it waits for no request.
    pub(super) fn arm(&mut self, index: usize, words: &str, nodes: &mut Nodes, view: &ClusterView) {
        let Some(aiming) = &mut self.aiming else { return };
        let order = parse_aimed(words, &aiming.instances).and_then(|order| match &order.action {
            // A transaction coordinator is known only once its producer has started.
            Action::Cluster { words, lasts } if !words.contains(words::TRANSACTION_COORDINATOR) => {
                aiming.cluster_fault(&words.replace(RECEIVER, "broker 1"), *lasts, view).map(|_| order.clone())
            }
            _ => Ok(order),
        });
        let Order { action, trigger } = match order {
            Ok(order) => order,
            Err(why) => return aiming.mistakes.push(format!("the fault '{words}' is invalid: {why}")),
        };
        self.faults[index].has_hit.get_or_insert(false);
        let Some((moment, trigger)) = trigger else { return self.begin_aimed(index, &action, None, nodes, view) };
        let (id, words, since) = (index as u32, words.to_owned(), nodes.world.now());
        aiming.wire.arm(Armed { id, words, since, moment, trigger, action });
    }

    /// Begins the faults that have met their requests.
    pub(super) fn begin_hits(&mut self, nodes: &mut Nodes, view: &ClusterView) {
        for Hit { armed, sender } in self.aiming.as_ref().map(|aiming| aiming.wire.take_hits()).unwrap_or_default() {
            self.begin_aimed(armed.id as usize, &armed.action, Some(&sender), nodes, view);
        }
    }

    pub(super) fn disarm_aimed(&self) {
        self.aiming.iter().for_each(|aiming| aiming.wire.disarm());
    }

    fn begin_aimed(
        &mut self,
        index: usize,
        action: &Action,
        sender: Option<&str>,
        nodes: &mut Nodes,
        view: &ClusterView,
    ) {
        let (Some(aiming), now) = (&self.aiming, nodes.world.now()) else { return };
        let targets = aiming.targets(action, sender);
        let of = Selector::Several(targets.iter().map(|name| Selector::application(name)).collect());
        let (delay, fault, lasts) = match *action {
            Action::Cluster { ref words, lasts } => {
                let fault = aiming.cluster_fault(words, lasts, view);
                if fault.and_then(|fault| self.begin_now(fault, nodes, view)).is_err() {
                    return;
                }
                (Duration::ZERO, None, Duration::ZERO)
            }
            Action::HoldAndKill { holds, down } => (holds, Some(NodeFault::Crash(of)), down),
            Action::Application(fault, _) => match fault {
                ProcessFault::Kill { down, .. } => (Duration::ZERO, Some(NodeFault::Crash(of)), down),
                ProcessFault::Restart { down, .. } => (Duration::ZERO, Some(NodeFault::Restart(of)), down),
                ProcessFault::Pause { lasts, .. } | ProcessFault::PauseProcess { lasts, .. } => {
                    (Duration::ZERO, Some(NodeFault::Pause(of)), lasts)
                }
            },
            Action::Intercept(Interception::Delay(time) | Interception::Late(time)) => (time, None, Duration::ZERO),
            _ => (Duration::ZERO, None, Duration::ZERO),
        };
        let (id, planned) = (self.take_id(), &mut self.faults[index]);
        planned.has_hit = Some(true);
        let names: Vec<String> = targets.iter().map(|name| format!("application {name}")).collect();
        let names = if names.is_empty() { "the cluster".into() } else { names.join(", ") };
        nodes.world.note(What::FaultBegan { id, text: format!("{}: {names}", planned.fault.kind) });
        effects::announce(id, Effect::Process, &[], nodes);
        self.active.insert(id, (index, Undo::Nothing));
        self.plan(now + delay, Step::End(id));
        if let Some(fault) = fault {
            let (when, lasts) = (When::At(Range::default()), Some(Range::exactly(lasts)));
            let fault = Fault { when, moment: None, kind: FaultKind::Node(fault), lasts, during: None }.into();
            let stream = nodes.world.stream(&format!("faults/aimed/{id}"));
            self.plan(now + delay, Step::Begin(self.faults.len()));
            self.faults.push(PlannedFault {
                fault,
                must_trigger: false,
                stream,
                until: now,
                ends: None,
                has_hit: None,
            });
        }
    }
}

impl Aiming {
    fn cluster_fault(&self, words: &str, lasts: Option<Span>, view: &ClusterView) -> Result<Fault, String> {
        words::parse(words, lasts, &self.scenario, view, "; or drop, delay, deliver, hold or fail")
    }

    /// The instances that a fault names, or else the sender of its request, or else all.
    fn targets(&self, action: &Action, sender: Option<&str>) -> Vec<String> {
        match (action, sender) {
            (Action::Application(_, Some(name)), _) => {
                let is_named = |one: &&String| *one == name || one.split_once('.').is_some_and(|(own, _)| own == name);
                self.instances.iter().filter(is_named).cloned().collect()
            }
            (Action::Application(fault, None), _) if let Some(copy) = fault.copy() => {
                self.instances.get(copy as usize - 1).into_iter().cloned().collect()
            }
            (_, Some(sender)) => vec![sender.to_owned()],
            (Action::Application(..), None) => self.instances.clone(),
            (_, None) => Vec::new(),
        }
    }
}
