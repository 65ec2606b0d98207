//! The stages of labs 6 and 7, and the records, faults and elections that a seed gives in each.

use sim::{Stream, Streams};

use self::FaultKind::{CutOff, Delay, Loss, NoController, PowerLoss, Repeat};

/// All times are multiples of it.
pub(super) const STEP_MS: u64 = 10;
/// The length of a fault that does not end.
pub(super) const FOR_GOOD_MS: u64 = 1_000_000_000;

const BURSTS: u64 = 100;
const BURST_MS: u64 = 1_500;

pub(in crate::lab) struct Stage {
    pub(in crate::lab) name: &'static str,
    /// False if only the logs are checked.
    pub(super) has_commits: bool,
    pub(super) elections: Elections,
    faults: &'static [FaultKind],
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Elections {
    /// There is no controller: broker 1 leads, and all brokers are in sync.
    None,
    /// Only while all logs are equal.
    Handovers,
    /// One, after the leader has failed for good. The longest log wins, so no follower has to truncate.
    One,
    /// Whenever the leader fails. The shortest log in sync wins.
    AfterFailures,
    /// Also at any other time.
    AnyTime,
}

pub(in crate::lab) static FOLLOWER_STAGES: [Stage; 4] = [
    Stage { name: "copy", has_commits: false, elections: Elections::None, faults: &[] },
    Stage { name: "commit", has_commits: true, elections: Elections::None, faults: &[] },
    Stage { name: "network", has_commits: true, elections: Elections::None, faults: &[Loss, Delay, Repeat] },
    Stage {
        name: "all-faults",
        has_commits: true,
        elections: Elections::None,
        faults: &[PowerLoss, PowerLoss, Loss, Delay, Repeat],
    },
];

pub(in crate::lab) static FAILOVER_STAGES: [Stage; 4] = [
    Stage { name: "handover", has_commits: true, elections: Elections::Handovers, faults: &[] },
    Stage { name: "failover", has_commits: true, elections: Elections::One, faults: &[] },
    Stage { name: "truncation", has_commits: true, elections: Elections::AfterFailures, faults: &[PowerLoss] },
    Stage {
        name: "all-faults",
        has_commits: true,
        elections: Elections::AnyTime,
        faults: &[PowerLoss, CutOff, NoController, Loss, Delay, Repeat],
    },
];

/// A time, and what happens then.
pub(super) type Step = (u64, Action);

/// A `choice` picks one of the brokers that qualify at that time.
#[derive(Clone, Copy)]
pub(super) enum Action {
    Produce {
        choice: usize,
    },
    Elect {
        choice: usize,
    },
    /// The choice 0 is the leader.
    Fault {
        choice: usize,
        kind: FaultKind,
        lasts_ms: u64,
        delay_ms: u64,
    },
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum FaultKind {
    PowerLoss,
    /// From the controller and the other brokers. The producer still reaches it.
    CutOff,
    NoController,
    /// This and the next two hit the messages to the broker.
    Loss,
    Delay,
    Repeat,
}

impl Stage {
    /// Sorted by time.
    pub(super) fn plan(&self, seed: u64) -> Vec<Step> {
        let random = &mut Streams::new(seed).stream(self.name);
        let has_bursts = self.elections == Elections::AnyTime && random.chance(0.5);
        let mut plan = if has_bursts { bursts(random) } else { self.spread(random) };
        plan.sort_by_key(|(time_ms, _)| *time_ms);
        plan
    }

    fn spread(&self, random: &mut Stream) -> Vec<Step> {
        let length_ms = if self.faults.is_empty() { 3_000 } else { 20_000 };
        let mut plan = Vec::new();
        for _ in 0..length_ms / 200 {
            plan.push((time(random, 0, length_ms), Action::Produce { choice: choice(random) }));
        }
        for _ in 0..length_ms * self.faults.len() as u64 / 2_000 {
            let Some(&kind) = random.pick(self.faults) else { break };
            let (choice, lasts_ms, delay_ms) =
                (random.below(4) as usize % 3, time(random, 50, 1_200), time(random, 100, 1_500));
            plan.push((time(random, 0, length_ms), Action::Fault { choice, kind, lasts_ms, delay_ms }));
        }
        let elections = match self.elections {
            Elections::None | Elections::One | Elections::AfterFailures => 0,
            Elections::Handovers => 3,
            Elections::AnyTime => length_ms / 500,
        };
        for _ in 0..elections {
            plan.push((time(random, 0, length_ms), Action::Elect { choice: choice(random) }));
        }
        if self.elections == Elections::One {
            let fault = Action::Fault { choice: 0, kind: PowerLoss, lasts_ms: FOR_GOOD_MS, delay_ms: 0 };
            plan.push((time(random, 500, length_ms), fault));
        }
        plan
    }
}

/// An old message does harm only if the log still ends as it did when the message was sent. So each burst has one
/// record, quick elections and late messages, and then a quiet time in which those arrive.
fn bursts(random: &mut Stream) -> Vec<Step> {
    let burst = |number| {
        let start_ms = number * BURST_MS + time(random, 0, 100);
        let steps = if random.chance(0.2) { leader_returns(random) } else { three_elections(random) };
        steps.into_iter().map(move |(time_ms, action)| (start_ms + time_ms, action))
    };
    (0..BURSTS).flat_map(burst).collect()
}

fn three_elections(random: &mut Stream) -> Vec<Step> {
    let (mut steps, mut now_ms) = (vec![(0, Action::Produce { choice: choice(random) })], 0);
    for (from_ms, end_ms) in [(20, 130), (100, 300), (100, 300)] {
        now_ms += time(random, from_ms, end_ms);
        steps.push((now_ms, Action::Elect { choice: choice(random) }));
        let (choice, lasts_ms) = (choice(random) % 3, time(random, 100, 400));
        let fault = fault(random, choice, &[Delay, Delay, Delay, Repeat, Loss, Loss], lasts_ms);
        steps.push((now_ms - time(random, 0, 30), fault));
    }
    steps
}

/// One follower gets the record, and truncates it under the other one. Then the first leader is elected again, and
/// must not rely on what that follower had shown before.
fn leader_returns(random: &mut Stream) -> Vec<Step> {
    let lacking = 1 + choice(random) % 2;
    vec![
        (0, fault(random, lacking, &[Loss], 250)),
        (0, Action::Produce { choice: 0 }),
        (time(random, 110, 240), fault(random, 0, &[Delay, Delay, Loss], 300)),
        (240, Action::Elect { choice: 0 }),
        (time(random, 380, 440), Action::Elect { choice: 1 }),
        (450, fault(random, 3 - lacking, &[Loss, CutOff], 700)),
    ]
}

fn fault(random: &mut Stream, choice: usize, kinds: &[FaultKind], lasts_ms: u64) -> Action {
    let kind = kinds[random.below(kinds.len() as u64) as usize];
    Action::Fault { choice, kind, lasts_ms, delay_ms: time(random, 200, 900) }
}

fn time(random: &mut Stream, from_ms: u64, end_ms: u64) -> u64 {
    random.between(from_ms..end_ms) / STEP_MS * STEP_MS
}

fn choice(random: &mut Stream) -> usize {
    random.below(6) as usize
}
