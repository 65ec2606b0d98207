//! Streams groups: topologies, reconciliation, commits, and what a new coordinator makes of the log.

use model::streams::{CopartitionGroup, InternalTopic, Status, Subtopology, TaskSet, Tasks, Topology, UserEndpoint};

use super::*;
use crate::footprint::StateKind;
use crate::group::streams::*;

/// A coordinator with the group `app`, and its log.
struct Streams {
    groups: Groups,
    log: Vec<GroupRecord>,
    cluster: Arc<Image>,
    now: Time,
    topology: Topology,
}

fn coordinator(now: Time) -> Groups {
    let streams =
        StreamsSettings { initial_rebalance_delay: Duration::ZERO, standby_replicas: 1, ..Default::default() };
    Groups::new(settings(), now).with_streams_settings(streams)
}

fn internal(topic: &str) -> InternalTopic {
    InternalTopic { name: name(topic), ..Default::default() }
}

fn reading(id: &str, topics: &[&str]) -> Subtopology {
    Subtopology { id: name(id), source_topics: topics.iter().copied().map(name).collect(), ..Default::default() }
}

/// Tasks of subtopology `0`.
fn tasks(active: &[i32], standby: &[i32]) -> Tasks {
    let id = name("0");
    let set = |partitions: &[i32]| partitions.iter().map(|partition| (&id, *partition)).collect::<TaskSet>();
    Tasks { active: set(active), standby: set(standby) }
}

impl Streams {
    /// A stateful subtopology with two tasks.
    fn new() -> Streams {
        let subtopology = Subtopology { changelog_topics: vec![internal("log")], ..reading("0", &["orders"]) };
        Streams::of(vec![subtopology], &[(1, "orders", 2), (2, "log", 2)])
    }

    fn of(subtopologies: Vec<Subtopology>, topics: &[(u128, &str, usize)]) -> Streams {
        let (now, topology) = (Time::ZERO, Topology { epoch: 0, subtopologies });
        Streams { groups: coordinator(now), log: Vec::new(), cluster: cluster(topics), now, topology }
    }

