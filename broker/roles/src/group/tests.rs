mod extremes;
mod membership;
mod migration;
mod patterns;
mod share_groups;
mod staged;
mod streams_groups;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{LeaderEpoch, Planted, Time, Timestamp, TopicId};
use proptest::prelude::*;

use super::share::ShareRecord;
use super::*;
use crate::controller::{Image, Partition, Topic};

const SESSION: Duration = Duration::from_secs(10);
const REBALANCE: Duration = Duration::from_secs(30);

fn settings() -> Settings {
    Settings {
        session_timeout: Duration::from_secs(6)..=Duration::from_secs(60),
        initial_rebalance_delay: Duration::from_secs(3),
        size_max: 4,
        consumer_session_timeout: Duration::from_secs(45),
        consumer_size_max: 4,
        metadata_bytes_max: 10,
        offsets_retention: Duration::from_secs(3_600),
        offsets_check_interval: Duration::from_secs(600),
        migration: Migration { to_consumer: true, to_classic: true },
        assignments: AssignmentFormat { read, write: |_, partitions| write(partitions) },
        planted: Planted::NONE,
    }
}

/// `orders 0 1 2`, a line a topic.
fn write(partitions: &NamedPartitions) -> Bytes {
    let line = |(topic, partitions): (&String, &Vec<i32>)| {
        partitions.iter().fold(topic.clone(), |line, partition| format!("{line} {partition}"))
    };
    partitions.iter().map(line).collect::<Vec<_>>().join("\n").into()
}

fn read(text: &Bytes) -> Option<NamedPartitions> {
    let line = |line: &str| {
        let mut words = line.split(' ');
        let topic = words.next()?.to_owned();
        Some((topic, words.map(|word| word.parse().ok()).collect::<Option<Vec<i32>>>()?))
    };
    std::str::from_utf8(text).ok()?.lines().map(line).collect()
}

fn name(text: &str) -> Name {
    text.into()
}

/// What a log has in one place.
#[derive(Clone, Debug)]
enum Entry {
    Record(Record),
    Staged(ProducerId, Record),
    Marker(Marker),
}

/// A coordinator, and all that its log has.
struct World {
    groups: Groups,
    log: Vec<Entry>,
    cluster: Arc<Image>,
    now: Time,
    next: u64,
    replies: BTreeMap<Ticket, Result<Answer, Refusal>>,
    share_changes: Vec<StateChange>,
}

impl World {
    fn new() -> World {
        let groups = Groups::new(settings(), Time::ZERO);
        World {
            groups,
            log: Vec::new(),
            cluster: Arc::default(),
            now: Time::ZERO,
            next: 0,
            replies: BTreeMap::new(),
            share_changes: Vec::new(),
        }
    }

    fn step(&mut self, input: Input) {
        self.decide(|groups, moment, out| groups.step(moment, input, out));
    }

