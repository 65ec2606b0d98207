//! Three brokers under a plan: its faults, its producer, and the calls of the student's replicas.

use std::collections::VecDeque;

use reports::internal::LabChange;

use super::broker::{BrokerId, Record};
use super::controller::Leadership;
use super::network::Network;
use super::plan::{Action, FOR_GOOD_MS, FaultKind, STEP_MS, Stage, Step};
use super::rules::Fate;
use crate::lab::story::{PRODUCER, Story, seconds};

pub(super) const BROKERS: [BrokerId; 3] = [1, 2, 3];
const TICK_MS: u64 = 100;
/// After the last fault, the controller has elected a leader within this time.
const CALM_AFTER_MS: u64 = 500;

/// Calls the student's replica on a broker.
pub(super) type Replicas<'a> = &'a mut dyn FnMut(&mut Cluster, BrokerId, Input);

#[derive(Clone, Copy)]
pub(super) enum Input {
    Start,
    Election,
    Produce(Record),
    Tick,
    Message { from: BrokerId, number: usize },
}

pub(super) struct Cluster {
    pub(super) story: Story,
    pub(super) stage: &'static Stage,
    steps: VecDeque<Step>,
    nodes: [Node; 3],
    /// The controller's, which decides what counts as committed.
    pub(super) leadership: Leadership,
    /// The choices of the elections that are due.
    pub(super) elections: VecDeque<usize>,
    pub(super) network: Network,
    faults: Vec<Fault>,
    /// Of each record, by its number.
    pub(super) fates: Vec<Fate>,
    /// How often a log, a high watermark or an acknowledgement has changed, and when it last did.
    pub(super) changes: u64,
    pub(super) changed_ms: u64,
    /// The broker whose replica was called last.
    pub(super) acting: BrokerId,
}

#[derive(Default)]
pub(super) struct Node {
    pub(super) is_up: bool,
    pub(super) log: Vec<Record>,
    pub(super) high_watermark: usize,
    /// What it has last heard from the controller, and when.
    pub(super) view: Leadership,
    pub(super) heard_ms: u64,
    /// The records that it has got as the leader, in this epoch and since it started, and not acknowledged.
    pub(super) owed: Vec<Record>,
}

struct Fault {
    broker: BrokerId,
    kind: FaultKind,
    until_ms: u64,
    delay_ms: u64,
}

impl Cluster {
    pub(super) fn new(stage: &'static Stage, plan: &[Step]) -> Cluster {
        let mut story = Story::default();
        story.draw(1, LabChange::Elected { epoch: 0, in_sync: BROKERS.into() });
        Cluster {
            story,
            stage,
            steps: plan.iter().copied().collect(),
            nodes: Default::default(),
            leadership: Leadership::default(),
            elections: VecDeque::new(),
            network: Network::default(),
            faults: Vec::new(),
            fates: Vec::new(),
            changes: 0,
            changed_ms: 0,
            acting: 1,
        }
    }

    pub(super) fn node(&self, id: BrokerId) -> &Node {
        &self.nodes[id - 1]
    }

    pub(super) fn node_mut(&mut self, id: BrokerId) -> &mut Node {
        &mut self.nodes[id - 1]
    }

    /// The delay of such a fault, if the broker has one now.
    pub(super) fn fault(&self, id: BrokerId, kind: FaultKind) -> Option<u64> {
        self.faults.iter().find(|fault| fault.broker == id && fault.kind == kind).map(|fault| fault.delay_ms)
    }

    /// Plays the plan. Then it sends one more record without faults, and waits until all brokers have committed it.
    pub(super) fn run(&mut self, replicas: Replicas<'_>) {
        let end = |(time_ms, action): &Step| match *action {
            Action::Fault { lasts_ms, delay_ms, .. } if lasts_ms != FOR_GOOD_MS => time_ms + lasts_ms + delay_ms,
            Action::Fault { .. } | Action::Produce { .. } | Action::Elect { .. } => *time_ms,
        };
        let calm_ms = self.steps.iter().map(end).max().map_or(0, |end_ms| end_ms + CALM_AFTER_MS);
        let mut has_sent_last = false;
        while !self.story.is_complete && self.story.broken_rule().is_none() {
            self.step(replicas);
            if calm_ms <= self.story.now_ms {
                if !has_sent_last && self.elections.is_empty() {
                    self.produce(replicas, 0);
                    has_sent_last = true;
                }
                self.check_progress(calm_ms);
                self.story.is_complete &= has_sent_last;
            }
            self.story.now_ms += STEP_MS;
        }
    }