    fn step(
        &mut self,
        act: impl FnOnce(&mut Groups, Moment<'_>, &mut Outputs),
    ) -> Option<Result<GroupResponse, Refusal>> {
        let clock = Timestamp((self.now - Time::ZERO).as_millis() as i64);
        let (mut out, mut response) = (Outputs::default(), None);
        act(&mut self.groups, Moment { now: self.now, clock, chance: 4_000, cluster: &self.cluster }, &mut out);
        for output in out.0 {
            match output {
                GroupOutput::Append(record) => self.log.push(record),
                GroupOutput::Base(Output::Append(record)) => self.log.push(GroupRecord::Base(record)),
                GroupOutput::Reply { answer, .. } => response = Some(answer),
                GroupOutput::Base(Output::Reply { answer, .. }) => response = Some(answer.map(GroupResponse::Base)),
                GroupOutput::Base(other) => panic!("{other:?}"),
            }
        }
        response
    }

    fn send(&mut self, request: impl Into<GroupRequest>) -> Result<GroupResponse, Refusal> {
        let response = self.step(|groups, moment, out| groups.on_request(moment, Ticket(0), request.into(), out));
        assert!(self.groups.is_as_told(&self.replayed()), "the log has the state");
        response.unwrap()
    }

    fn replayed(&self) -> Groups {
        let mut next = coordinator(self.now);
        self.log.iter().for_each(|record| next.replay_record(record.clone(), Timestamp(0)));
        next.begin(self.now, &self.cluster);
        next
    }

    fn fail_over(&mut self) {
        self.groups = self.replayed();
        self.step(|groups, moment, out| groups.resume(moment, out));
    }

    fn pass(&mut self, seconds: u64) {
        self.now = self.now + Duration::from_secs(seconds);
        self.step(|groups, moment, out| groups.on_input(moment, Input::Tick, out));
    }

    fn joining(&self, member: &str, process: &str) -> StreamsHeartbeat {
        StreamsHeartbeat {
            topology: Some(self.topology.clone()),
            rebalance_timeout: Some(REBALANCE),
            process: Some(name(process)),
            ..reporting(member, 0, Tasks::default())
        }
    }

    fn heartbeat(&mut self, heartbeat: StreamsHeartbeat) -> Result<StreamsAssignment, Refusal> {
        match self.send(heartbeat)? {
            GroupResponse::Streams(StreamsResponse::Assignment(assignment)) => Ok(*assignment),
            other => panic!("{other:?}"),
        }
    }

    fn join(&mut self, member: &str, process: &str) -> StreamsAssignment {
        self.heartbeat(self.joining(member, process)).unwrap()
    }

    /// The epoch and the tasks of the response.
    fn report(&mut self, member: &str, epoch: i32, owned: Tasks) -> (i32, Option<Tasks>) {
        self.heartbeat(reporting(member, epoch, owned)).map(|response| (response.epoch, response.tasks)).unwrap()
    }

    fn commit(&mut self, member: &str, epoch: i32, partition: i32) -> Result<(), Refusal> {
        let offset = CommittedPartition {
            topic: name("orders"),
            partition,
            offset: 5,
            leader_epoch: LeaderEpoch(0),
            metadata: name(""),
        };
        let commit = OffsetCommit {
            group: name("app"),
            member: name(member),
            instance: None,
            generation: epoch,
            retention: None,
            knows_member_epochs: true,
            partitions: vec![offset],
        };
        self.send(Ask::Commit(commit)).map(drop)
    }

    fn state(&mut self) -> Option<StreamsState> {
        match self.send(GroupRequest::Streams(StreamsRequest::Describe { group: name("app") })) {
            Ok(GroupResponse::Streams(StreamsResponse::Described(description))) => Some(description.state),
            _ => None,
        }
    }
}

impl From<StreamsHeartbeat> for GroupRequest {
    fn from(heartbeat: StreamsHeartbeat) -> GroupRequest {
        GroupRequest::Streams(StreamsRequest::Heartbeat(Box::new(heartbeat)))
    }
}

fn reporting(member: &str, epoch: i32, owned: Tasks) -> StreamsHeartbeat {
    StreamsHeartbeat { group: name("app"), member: name(member), epoch, owned: Some(owned), ..Default::default() }
}

fn codes(response: &StreamsAssignment) -> Vec<i8> {
    response.statuses.iter().map(|status| status.code).collect()
}

#[test]
fn a_task_moves_only_after_its_revocation_even_across_a_failover() {
    let mut app = Streams::new();
    assert_eq!(app.join("a", "one").tasks, Some(tasks(&[0, 1], &[])));
    assert_eq!(app.join("b", "two").tasks, Some(tasks(&[], &[0])));
    assert_eq!(app.report("a", 2, tasks(&[0, 1], &[])), (2, Some(tasks(&[0], &[1]))));
    app.fail_over();
    assert_eq!(app.report("b", 3, tasks(&[], &[0])), (3, None));
    assert_eq!(app.state(), Some(StreamsState::Reconciling));
    assert_eq!(app.report("a", 2, tasks(&[0], &[1])), (3, None));
    assert_eq!(app.report("b", 3, tasks(&[], &[0])), (3, Some(tasks(&[1], &[0]))));
    assert_eq!(app.state(), Some(StreamsState::Stable));
    // That response is lost.
    assert_eq!(app.report("b", 3, tasks(&[], &[0])), (3, Some(tasks(&[1], &[0]))));
}

#[test]
fn a_standby_task_becomes_active_without_a_revocation() {
    let mut app = Streams::new();
    app.join("a", "one");
    assert_eq!(app.join("b", "two").tasks, Some(tasks(&[], &[0])));
    app.send(reporting("a", -1, tasks(&[], &[]))).unwrap();
    assert_eq!(app.report("b", 3, tasks(&[], &[0])), (4, Some(tasks(&[0, 1], &[]))));
}

#[test]
fn a_member_that_does_not_revoke_in_time_is_removed() {
    let mut app = Streams::new();
    app.join("a", "one");
    app.join("b", "one");
    app.report("a", 2, tasks(&[0, 1], &[]));
    app.pass(29);
    app.report("a", 2, tasks(&[0, 1], &[]));
    app.pass(1);
    assert_eq!(app.heartbeat(reporting("a", 2, tasks(&[0], &[]))), Err(Refusal::UnknownMemberId));
    assert_eq!(app.report("b", 3, tasks(&[], &[])), (4, Some(tasks(&[0, 1], &[]))));
}

#[test]
fn an_older_epoch_commits_only_for_tasks_that_the_member_has_had_since() {
    let mut app = Streams::new();
    app.join("a", "one");
    app.join("b", "one");
    app.report("a", 2, tasks(&[0], &[]));
    app.report("b", 3, tasks(&[], &[]));
    assert_eq!([app.commit("a", 2, 0), app.commit("a", 2, 1)], [Ok(()), Err(Refusal::StaleMemberEpoch)]);
    app.send(reporting("b", -1, tasks(&[], &[]))).unwrap();
    assert_eq!(app.report("a", 3, tasks(&[0], &[])), (4, Some(tasks(&[0, 1], &[]))));
    app.fail_over();
    assert_eq!([app.commit("a", 2, 0), app.commit("a", 2, 1)], [Ok(()), Err(Refusal::StaleMemberEpoch)]);
    assert_eq!(
        [app.commit("a", 5, 0), app.commit("", -1, 0)],
        [Err(Refusal::StaleMemberEpoch), Err(Refusal::UnknownMemberId)]
    );
}

#[test]
fn internal_topics_follow_the_topics_that_they_are_joined_with() {
    let writer = Subtopology { repartition_sinks: vec![name("keyed")], ..reading("1", &["orders"]) };
    let join = Subtopology {
        repartition_sources: vec![internal("keyed")],
        repartition_sinks: vec![name("sums")],
        changelog_topics: vec![internal("log")],
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![0],
            repartition_sources: vec![0],
            ..Default::default()
        }],
        ..reading("2", &["users"])
    };
    let last = Subtopology { repartition_sources: vec![internal("sums")], ..reading("0", &[]) };
    let mut app = Streams::of(vec![join, writer, last], &[(1, "orders", 5)]);
    assert_eq!(codes(&app.join("a", "one")), [Status::MISSING_SOURCE_TOPICS]);

    let mut topics = vec![(1, "orders", 5), (2, "users", 3)];
    app.cluster = cluster(&topics);
    let missing = app.join("a", "one").missing_topics;
    assert_eq!(
        Vec::from_iter(missing.iter().map(|one| (&*one.name, one.partitions))),
        [("keyed", 3), ("log", 3), ("sums", 5)]
    );
    assert_eq!(app.state(), Some(StreamsState::NotReady));

    topics.extend([(3, "keyed", 3), (4, "log", 3), (5, "sums", 5)]);
    app.cluster = cluster(&topics);
    assert_eq!(app.join("a", "one").tasks.unwrap().active.len(), 13);

    topics[1].2 = 4;
    app.cluster = cluster(&topics);
    let response = app.join("a", "one");
    assert_eq!(
        (codes(&response), response.tasks),
        (vec![Status::INCORRECTLY_PARTITIONED_TOPICS], Some(Tasks::default()))
    );
}