    fn decide(&mut self, act: impl FnOnce(&mut Groups, Moment<'_>, &mut Vec<Output>)) {
        self.next += 1;
        let clock = Timestamp(1_000_000 + (self.now - Time::ZERO).as_millis() as i64);
        let moment = Moment { now: self.now, clock, chance: u128::from(self.next) << 64, cluster: &self.cluster };
        let mut out = Vec::new();
        act(&mut self.groups, moment, &mut out);
        for output in out {
            match output {
                Output::Append(record) => self.log.push(Entry::Record(record)),
                Output::Stage { producer, record, .. } => self.log.push(Entry::Staged(producer, record)),
                Output::End { marker, .. } => self.log.push(Entry::Marker(marker)),
                Output::ChangeShareState { change, .. } => self.share_changes.push(change),
                Output::Reply { ticket, answer, .. } => {
                    assert!(self.replies.insert(ticket, answer).is_none(), "a ticket is answered once");
                }
            }
        }
    }

    fn ask(&mut self, ask: Ask) -> Ticket {
        let ticket = Ticket(self.next);
        self.step(Input::Asked { ticket, ask: Box::new(ask) });
        ticket
    }

    fn take_response(&mut self, ticket: Ticket) -> Option<Result<Answer, Refusal>> {
        self.replies.remove(&ticket)
    }

    fn answer(&mut self, ask: Ask) -> Result<Answer, Refusal> {
        let ticket = self.ask(ask);
        self.take_response(ticket).expect("an answer at once")
    }

    fn pass(&mut self, duration: Duration) {
        let until = self.now + duration;
        while self.groups.deadline() <= until {
            self.now = self.now.max(self.groups.deadline());
            self.step(Input::Tick);
        }
        self.now = until;
    }

    /// The coordinator that takes over: it knows the log alone, whatever compaction has left of that.
    fn next_coordinator(&self) -> Groups {
        let knows = |log: &[Entry]| {
            let mut next = Groups::new(settings(), self.now);
            for entry in log.iter().cloned() {
                match entry {
                    Entry::Record(record) => next.replay(record),
                    Entry::Staged(producer, record) => next.replay_staged(producer, record),
                    Entry::Marker(marker) => next.replay_marker(&marker),
                }
            }
            next.begin(self.now, &self.cluster);
            next
        };
        let whole = knows(&self.log);
        let key = |record: &Record| format!("{:?}", without_value(record));
        // What lies below an open transaction is compacted, committed records of transactions as all others.
        let ends = |producer: ProducerId, place: usize| {
            self.log[place..].iter().find_map(|entry| match entry {
                Entry::Marker(marker) if marker.producer == producer => Some(marker.is_commit),
                _ => None,
            })
        };
        let places = self.log.iter().enumerate();
        let open = places.clone().find_map(|(place, entry)| match entry {
            Entry::Staged(producer, _) if ends(*producer, place).is_none() => Some(place),
            _ => None,
        });
        let below = open.unwrap_or(self.log.len());
        let counted = |place: usize, entry: &Entry| match entry {
            Entry::Record(record) => Some(key(record)),
            Entry::Staged(producer, record) if ends(*producer, place) == Some(true) => Some(key(record)),
            Entry::Staged(..) | Entry::Marker(_) => None,
        };
        let mut last = BTreeMap::new();
        for (place, entry) in places.clone().take(below) {
            last.extend(counted(place, entry).map(|key| (key, place)));
        }
        let is_kept = |(place, entry): &(usize, &Entry)| {
            below <= *place || counted(*place, entry).is_none_or(|key| last[&key] == *place)
        };
        let mut left: Vec<Entry> = places.filter(is_kept).map(|(_, entry)| entry.clone()).collect();
        let compacted = knows(&left);
        assert!(whole.is_as_told(&compacted), "{left:#?}");
        if below == self.log.len() {
            let is_tombstone = |entry: &Entry| {
                matches!(
                    entry, Entry::Record(record) if format!("{record:?}") == format!("{:?}", without_value(record))
                )
            };
            left.retain(|entry| !is_tombstone(entry));
            assert!(whole.is_as_told(&knows(&left)), "without tombstones: {left:#?}");
        }
        compacted
    }
}

/// The tombstone of a record: what two of one key have in common.
fn without_value(record: &Record) -> Record {
    let mut record = record.clone();
    match &mut record {
        Record::Offset { committed, .. } => *committed = None,
        Record::Classic { state, .. } => *state = None,
        Record::Epoch { epoch, .. } => *epoch = None,
        Record::Member { said, .. } => *said = None,
        Record::TargetEpoch { epoch, .. } => *epoch = None,
        Record::Target { partitions, .. } => *partitions = None,
        Record::Current { current, .. } => *current = None,
        Record::Share { record, .. } => match record {
            ShareRecord::Epoch(epoch) => *epoch = None,
            ShareRecord::Member(_, member) => *member = None,
            ShareRecord::Assignment(_, assignment) => *assignment = None,
            ShareRecord::Topics(topics) => *topics = None,
            ShareRecord::StateEpoch(epoch) => *epoch = 0,
        },
    }
    record
}

fn join_as(member: &str, protocols: &[&str]) -> JoinGroup {
    let protocol = |name: &&str| Protocol {
        name: super::tests::name(name),
        metadata: bytes::Bytes::from(format!("{name} of {member}")),
        topics: Some(vec!["orders".into()]),
        owned: NamedPartitions::new(),
    };
    JoinGroup {
        group: name("billing"),
        member: name(member),
        instance: None,
        client_id: name("client"),
        client_host: name("/host"),
        session_timeout: SESSION,
        rebalance_timeout: REBALANCE,
        protocol_type: name("consumer"),
        protocols: protocols.iter().map(protocol).collect(),
        takes_identity_first: false,
        may_skip_assignment: true,
    }
}

fn sync_as(joined: &Joined) -> SyncGroup {
    let assignments =
        joined.members.iter().map(|member| (member.member.clone(), member.member.as_bytes().to_vec().into()));
    SyncGroup {
        group: name("billing"),
        member: joined.member.clone(),
        instance: None,
        generation: joined.generation,
        protocol_type: None,
        protocol: None,
        assignments: assignments.collect(),
    }
}

fn beat(joined: &Joined) -> Ask {
    let (member, generation) = (joined.member.clone(), joined.generation);
    Ask::Heartbeat(Heartbeat { group: name("billing"), member, instance: None, generation })
}

fn joined(result: Option<Result<Answer, Refusal>>) -> Joined {
    match result {
        Some(Ok(Answer::Joined(joined))) => joined,
        other => panic!("not joined: {other:?}"),
    }
}

/// Two members in a settled generation, the leader first.
fn settled(world: &mut World) -> (Joined, Joined) {
    let tickets = [join_as("", &["range"]), join_as("", &["range"])].map(|join| world.ask(Ask::Join(join)));
    assert!(world.replies.is_empty(), "the first members wait for others");
    world.pass(Duration::from_secs(7));
    let (one, other) = (joined(world.take_response(tickets[0])), joined(world.take_response(tickets[1])));
    let (leader, follower) = if one.leader == one.member { (one, other) } else { (other, one) };
    assert_eq!((leader.members.len(), follower.members.len()), (2, 0));
    let waits = world.ask(Ask::Sync(sync_as(&follower)));
    assert!(world.take_response(waits).is_none(), "nobody gets anything before the leader has said what");
    let leads = world.ask(Ask::Sync(sync_as(&leader)));
    for (ticket, member) in [(waits, &follower), (leads, &leader)] {
        let Some(Ok(Answer::Synced(synced))) = world.take_response(ticket) else { panic!("not synced") };
        assert_eq!(synced.assignment, member.member.as_bytes());
    }
    (leader, follower)
}

#[test]
fn members_join_and_get_the_leaders_assignment() {
    let mut world = World::new();
    let (leader, follower) = settled(&mut world);
    assert_eq!(world.answer(beat(&leader)), Ok(Answer::Done));
    assert_eq!(world.answer(beat(&follower)), Ok(Answer::Done));
    let stale = Joined { generation: 0, ..leader };
    assert_eq!(world.answer(beat(&stale)), Err(Refusal::IllegalGeneration));
}

#[test]
fn a_silent_member_is_removed_and_the_others_rebalance() {
    let mut world = World::new();
    let (leader, follower) = settled(&mut world);
    world.pass(Duration::from_secs(6));
    assert_eq!(world.answer(beat(&follower)), Ok(Answer::Done));
    world.pass(Duration::from_secs(6));
    assert_eq!(world.answer(beat(&follower)), Err(Refusal::RebalanceInProgress));
    let again = world.ask(Ask::Join(join_as(&follower.member, &["range"])));
    let next = joined(world.take_response(again));
    assert_eq!((next.generation, next.members.len()), (leader.generation + 1, 1));
    assert_eq!(world.answer(beat(&leader)), Err(Refusal::UnknownMemberId));
}

#[test]
fn a_leaving_member_is_not_waited_for_and_the_last_one_empties_the_group() {
    let mut world = World::new();
    let (leader, follower) = settled(&mut world);
    for gone in [&leader, &follower] {
        let members = vec![Identity { member: gone.member.clone(), instance: None }];
        assert_eq!(world.answer(Ask::Leave { group: name("billing"), members }), Ok(Answer::Left(vec![Ok(())])));
    }
    let Ok(Answer::Described(described)) = world.answer(Ask::Describe { group: name("billing") }) else { panic!() };
    assert_eq!((described.state, described.members), (State::Empty, vec![]));
}

#[test]
fn a_restarted_static_member_rejoins_without_a_rebalance() {
    let mut world = World::new();
    let fixed = |member: &str| JoinGroup { instance: Some(name("desk 1")), ..join_as(member, &["range"]) };
    let ticket = world.ask(Ask::Join(fixed("")));
    world.pass(Duration::from_secs(4));
    let first = joined(world.take_response(ticket));
    let sync = SyncGroup { instance: Some(name("desk 1")), ..sync_as(&first) };
    let ticket = world.ask(Ask::Sync(sync));
    assert!(matches!(world.take_response(ticket), Some(Ok(Answer::Synced(_)))));
    let ticket = world.ask(Ask::Join(fixed("")));
    let next = joined(world.take_response(ticket));
    assert_eq!((next.generation, next.skips_assignment), (first.generation, true));
    let late = Ask::Heartbeat(Heartbeat {
        group: name("billing"),
        member: first.member.clone(),
        instance: Some(name("desk 1")),
        generation: first.generation,
    });
    assert_eq!(world.answer(late), Err(Refusal::FencedInstanceId));
    assert!(world.next_coordinator().describe(&name("billing")).is_ok_and(|described| {
        matches!(described, Answer::Described(Described { members, .. }) if members[0].member == next.member)
    }));
}

#[test]
fn a_restarted_static_member_rebalances_only_for_an_unassigned_partition() {
    for (assignment, meetings) in [("orders 0 1", 0), ("orders 1", 1), ("", 1), ("of another format", 0)] {
        let mut world = World { cluster: cluster(&[(1, "orders", 2), (2, "payments", 1)]), ..World::new() };
        let join = || Ask::Join(JoinGroup { instance: Some(name("desk 1")), ..join_as("", &["range"]) });
        let ticket = world.ask(join());
        world.pass(Duration::from_secs(4));
        let first = joined(world.take_response(ticket));
        let assignments = vec![(first.member.clone(), assignment.into())];
        world.answer(Ask::Sync(SyncGroup { assignments, ..sync_as(&first) })).unwrap();
        assert_eq!(joined(Some(world.answer(join()))).generation, first.generation + meetings, "{assignment}");
    }
}

#[test]
fn a_live_member_that_never_sends_sync_group_is_removed() {
    let mut world = World::new();
    let ticket = world.ask(Ask::Join(join_as("", &["range"])));
    world.pass(Duration::from_secs(4));
    let member = joined(world.take_response(ticket));
    for _ in 0..6 {
        assert_eq!(world.answer(beat(&member)), Ok(Answer::Done));
        world.pass(REBALANCE / 6);
    }
    assert_eq!(world.answer(beat(&member)), Err(Refusal::UnknownMemberId));
}

#[test]
fn the_rebalance_timeouts_of_members_that_never_synced_do_not_count() {
    let mut world = World::new();
    let quick = JoinGroup { rebalance_timeout: REBALANCE / 6, ..join_as("", &["range"]) };
    let tickets = [join_as("", &["range"]), join_as("", &["range"]), quick].map(|join| world.ask(Ask::Join(join)));
    world.pass(Duration::from_secs(7));
    let members = tickets.map(|ticket| joined(world.take_response(ticket)));
    world.ask(Ask::Sync(sync_as(&members[2])));
    for _ in 0..6 {
        members.iter().for_each(|member| _ = world.answer(beat(member)));
        world.pass(REBALANCE / 6);
    }
    assert_eq!(world.answer(beat(&members[2])), Err(Refusal::RebalanceInProgress));
    world.pass(REBALANCE / 6);
    assert_eq!(world.answer(beat(&members[2])), Err(Refusal::UnknownMemberId));
}

#[test]
fn a_new_static_member_that_restarts_waits_for_a_long_rebalance() {
    let mut world = World::new();
    let (leader, _) = settled(&mut world);
    let join = || Ask::Join(JoinGroup { instance: Some(name("desk")), ..join_as("", &["range"]) });
    let [_, restarted] = [join(), join()].map(|join| world.ask(join));
    for _ in 0..3 {
        assert_eq!(world.answer(beat(&leader)), Err(Refusal::RebalanceInProgress));
        world.pass(SESSION / 2);
    }
    world.ask(Ask::Join(join_as(&leader.member, &["range"])));
    assert_eq!(joined(world.take_response(restarted)).generation, leader.generation + 1);
}

#[test]
fn invalid_requests_change_nothing() {
    let mut world = World::new();
    let (leader, _) = settled(&mut world);
    let before = world.log.len();
    let other = world.ask(Ask::Join(join_as("", &["sticky"])));
    assert_eq!(world.take_response(other), Some(Err(Refusal::InconsistentGroupProtocol)));
    let hasty = JoinGroup { session_timeout: Duration::from_secs(1), ..join_as("", &["range"]) };
    assert_eq!(world.answer(Ask::Join(hasty)), Err(Refusal::InvalidSessionTimeout));
    assert_eq!(world.answer(Ask::Join(join_as("nobody", &["range"]))), Err(Refusal::UnknownMemberId));
    let nameless = JoinGroup { group: name(""), ..join_as("", &["range"]) };
    assert_eq!(world.answer(Ask::Join(nameless)), Err(Refusal::InvalidGroupId));
    assert_eq!(world.answer(Ask::Delete { group: name("billing") }), Err(Refusal::NonEmptyGroup));
    assert_eq!((world.answer(beat(&leader)), world.log.len()), (Ok(Answer::Done), before));
}

fn commit_by(member: &str, generation: i32, offset: i64) -> Ask {
    let committed = |metadata: &str| CommittedPartition {
        topic: name("orders"),
        partition: 0,
        offset,
        leader_epoch: LeaderEpoch(1),
        metadata: name(metadata),
    };
    Ask::Commit(OffsetCommit {
        group: name("billing"),
        member: name(member),
        instance: None,
        generation,
        retention: None,
        knows_member_epochs: true,
        partitions: vec![committed("here"), CommittedPartition { partition: 1, ..committed("much too long") }],
    })
}

fn offset_in(groups: &Groups) -> Option<i64> {
    let all = OffsetFetch { group: name("billing"), by: None, only_stable: false, partitions: None };
    let Ok(Answer::Offsets(offsets)) = groups.fetch(&all) else { panic!("no offsets") };
    offsets.first().and_then(|(_, _, committed)| Some(committed.as_ref().unwrap().as_ref()?.offset))
}

#[test]
fn only_current_members_commit_offsets_unless_the_group_is_empty() {
    let mut world = World::new();
    let taken = Ok(Answer::Committed(vec![Ok(()), Err(Refusal::OffsetMetadataTooLarge)]));
    assert_eq!(world.answer(commit_by("", -1, 5)), taken);
    let (leader, _) = settled(&mut world);
    assert_eq!(world.answer(commit_by("", -1, 1)), Err(Refusal::UnknownMemberId));
    assert_eq!(world.answer(commit_by(&leader.member, leader.generation - 1, 1)), Err(Refusal::IllegalGeneration));
    assert_eq!(offset_in(&world.groups), Some(5));
    assert_eq!(world.answer(commit_by(&leader.member, leader.generation, 9)), taken);
    assert_eq!((offset_in(&world.groups), offset_in(&world.next_coordinator())), (Some(9), Some(9)));
}

#[test]
fn an_offset_fetch_may_name_a_member_of_a_classic_group() {
    let mut world = World::new();
    let (leader, _) = settled(&mut world);
    world.answer(commit_by(&leader.member, leader.generation, 9)).unwrap();
    let by = |member: &Joined| Some((member.member.clone(), member.generation));
    let asked = OffsetFetch {
        group: name("billing"),
        by: by(&leader),
        only_stable: false,
        partitions: Some(vec![(name("orders"), 0)]),
    };
    let Ok(Answer::Offsets(offsets)) = world.answer(Ask::Fetch(asked)) else { panic!("no offsets") };
    assert_eq!(offsets[0].2.as_ref().unwrap().as_ref().map(|committed| committed.offset), Some(9));
}

#[test]
fn offsets_outlive_the_last_member_by_their_retention() {
    let mut world = World::new();
    let (leader, follower) = settled(&mut world);
    world.answer(commit_by(&leader.member, leader.generation, 9)).unwrap();
    for _ in 0..1_000 {
        world.pass(Duration::from_secs(9));
        world.answer(beat(&leader)).unwrap();
        world.answer(beat(&follower)).unwrap();
    }
    assert_eq!(offset_in(&world.groups), Some(9), "somebody reads on");
    world.pass(Duration::from_secs(3_000));
    assert_eq!(offset_in(&world.groups), Some(9), "somebody may come back");
    world.pass(Duration::from_secs(1_500));
    assert_eq!((offset_in(&world.groups), world.groups.list().len()), (None, 0));
    assert!(world.next_coordinator().list().is_empty(), "nothing is left of it in the log either");
}

fn cluster(topics: &[(u128, &str, usize)]) -> Arc<Image> {
    let partition = Partition {
        replicas: Vec::new(),
        in_sync: Vec::new(),
        adding: Vec::new(),
        removing: Vec::new(),
        leader: None,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: model::PartitionEpoch(0),
        last_leader: None,
        directories: BTreeMap::new(),
    };
    let mut image = Image::default();
    for &(id, name, partitions) in topics {
        let topic = Topic {
            id: TopicId(id),
            name: name.into(),
            partitions: vec![partition.clone(); partitions],
            ..Topic::default()
        };
        image.topic_ids.insert(name.into(), TopicId(id));
        image.topics.insert(TopicId(id), Arc::new(topic));
    }
    Arc::new(image)
}

fn consumer(member: &str, epoch: i32, owned: Option<Partitions>) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        group: name("billing"),
        member: name(member),
        epoch,
        instance: None,
        rack: None,
        client_id: name("client"),
        client_host: name("/host"),
        rebalance_timeout: Some(REBALANCE),
        topics: Some(["orders".into()].into()),
        pattern: None,
        assignor: None,
        owned,
    }
}

