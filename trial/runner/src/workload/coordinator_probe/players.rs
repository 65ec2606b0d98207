//! What the coordinator probe sends next. It goes by its last responses, as a client does, and may be wrong.

use std::time::Duration;

use evidence::episode::{Call, ERROR_CODE, Episode, Fields, NO_ERROR, Sender, Subject};
use host::Host;
use sim::SimHost;

const MEMBERS_MAX: usize = 3;

pub(super) struct Players<'a> {
    host: &'a SimHost,
    episode: &'a Episode,
    members: Vec<Member>,
    /// Processes that have been replaced, or have left or fallen silent.
    former: Vec<Member>,
    processes: u32,
    offset: i64,
    producer: Producer,
    /// The last request has changed something, so the next one looks at the result.
    has_written: bool,
}

#[derive(Clone)]
struct Member {
    sender: Sender,
    stage: Stage,
    version: u32,
    /// Or its member epoch.
    generation: i32,
    /// The processes of its generation, if it leads that.
    listed: Vec<u32>,
    is_waiting: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    New,
    MustJoin,
    MustSync,
    Stable,
}

#[derive(Default)]
struct Producer {
    epoch: Option<i16>,
    must_init: bool,
    /// The last EndTxn, until another transaction has begun.
    ended: Option<Call>,
    is_open: bool,
}