#[test]
fn an_invalid_topology_leaves_no_group() {
    let looped = Subtopology {
        repartition_sources: vec![internal("loop")],
        repartition_sinks: vec![name("loop")],
        ..reading("0", &[])
    };
    let beyond = CopartitionGroup { source_topics: vec![-1], ..Default::default() };
    let too_many = (0..101).map(|id| reading(&id.to_string(), &["orders"])).collect();
    for subtopologies in [
        vec![looped],
        vec![reading("0", &[])],
        vec![reading("0", &["orders"]); 2],
        vec![Subtopology { copartition_groups: vec![beyond], ..reading("0", &["orders"]) }],
        too_many,
    ] {
        let mut app = Streams::of(subtopologies, &[(1, "orders", 1_000)]);
        let response = app.send(app.joining("a", "one"));
        assert!(matches!(response, Ok(GroupResponse::Streams(StreamsResponse::InvalidTopology(_)))), "{response:?}");
        assert_eq!((app.log.len(), app.groups.footprint()), (0, Default::default()));
    }
}

#[test]
fn a_new_coordinator_sends_the_endpoints_again() {
    let mut app = Streams::new();
    let endpoint = Some(UserEndpoint { host: name("one"), port: 80 });
    let endpoints_epoch =
        app.heartbeat(StreamsHeartbeat { endpoint, ..app.joining("a", "one") }).unwrap().endpoints_epoch;
    let heartbeat = StreamsHeartbeat { endpoints_epoch, ..reporting("a", 2, tasks(&[0, 1], &[])) };
    assert_eq!(app.heartbeat(heartbeat.clone()).unwrap().endpoints, None);
    app.fail_over();
    let endpoints = app.heartbeat(StreamsHeartbeat { endpoints_epoch: 0, ..heartbeat }).unwrap().endpoints.unwrap();
    assert_eq!(endpoints[0].active.to_string(), "{orders_0 orders_1}");
}