fn guided(result: Result<Answer, Refusal>) -> Guided {
    match result {
        Ok(Answer::Guided(guided)) => guided,
        other => panic!("not guided: {other:?}"),
    }
}

#[test]
fn a_partition_is_reassigned_only_after_it_is_revoked() {
    let mut world = World { cluster: cluster(&[(1, "orders", 2)]), ..World::new() };
    let all = Partitions::from([(TopicId(1), [0, 1].into())]);
    let first = guided(world.answer(Ask::Guide(consumer("a", 0, Some(Partitions::new())))));
    assert_eq!((first.epoch, first.assigned.as_ref()), (2, Some(&all)));
    let second = guided(world.answer(Ask::Guide(consumer("b", 0, Some(Partitions::new())))));
    assert_eq!((second.epoch, second.assigned), (3, Some(Partitions::new())), "its half is not free yet");
    let asked = guided(world.answer(Ask::Guide(consumer("a", 2, Some(all)))));
    let half = asked.assigned.clone().unwrap();
    assert_eq!((asked.epoch, half[&TopicId(1)].len()), (2, 1));
    let waits = guided(world.answer(Ask::Guide(consumer("b", 3, None))));
    assert_eq!(waits.assigned, None, "nothing is new for it");
    assert_eq!(guided(world.answer(Ask::Guide(consumer("a", 2, Some(half))))).epoch, 3);
    let other = guided(world.answer(Ask::Guide(consumer("b", 3, None))));
    assert_eq!(other.assigned.unwrap()[&TopicId(1)].len(), 1);
    assert_eq!(world.answer(Ask::Guide(consumer("a", 8, None))), Err(Refusal::FencedMemberEpoch));
    assert_eq!(world.answer(commit_by("a", 2, 1)), Err(Refusal::StaleMemberEpoch));
}