    fn step(&mut self, replicas: Replicas<'_>) {
        let (now_ms, mut sends) = (self.story.now_ms, Vec::new());
        self.faults.retain(|fault| now_ms < fault.until_ms);
        while let Some((_, action)) = self.steps.pop_front_if(|(time_ms, _)| *time_ms <= now_ms) {
            match action {
                Action::Produce { choice } => sends.push(choice),
                Action::Elect { choice } => self.elections.push_back(choice),
                Action::Fault { choice, kind, lasts_ms, delay_ms } => {
                    let broker = (self.leadership.leader - 1 + choice) % 3 + 1;
                    self.begin(Fault { broker, kind, until_ms: now_ms + lasts_ms, delay_ms });
                }
            }
        }
        self.control();
        for id in BROKERS {
            self.inform(replicas, id);
        }
        for choice in sends {
            self.produce(replicas, choice);
        }
        self.deliver(replicas);
        for id in BROKERS {
            // The brokers tick at different moments, so that one follower is ahead of the other.
            if self.node(id).is_up && now_ms % TICK_MS == 30 * id as u64 {
                self.call(replicas, id, Input::Tick);
            }
        }
    }

    fn begin(&mut self, fault: Fault) {
        let Fault { broker, kind, until_ms, delay_ms } = fault;
        self.faults.push(fault);
        let (delay, lasts) = (seconds(delay_ms), seconds(until_ms - self.story.now_ms));
        let text = match kind {
            FaultKind::PowerLoss => {
                if std::mem::take(&mut self.node_mut(broker).is_up) {
                    let text = format!("broker {broker} loses power");
                    self.story.note(broker, LabChange::Down { label: "no power" }, text);
                }
                return;
            }
            FaultKind::CutOff => format!("broker {broker} is cut off from the controller and the other brokers"),
            FaultKind::NoController => format!("broker {broker} is cut off from the controller"),
            FaultKind::Loss => format!("messages to broker {broker} are lost"),
            FaultKind::Delay => format!("messages to broker {broker} arrive {delay} late"),
            FaultKind::Repeat => format!("messages to broker {broker} arrive a second time {delay} later"),
        };
        self.story.note(broker, LabChange::Fault { until_ms }, format!("for {lasts}, {text}"));
    }

    /// Starts a broker whose power is back, and tells it what the controller has decided.
    fn inform(&mut self, replicas: Replicas<'_>, id: BrokerId) {
        if self.fault(id, FaultKind::PowerLoss).is_some() {
            return;
        }
        let known = self.node(id).view.epoch;
        if self.reaches_controller(id) && self.node(id).view != self.leadership {
            self.node_mut(id).view = self.leadership.clone();
        }
        let Leadership { epoch, leader, .. } = self.node(id).view;
        let role = if leader == id { "leads".into() } else { format!("follows broker {leader}") };
        let change = LabChange::Role { epoch, is_leader: leader == id };
        let input = if !self.node(id).is_up {
            if 0 < self.story.now_ms {
                self.story.note(id, LabChange::Up, format!("broker {id} starts, and {role} in epoch {epoch}"));
            }
            self.story.draw(id, change);
            self.story.draw(id, LabChange::HighWatermark(0));
            (self.node_mut(id).is_up, self.node_mut(id).high_watermark) = (true, 0);
            Input::Start
        } else if known != epoch {
            self.story.note(id, change, format!("broker {id} learns that it {role} in epoch {epoch}"));
            Input::Election
        } else {
            return;
        };
        self.node_mut(id).owed.clear();
        self.call(replicas, id, input);
    }

    /// To one of the brokers that believe they lead, unless a handover is waiting for the logs to become equal.
    fn produce(&mut self, replicas: Replicas<'_>, choice: usize) {
        let leads = |id: &BrokerId| self.node(*id).is_up && self.node(*id).view.leader == *id;
        let leaders: Vec<BrokerId> = BROKERS.into_iter().filter(leads).collect();
        if leaders.is_empty() || !self.elections.is_empty() {
            return;
        }
        let id = leaders[choice % leaders.len()];
        let record = Record { number: self.fates.len(), epoch: self.node(id).view.epoch };
        self.fates.push(Fate::default());
        self.node_mut(id).owed.push(record);
        self.changed_ms = self.story.now_ms;
        let text = format!("the producer sends {} to broker {id}", record.name());
        self.story.note(PRODUCER, LabChange::Sent { record: record.number }, text);
        self.call(replicas, id, Input::Produce(record));
    }

    pub(super) fn call(&mut self, replicas: Replicas<'_>, id: BrokerId, input: Input) {
        if self.story.broken_rule().is_none() {
            let (before, changes) = (self.node(id).high_watermark, self.changes);
            self.acting = id;
            replicas(self, id, input);
            if before != self.node(id).high_watermark || changes != self.changes {
                self.check_high_watermark(id, before, input);
            }
        }
    }
}