impl<'a> Players<'a> {
    pub(super) fn new(host: &'a SimHost, episode: &'a Episode) -> Players<'a> {
        let (members, former, producer) = Default::default();
        Players { host, episode, members, former, processes: 0, offset: 0, producer, has_written: false }
    }

    fn below(&self, limit: usize) -> usize {
        (self.host.entropy() % limit as u64) as usize
    }

    /// Only JoinGroup and SyncGroup wait for other requests.
    pub(super) fn may_overlap(&self) -> bool {
        self.episode.subject == Subject::ClassicGroup
    }

    /// Some pauses are long enough for a timeout. A producer often goes on before its markers are written.
    pub(super) fn pause(&self, interval: Duration) -> Duration {
        match self.below(24) {
            0 => self.episode.timeout * (1 + self.below(4) as u32) / 4,
            1..9 if matches!(self.episode.subject, Subject::Transaction { .. }) => Duration::ZERO,
            _ => interval,
        }
    }

    pub(super) fn next(&mut self) -> Option<Call> {
        self.offset += 1;
        match self.episode.subject {
            Subject::Transaction { bumps_epoch } => Some(self.next_of_producer(bumps_epoch)),
            Subject::ClassicGroup | Subject::ConsumerGroup => self.next_of_group(),
        }
    }

    fn next_of_group(&mut self) -> Option<Call> {
        let (is_classic, offset) = (self.episode.subject == Subject::ClassicGroup, self.offset);
        let choice = self.below(40);
        if self.members.is_empty() || choice < 4 && self.members.len() < MEMBERS_MAX {
            let instance = (self.below(2) == 0).then(|| self.below(2) as u32);
            return self.start(instance);
        }
        let index = self.below(self.members.len());
        let Member { sender: from, generation, stage, .. } = self.members[index];
        let has_id = stage != Stage::New;
        Some(match choice {
            4..7 if is_classic => Call::DescribeGroups,
            4..9 if !is_classic => Call::ConsumerGroupDescribe,
            9 => Call::OffsetFetch { require_stable: false },
            10 => Call::OffsetCommit { from: None, generation: -1, offset },
            11 | 12 if has_id => Call::OffsetCommit { from: Some(from), generation: self.often(generation), offset },
            13 | 14 if from.instance.is_some() => return self.start(from.instance),
            15 => {
                self.former.push(self.members.remove(index));
                return None;
            }
            16 | 17 if has_id => {
                self.former.push(self.members.remove(index));
                let epoch = if from.instance.is_some() && choice == 17 { -2 } else { -1 };
                if is_classic { Call::LeaveGroup { from } } else { Call::ConsumerGroupHeartbeat { from, epoch } }
            }
            18 if !self.former.is_empty() => {
                let mut former = self.former[self.below(self.former.len())].clone();
                former.is_waiting = false;
                return self.go_on(&mut former, 0).filter(|_| former.stage != Stage::New);
            }
            _ => {
                let mut member = self.members[index].clone();
                let call = self.go_on(&mut member, choice);
                self.members[index] = member;
                return call;
            }
        })
    }

    /// A new process joins.
    fn start(&mut self, instance: Option<u32>) -> Option<Call> {
        self.former
            .extend(self.members.extract_if(.., |member| instance.is_some() && member.sender.instance == instance));
        self.processes += 1;
        let (sender, version) = (Sender { process: self.processes, instance }, u32::from(self.below(4) == 0));
        let mut member =
            Member { sender, stage: Stage::New, version, generation: 0, listed: Vec::new(), is_waiting: false };
        let call = self.go_on(&mut member, 0);
        self.members.push(member);
        call
    }

    /// What this member does next, unless `choice` has it do something else that it may.
    fn go_on(&self, member: &mut Member, choice: usize) -> Option<Call> {
        let (from, generation) = (member.sender, self.often(member.generation));
        if self.episode.subject == Subject::ConsumerGroup {
            let epoch = if member.stage != Stage::Stable || choice == 19 { 0 } else { generation };
            return Some(Call::ConsumerGroupHeartbeat { from, epoch });
        }
        member.version += u32::from(choice == 19);
        let join = Call::JoinGroup { from, has_id: member.stage != Stage::New, version: member.version };
        let call = match (member.stage, choice) {
            (Stage::New, _) if member.is_waiting => return None,
            (Stage::New, _) | (_, 19 | 20) => join,
            (_, 21..24) => Call::Heartbeat { from, generation },
            (_, 24) => Call::SyncGroup { from, generation, assigned: member.listed.clone() },
            _ if member.is_waiting => return None,
            (Stage::MustJoin, _) => join,
            (Stage::MustSync, _) => Call::SyncGroup { from, generation, assigned: member.listed.clone() },
            (Stage::Stable, _) => Call::Heartbeat { from, generation },
        };
        member.is_waiting |= !matches!(call, Call::Heartbeat { .. });
        Some(call)
    }

    /// This generation or epoch, or sometimes one beside it.
    fn often(&self, generation: i32) -> i32 {
        (generation + [-1, -1, 1].get(self.below(16)).unwrap_or(&0)).max(1)
    }

    fn next_of_producer(&mut self, bumps_epoch: bool) -> Call {
        let (choice, offset, name) = (self.below(20), self.offset, &self.episode.name);
        if std::mem::take(&mut self.has_written) && self.below(3) != 0 {
            let fetch = |require_stable| Call::OffsetFetch { require_stable };
            return [Call::DescribeTransactions, Call::DescribeTransactions, fetch(true), fetch(false)][self.below(4)]
                .clone();
        }
        self.has_written = true;
        let Producer { epoch: Some(current), must_init, ref ended, is_open } = self.producer else {
            return Call::InitProducerId { epoch: None };
        };
        let epoch = (self.often(i32::from(current) + 1) - 1) as i16;
        match (choice, ended) {
            (0..5, Some(end)) => end.clone(),
            // With version 1, a late EndTxn or marker could end the next transaction of the same epoch (KAFKA-17754).
            _ if must_init || ended.is_some() && !bumps_epoch => {
                Call::InitProducerId { epoch: (choice % 3 != 0).then_some(epoch) }
            }
            (5, _) => Call::InitProducerId { epoch: (self.below(2) == 0).then_some(epoch) },
            (6 | 7, _) => Call::OffsetCommit { from: None, generation: -1, offset },
            (8, _) => Call::OffsetDelete,
            (9 | 10, _) => Call::AddOffsetsToTxn { epoch, group: format!("{name}-{}", self.below(4)) },
            (11, _) => Call::EndTxn { epoch, is_commit: self.below(2) == 0 },
            (12..15, _) if is_open => Call::EndTxn { epoch, is_commit: self.below(3) != 0 },
            _ if is_open || bumps_epoch || choice == 15 => Call::TxnOffsetCommit { epoch, offset },
            _ => Call::AddOffsetsToTxn { epoch, group: name.clone() },
        }
    }

    pub(super) fn learn(&mut self, call: &Call, fields: &Fields) {
        let error = fields.get(ERROR_CODE).map_or(NO_ERROR, String::as_str);
        let number = |name: &str| fields.get(name)?.parse::<i32>().ok();
        let from = match *call {
            Call::JoinGroup { from, .. }
            | Call::SyncGroup { from, .. }
            | Call::Heartbeat { from, .. }
            | Call::ConsumerGroupHeartbeat { from, .. } => from,
            _ => return self.producer.learn(call, error, number("producer_epoch")),
        };
        let Some(index) = self.members.iter().position(|member| member.sender == from) else { return };
        let member = &mut self.members[index];
        member.is_waiting &= matches!(call, Call::Heartbeat { .. });
        member.generation = number("generation_id").or(number("member_epoch")).unwrap_or(member.generation);
        member.stage = match (call, error) {
            (Call::JoinGroup { .. }, NO_ERROR) => {
                // Each is listed as its name and its metadata, which begins with its process.
                let words = fields.get("members").into_iter().flat_map(|list| list.split(' '));
                member.listed = words.filter_map(|word| word.split_once('.')?.0.parse().ok()).collect();
                Stage::MustSync
            }
            (Call::Heartbeat { .. }, NO_ERROR) => member.stage,
            (_, NO_ERROR) => Stage::Stable,
            (_, "MemberIdRequired") => Stage::MustJoin,
            (_, "RebalanceInProgress" | "IllegalGeneration" | "FencedMemberEpoch") if member.stage != Stage::New => {
                Stage::MustJoin
            }
            _ => return self.former.push(self.members.remove(index)),
        };
    }
}

impl Producer {
    fn learn(&mut self, call: &Call, error: &str, epoch: Option<i32>) {
        match (call, error) {
            (Call::DescribeTransactions, _) => return,
            (Call::InitProducerId { .. }, NO_ERROR) => *self = Producer { epoch: self.epoch, ..Producer::default() },
            (Call::InitProducerId { .. }, _) | (_, "ProducerFenced" | "InvalidProducerEpoch") => self.must_init = true,
            (Call::EndTxn { .. }, _) => (self.ended, self.is_open) = (Some(call.clone()), false),
            (Call::AddOffsetsToTxn { .. } | Call::TxnOffsetCommit { .. }, NO_ERROR) => {
                (self.ended, self.is_open) = (None, true);
            }
            _ => {}
        }
        self.epoch = self.epoch.max(epoch.and_then(|epoch| i16::try_from(epoch).ok()));
    }
}