/// A member of a consumer group that does as it is told, when it hears it.
#[derive(Clone, Debug, Default)]
struct Follower {
    epoch: i32,
    has: Partitions,
}

fn partitions(of: &Partitions) -> BTreeSet<(TopicId, i32)> {
    of.iter().flat_map(|(topic, partitions)| partitions.iter().map(|one| (*topic, *one))).collect()
}

proptest! {
    /// Under any member behaviour and coordinator change, no partition has two owners, and finally each has one.
    #[test]
    fn consumers_never_share_a_partition_and_settle(
        acts in proptest::collection::vec((0_usize..4, 0_u8..10), 0..80),
    ) {
        let clusters = [cluster(&[(1, "orders", 3)]), cluster(&[(1, "orders", 5), (2, "payments", 2)])];
        let mut world = World { cluster: clusters[0].clone(), ..World::new() };
        let mut members: Vec<Option<Follower>> = vec![None; 4];
        let quiet = (0..12).flat_map(|_| (0..4).map(|member| (member, 0)));
        for (number, act) in acts.into_iter().chain(quiet) {
            let id = format!("m{number}");
            match act {
                7 => {
                    world.answer(Ask::Guide(consumer(&id, -1, None))).ok();
                    members[number] = None;
                }
                8 => world.groups = world.next_coordinator(),
                9 => world.cluster = clusters[1].clone(),
                _ => {
                    let follower = members[number].get_or_insert_default();
                    let result = world.answer(Ask::Guide(consumer(&id, follower.epoch, Some(follower.has.clone()))));
                    match result {
                        // The answer is lost.
                        Ok(_) if act == 6 && follower.epoch != 0 => {}
                        Ok(Answer::Guided(Guided { epoch, assigned, .. })) => {
                            follower.epoch = epoch;
                            follower.has = assigned.unwrap_or_else(|| follower.has.clone());
                        }
                        Err(Refusal::FencedMemberEpoch | Refusal::UnknownMemberId) => *follower = Follower::default(),
                        other => prop_assert!(false, "{:?}", other),
                    }
                }
            }
            world.now = world.now + Duration::from_millis(100);
            let mut owned = BTreeSet::new();
            for follower in members.iter().flatten() {
                for partition in partitions(&follower.has) {
                    prop_assert!(owned.insert(partition), "two have {:?}", partition);
                }
            }
            let (here, there) = (world.groups.describe_consumers(&name("billing")), world.next_coordinator());
            prop_assert_eq!(here, there.describe_consumers(&name("billing")));
        }
        let read: usize = members.iter().flatten().map(|follower| partitions(&follower.has).len()).sum();
        prop_assert_eq!(read, world.cluster.topics[&TopicId(1)].partitions.len());
    }
}