#[test]
fn the_group_recovers_from_the_loss_of_any_run_of_records() {
    let mut whole = Streams::new();
    whole.join("a", "one");
    whole.join("b", "two");
    whole.report("a", 2, tasks(&[0], &[]));
    whole.report("b", 3, tasks(&[], &[0]));
    for (start, end) in (0..whole.log.len()).flat_map(|start| (start..=whole.log.len()).map(move |end| (start, end))) {
        let mut app = Streams { log: [&whole.log[..start], &whole.log[end..]].concat(), ..Streams::new() };
        app.fail_over();
        let mut members = [("a", "one", 3, tasks(&[0], &[1])), ("b", "two", 3, tasks(&[1], &[0]))];
        for _ in 0..4 {
            for (member, process, epoch, owned) in &mut members {
                let response = app.heartbeat(reporting(member, *epoch, owned.clone())).unwrap_or_else(|refusal| {
                    assert!(matches!(refusal, Refusal::UnknownMemberId | Refusal::FencedMemberEpoch), "{refusal}");
                    app.join(member, process)
                });
                (*epoch, *owned) = (response.epoch, response.tasks.unwrap_or(owned.clone()));
            }
        }
        let [one, other] = members.map(|(.., owned)| owned);
        let all = tasks(&[0, 1], &[0, 1]);
        assert!(one.with(&other) == all && !one.overlaps(&other), "without {start}..{end}: {one}; {other}");
        assert_eq!(app.state(), Some(StreamsState::Stable), "without {start}..{end}");
    }
}

#[test]
fn an_abandoned_group_expires_with_its_offsets() {
    let mut app = Streams::new();
    let reserved = app.groups.request_growth(&app.cluster, &app.joining("a", "one").into()).new;
    app.join("a", "one");
    for kind in [StateKind::Groups, StateKind::Members] {
        assert!(app.groups.footprint()[kind] < 2 * reserved[kind], "{kind:?}");
    }
    app.commit("a", 2, 0).unwrap();
    app.pass(45);
    app.pass(3_000);
    assert_eq!(app.state(), Some(StreamsState::Empty));
    app.pass(600);
    assert_eq!((app.state(), app.groups.footprint()), (None, Default::default()));
}

#[test]
fn a_group_that_an_earlier_release_has_used_meanwhile_keeps_that_type() {
    let mut app = Streams::new();
    app.join("a", "one");
    let epoch = Some(GroupEpoch { epoch: 1, topics_hash: 0 });
    app.log.push(GroupRecord::Base(Record::Epoch { group: name("app"), epoch }));
    app.fail_over();
    assert_eq!((app.state(), app.heartbeat(app.joining("a", "one"))), (None, Err(Refusal::GroupIdNotFound)));
}
