//! Three replicas over random schedules.

use std::collections::{BTreeMap, VecDeque};

use proptest::prelude::*;

use super::*;

/// What may happen to three replicas; brokers by index.
#[derive(Clone, Copy, Debug)]
enum Turn {
    Produce(usize),
    Sync(usize),
    /// A whole fetch of one follower from whom it believes to lead, and what it does with the answer.
    Fetch(usize),
    /// A follower's fetch is held back, and the follower reconnects.
    Hold(usize),
    /// The oldest such fetch is heard after all.
    Deliver,
    /// A producer's batch leaves a gap, says this broker.
    Misfit(usize),
    /// The controller learns of the latest proposal, and everybody of the metadata.
    Elect(usize),
    Learn(usize),
    LosePower(usize),
    Shrink,
    Grow(usize),
}

fn turn() -> impl Strategy<Value = Turn> {
    let broker = 0..3_usize;
    prop_oneof![
        4 => broker.clone().prop_map(Turn::Produce),
        4 => broker.clone().prop_map(Turn::Sync),
        8 => broker.clone().prop_map(Turn::Fetch),
        1 => broker.clone().prop_map(Turn::Hold),
        1 => Just(Turn::Deliver),
        4 => broker.clone().prop_map(Turn::Misfit),
        1 => broker.clone().prop_map(Turn::Elect),
        4 => broker.clone().prop_map(Turn::Learn),
        1 => broker.clone().prop_map(Turn::LosePower),
        1 => Just(Turn::Shrink),
        2 => broker.prop_map(Turn::Grow),
    ]
}

/// The controller's part, reduced to what the replicas need of it.
struct Metadata {
    leader: usize,
    leader_epoch: i32,
    partition_epoch: i32,
    in_sync: Vec<BrokerId>,
}

struct Three {
    brokers: Vec<Bench>,
    metadata: Metadata,
    /// Epochs of committed records, in order.
    committed: Vec<i32>,
    clock: u64,
    /// When each leader last answered each follower on their connection.
    answered: BTreeMap<(usize, usize), Time>,
    /// Fetches that were sent and not heard yet, by leader.
    held: VecDeque<(usize, FollowerFetch)>,
    /// Had the broker's log all that was committed when a batch left a gap there?
    misfits: BTreeMap<(usize, Ticket), bool>,
}

impl Three {
    fn new(planted: Planted) -> Three {
        let brokers = [LEADER, FOLLOWER, OTHER].map(|id| Bench::planted(id, planted)).into();
        let in_sync = vec![LEADER, FOLLOWER, OTHER];
        let mut three = Three {
            brokers,
            metadata: Metadata { leader: 0, leader_epoch: 0, partition_epoch: 0, in_sync },
            committed: vec![],
            clock: 0,
            answered: BTreeMap::new(),
            held: VecDeque::new(),
            misfits: BTreeMap::new(),
        };
        (0..3).for_each(|broker| three.learn(broker));
        three
    }

    fn learn(&mut self, broker: usize) {
        let Metadata { leader, leader_epoch, partition_epoch, in_sync } = &self.metadata;
        let leader = self.brokers[*leader].local;
        let outputs = self.brokers[broker].assign(leader, *leader_epoch, *partition_epoch, in_sync);
        self.note(broker, &outputs);
    }

    /// Judges what `broker` committed, and what it told producers.
    fn note(&mut self, broker: usize, outputs: &[Output]) {
        for output in outputs {
            if let Output::Reply { ticket, result: Err(Refusal::OutOfSequence(_)) } = output {
                assert!(self.misfits[&(broker, *ticket)], "a leader that lacked what was committed spoke for the log");
            }
            if let Output::HighWatermark { to } = output {
                let own = &self.brokers[broker].records[..to.0 as usize];
                let both = own.len().min(self.committed.len());
                assert_eq!(own[..both], self.committed[..both], "two committed prefixes differ");
                if self.committed.len() < own.len() {
                    self.committed = own.to_vec();
                }
            }
        }
    }

    /// What `follower` asks now, and of whom.
    fn ask(&self, follower: usize) -> Option<(usize, FollowerFetch)> {
        let epochs = self.brokers[follower].epochs();
        let bench = &self.brokers[follower];
        if bench.safe < bench.records.len() {
            return None; // Its shell syncs first.
        }
        let end = bench.end();
        let log = LogView { start: Offset(0), end, safe_end: end, epochs: &epochs };
        let position = bench.replica.fetch_position(log)?;
        let leader = position.leader.0 as usize - 1;
        let fetch = FollowerFetch {
            replica: bench.local,
            broker_epoch: BrokerEpoch(1),
            leader_epoch: position.leader_epoch,
            offset: position.offset,
            last_epoch: position.last_epoch,
            log_start: position.log_start,
            sent_after: self.answered.get(&(leader, follower)).copied(),
        };
        Some((leader, fetch))
    }

    fn fetch(&mut self, follower: usize) {
        let Some((leader, position)) = self.ask(follower) else { return };
        let outputs = self.brokers[leader].step(Input::Fetch(position));
        self.answered.insert((leader, follower), Time(self.clock));
        self.note(leader, &outputs);
        let refused = outputs.iter().find_map(|output| match output {
            Output::FetchRefused(refusal) => Some(*refusal),
            _ => None,
        });
        let answer = match refused {
            Some(Refusal::Diverging { epoch, end }) => {
                Input::Diverging { leader_epoch: position.leader_epoch, epoch, end, leader_start: Some(Offset::ZERO) }
            }
            Some(_) => return,
            None => {
                let from = position.offset.0 as usize;
                let new = self.brokers[leader].records[from..].to_vec();
                let leader_high_watermark = self.brokers[leader].replica.high_watermark();
                self.brokers[follower].records.extend(new);
                Input::FollowerAppended { leader_high_watermark }
            }
        };
        let outputs = self.brokers[follower].step(answer);
        self.note(follower, &outputs);
    }

