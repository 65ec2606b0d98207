//! Groups that go from one protocol to the other while they read.

use super::*;

/// A member that speaks the classic protocol, and gives up all that it has whenever it joins.
#[derive(Debug, Default)]
struct Eager {
    id: String,
    generation: i32,
    has: BTreeSet<(TopicId, i32)>,
    /// It has asked for this, and waits.
    asked: Option<Ticket>,
}

impl Eager {
    fn joins(&mut self, world: &mut World) {
        self.has.clear();
        self.asked = Some(world.ask(Ask::Join(join_as(&self.id, &["range"]))));
    }

    /// Hears what it waits for, or makes itself heard, and does as it is told.
    fn act(&mut self, world: &mut World) {
        let Some(ticket) = self.asked else {
            if self.id.is_empty() {
                return self.joins(world);
            }
            let (member, generation) = (name(&self.id), self.generation);
            let beat = Heartbeat { group: name("billing"), member, instance: None, generation };
            return match world.answer(Ask::Heartbeat(beat)) {
                Ok(_) => {}
                Err(Refusal::RebalanceInProgress) => self.joins(world),
                Err(_) => {
                    self.id.clear();
                    self.joins(world);
                }
            };
        };
        let Some(response) = world.take_response(ticket) else { return };
        self.asked = None;
        match response {
            Ok(Answer::Joined(joined)) => {
                (self.id, self.generation) = (joined.member.to_string(), joined.generation);
                let count = world.cluster.topics[&TopicId(1)].partitions.len();
                let part = |place: usize| {
                    let own = (0..count).filter(|partition| partition % joined.members.len() == place);
                    write(&NamedPartitions::from([("orders".into(), own.map(|partition| partition as i32).collect())]))
                };
                let parts =
                    joined.members.iter().enumerate().map(|(place, member)| (member.member.clone(), part(place)));
                let sync = SyncGroup { assignments: parts.collect(), ..sync_as(&joined) };
                self.asked = Some(world.ask(Ask::Sync(sync)));
            }
            Ok(Answer::Synced(synced)) => {
                let named = read(&synced.assignment).expect("what was written can be read");
                self.has = named.into_values().flatten().map(|partition| (TopicId(1), partition)).collect();
            }
            Ok(other) => panic!("not asked for: {other:?}"),
            Err(Refusal::RebalanceInProgress) => self.joins(world),
            Err(_) => {
                self.id.clear();
                self.joins(world);
            }
        }
    }
}

fn state(world: &mut World) -> State {
    let Ok(Answer::Listed(listed)) = world.answer(Ask::List) else { panic!("no list") };
    listed[0].state
}

#[test]
fn a_group_upgrades_with_its_first_consumer_member_and_downgrades_after_the_last() {
    let mut world = World { cluster: cluster(&[(1, "orders", 3)]), ..World::new() };
    let mut eager = [Eager::default(), Eager::default()];
    let act = |world: &mut World, eager: &mut [Eager; 2], times| {
        for _ in 0..times {
            world.pass(Duration::from_millis(500));
            eager.iter_mut().for_each(|one| one.act(world));
        }
        eager.iter().map(|one| one.has.len()).collect::<Vec<_>>()
    };
    assert_eq!(act(&mut world, &mut eager, 30), [2, 1]);
    let generation = eager[0].generation;
    let come = guided(world.answer(Ask::Guide(consumer("new", 0, Some(Partitions::new())))));
    assert_eq!((come.epoch, come.assigned), (generation + 1, Some(Partitions::new())), "the others have all");
    assert_eq!(act(&mut world, &mut eager, 10), [1, 1]);
    let own = guided(world.answer(Ask::Guide(consumer("new", come.epoch, None)))).assigned.expect("the third");
    assert_eq!((partitions(&own).len(), state(&mut world)), (1, State::Stable));
    assert_eq!(
        world.next_coordinator().describe_consumers(&name("billing")),
        world.groups.describe_consumers(&name("billing"))
    );
    guided(world.answer(Ask::Guide(consumer("new", -1, None))));
    assert!(world.groups.describe(&name("billing")).is_ok(), "a classic group again");
    assert_eq!(act(&mut world, &mut eager, 30).iter().sum::<usize>(), 3);
    assert!(world.groups.is_as_told(&world.next_coordinator()));
}

#[test]
fn the_migration_policy_can_forbid_an_upgrade() {
    let mut world = World { cluster: cluster(&[(1, "orders", 3)]), ..World::new() };
    let migration = Migration { to_consumer: false, to_classic: false };
    world.groups = Groups::new(Settings { migration, ..settings() }, Time::ZERO);
    settled(&mut world);
    assert_eq!(world.answer(Ask::Guide(consumer("new", 0, None))), Err(Refusal::GroupIdNotFound));
}

proptest! {
    /// Under any mix of protocols and coordinator changes, no partition has two owners, and finally each has one.
    #[test]
    fn members_of_both_protocols_never_share_a_partition_and_settle(
        acts in proptest::collection::vec((0_usize..4, 0_u8..12), 0..80),
    ) {
        let mut world = World { cluster: cluster(&[(1, "orders", 5)]), ..World::new() };
        let mut eager = [Eager::default(), Eager::default()];
        let mut members: [Option<Follower>; 2] = [None, None];
        let quiet = (0..80).flat_map(|_| (0..4).map(|member| ((member, 0), Duration::from_millis(200))));
        let acts = acts.into_iter().map(|act| (act, Duration::from_millis(50)));
        let mut rebuilt = (0, world.next_coordinator());
        for ((number, act), pause) in acts.chain(quiet) {
            match (act, number) {
                (11, _) => {
                    world.groups = world.next_coordinator();
                    // Requests to the previous coordinator get no response, so those members start again.
                    for one in eager.iter_mut().filter(|one| one.asked.is_some()) {
                        (one.asked, one.generation) = (None, -1);
                    }
                }
                (10, 0 | 1) => {
                    let identity = Identity { member: name(&eager[number].id), instance: None };
                    world.answer(Ask::Leave { group: name("billing"), members: vec![identity] }).ok();
                    eager[number] = Eager::default();
                }
                (_, 0 | 1) => eager[number].act(&mut world),
                (10, _) => {
                    world.answer(Ask::Guide(consumer(&format!("m{number}"), -1, None))).ok();
                    members[number - 2] = None;
                }
                _ => {
                    let follower = members[number - 2].get_or_insert_default();
                    let heartbeat = consumer(&format!("m{number}"), follower.epoch, Some(follower.has.clone()));
                    match world.answer(Ask::Guide(heartbeat)) {
                        Ok(Answer::Guided(Guided { epoch, assigned, .. })) => {
                            follower.epoch = epoch;
                            follower.has = assigned.unwrap_or_else(|| follower.has.clone());
                        }
                        _ => *follower = Follower::default(),
                    }
                }
            }
            world.pass(pause);
            let mut owned = BTreeSet::new();
            let of_consumers = members.iter().flatten().flat_map(|follower| partitions(&follower.has));
            for partition in eager.iter().flat_map(|one| one.has.clone()).chain(of_consumers) {
                prop_assert!(owned.insert(partition), "two have {:?}", partition);
            }
            if rebuilt.0 != world.log.len() {
                rebuilt = (world.log.len(), world.next_coordinator());
            }
            prop_assert!(world.groups.is_as_told(&rebuilt.1));
        }
        let read = eager.iter().map(|one| one.has.len()).sum::<usize>()
            + members.iter().flatten().map(|follower| partitions(&follower.has).len()).sum::<usize>();
        prop_assert_eq!(read, 5, "{:?} {:?}", eager, members);
    }
}