fn stage(producer: i64, offset: i64) -> Ask {
    let partition = CommittedPartition {
        topic: name("orders"),
        partition: 0,
        offset,
        leader_epoch: LeaderEpoch(0),
        metadata: name(""),
    };
    let commit = OffsetCommit {
        group: name("billing"),
        member: name(""),
        instance: None,
        generation: -1,
        retention: None,
        knows_member_epochs: true,
        partitions: vec![partition],
    };
    Ask::Stage { commit, producer: ProducerId(producer), epoch: 0 }
}

fn end(producer: i64, is_commit: bool) -> Ask {
    Ask::EndTransaction(Marker { producer: ProducerId(producer), epoch: 0, is_commit, coordinator_epoch: 0 })
}

#[test]
fn offsets_of_a_transaction_count_once_it_is_committed() {
    let mut world = World::new();
    world.answer(stage(1, 5)).unwrap();
    assert_eq!((offset_in(&world.groups), offset_in(&world.next_coordinator())), (None, None));
    let partitions = Some(vec![(name("orders"), 0)]);
    let fetch = OffsetFetch { group: name("billing"), by: None, only_stable: true, partitions };
    let Ok(Answer::Offsets(offsets)) = world.answer(Ask::Fetch(fetch)) else { panic!("no offsets") };
    assert_eq!(offsets[0].2, Err(Refusal::UnstableOffset));
    world.answer(end(1, true)).unwrap();
    assert_eq!((offset_in(&world.groups), offset_in(&world.next_coordinator())), (Some(5), Some(5)));
    world.answer(stage(2, 9)).unwrap();
    world.answer(end(2, false)).unwrap();
    assert_eq!((offset_in(&world.groups), offset_in(&world.next_coordinator())), (Some(5), Some(5)));
    assert_eq!(world.answer(Ask::Delete { group: name("billing") }), Ok(Answer::Done));
    assert_eq!(offset_in(&world.next_coordinator()), None);
}

#[test]
fn a_transactional_commit_needs_membership_only_if_it_has_a_member_id() {
    let mut world = World::new();
    let (member, _) = settled(&mut world);
    assert!(world.answer(stage(1, 5)).is_ok());
    let as_member = |of: &str, generation| {
        let Ask::Stage { commit, producer, epoch } = stage(1, 6) else { panic!("another question") };
        Ask::Stage { commit: OffsetCommit { member: name(of), generation, ..commit }, producer, epoch }
    };
    assert!(world.answer(as_member(&member.member, member.generation)).is_ok());
    assert_eq!(world.answer(as_member("stranger", member.generation)), Err(Refusal::UnknownMemberId));
    assert_eq!(world.answer(as_member(&member.member, member.generation - 1)), Err(Refusal::IllegalGeneration));
}