    fn take(&mut self, turn: Turn) {
        self.clock += 1;
        self.brokers.iter_mut().for_each(|bench| bench.now = Time(self.clock));
        match turn {
            Turn::Produce(broker) => {
                if let Ok(outputs) = self.brokers[broker].produce_unsynced(1, Acks::All) {
                    self.note(broker, &outputs);
                }
            }
            Turn::Sync(broker) => {
                let outputs = self.brokers[broker].sync();
                self.note(broker, &outputs);
            }
            Turn::Fetch(broker) => self.fetch(broker),
            Turn::Hold(broker) => {
                if let Some((leader, fetch)) = self.ask(broker) {
                    self.held.push_back((leader, fetch));
                    self.answered.remove(&(leader, broker));
                }
            }
            Turn::Deliver => {
                if let Some((leader, fetch)) = self.held.pop_front() {
                    let outputs = self.brokers[leader].step(Input::Fetch(fetch));
                    self.note(leader, &outputs);
                }
            }
            Turn::Misfit(broker) => {
                let bench = &mut self.brokers[broker];
                let is_the_log = bench.records.starts_with(&self.committed);
                self.misfits.insert((broker, Ticket(bench.next_ticket)), is_the_log);
                let outputs = bench.misfit();
                self.note(broker, &outputs);
            }
            Turn::Elect(broker) => {
                if self.metadata.in_sync.contains(&self.brokers[broker].local) {
                    self.metadata.leader = broker;
                    self.metadata.leader_epoch += 1;
                    self.metadata.partition_epoch += 1;
                }
            }
            Turn::Learn(broker) => self.learn(broker),
            Turn::LosePower(broker) => {
                let bench = &mut self.brokers[broker];
                bench.records.truncate(bench.safe);
                self.answered.retain(|&(leader, follower), _| leader != broker && follower != broker);
                self.held.retain(|&(leader, _)| leader != broker);
                bench.replica =
                    Replica::new(PARTITION, bench.local, Duration::from_secs(10), bench.replica.planted, Offset(0));
                // Its new registration ends the old leadership: the same epoch must not write the same offset twice.
                if self.metadata.leader == broker {
                    let heir = self.metadata.in_sync.iter().find(|id| id.0 as usize - 1 != broker);
                    self.metadata.leader = heir.map_or(broker, |id| id.0 as usize - 1);
                    self.metadata.leader_epoch += 1;
                    self.metadata.partition_epoch += 1;
                }
                self.learn(broker);
            }
            Turn::Shrink => {
                let leader = self.brokers[self.metadata.leader].local;
                let brokers = &self.brokers;
                if let Some(out) = brokers.iter().map(|bench| bench.local).find(|&id| id != leader)
                    && self.metadata.in_sync.len() > 2
                {
                    self.metadata.in_sync.retain(|&id| id != out);
                    self.metadata.partition_epoch += 1;
                }
            }
            Turn::Grow(broker) => {
                // The controller takes what the leader of its current state proposes, and nothing else.
                let leader = self.metadata.leader;
                let (local, state) = (self.brokers[broker].local, &mut self.brokers[leader].replica);
                let is_current = state.partition_epoch.0 == self.metadata.partition_epoch;
                let is_proposed = state.leader_state().is_some_and(|leader| leader.in_sync_at_most.contains(local));
                if is_current && is_proposed && !self.metadata.in_sync.contains(&local) {
                    self.metadata.in_sync.push(local);
                    self.metadata.partition_epoch += 1;
                }
            }
        }
        self.check();
    }

    /// Every electable replica has all committed records (StrongIsr in the specifications of KIP-320), and no replica
    /// serves any other record to a consumer.
    fn check(&self) {
        for bench in &self.brokers {
            let read = |replica: &Replica, log: LogView<'_>| {
                let none = LeaderEpoch::NONE;
                let fetch = ConsumerFetch { leader_epoch: none, offset: log.start, last_epoch: none };
                replica.admit_read_near(log, &fetch, Offset::ZERO)
            };
            if let Ok(end) = bench.with_log(read) {
                assert!(self.committed.starts_with(&bench.records[..end.0 as usize]), "shown, and not committed");
            }
        }
        for id in &self.metadata.in_sync {
            let bench = &self.brokers[id.0 as usize - 1];
            assert!(bench.records.starts_with(&self.committed), "broker {id} is in sync and lacks a committed record");
            assert!(self.committed.len() <= bench.safe, "broker {id} is in sync and could lose a committed record");
        }
    }
}

/// The first of many fixed schedules that breaks a promise.
fn is_caught(planted: Planted) -> bool {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    let mut runner = TestRunner::deterministic();
    (0..4000).any(|_| {
        let turns = proptest::collection::vec(turn(), 200).new_tree(&mut runner).unwrap().current();
        std::panic::catch_unwind(|| {
            let mut three = Three::new(planted);
            turns.iter().for_each(|&turn| three.take(turn));
        })
        .is_err()
    })
}

#[test]
fn planted_bugs_of_replication_are_caught() {
    for bug in [
        Bug::TruncateToHighWatermark,
        Bug::HighWatermarkFromFastest,
        Bug::AckBeforeSync,
        Bug::GapToldByZombie,
        Bug::FollowerServesUncommitted,
    ] {
        assert!(is_caught(Planted::NONE.with(bug)), "{}", bug.name());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn every_in_sync_replica_holds_what_is_committed(turns in proptest::collection::vec(turn(), 1..300)) {
        let mut three = Three::new(Planted::NONE);
        turns.into_iter().for_each(|turn| three.take(turn));
    }
}
