//! Replica placement: leaders and followers are spread evenly, and a partition's replicas over all available racks.
//!
//! As in Kafka, a registered broker that is down can be given a replica, so that one failure does not stop the creation
//! of topics. It is used only when too few brokers are active, never leads, and starts out of sync.

use model::sorted::SortedMap;
use model::{BrokerId, Bug};

use super::chance::Chance;
use super::draft::Draft;
use super::{Image, Refusal};

/// Replicas for each of `partitions`, the preferred leader first. `awaited` brokers get none.
pub(super) fn assign(
    draft: &Draft,
    awaited: &[BrokerId],
    partitions: usize,
    factor: i16,
    chance: &mut Chance,
) -> Result<Vec<Vec<BrokerId>>, Refusal> {
    let image = &draft.image;
    let (active, mut down): (SortedMap<_, _>, SortedMap<_, _>) = (image.brokers.iter())
        .map(|(&broker, registration)| (broker, registration.rack.as_deref()))
        .partition(|(broker, _)| image.is_active(*broker));
    down.retain(|broker, _| !awaited.contains(broker));
    if active.is_empty() || draft.planted.has(Bug::DownBrokerGetsNoReplicas) {
        down.clear();
    }
    let (replicas, available) = (usize::try_from(factor).unwrap_or(0), active.len() + down.len());
    if replicas == 0 || available < replicas {
        return Err(Refusal::InvalidReplicationFactor { asked: factor, available });
    }
    let mut placed = place(&active, partitions, replicas.min(active.len()), chance);
    if active.len() < replicas {
        model::reached!("a broker that was down was given a new replica");
        let down: Vec<BrokerId> = down.into_keys().collect();
        placed.iter_mut().enumerate().for_each(|(turn, chosen)| extend(image, chosen, &down, replicas, turn));
    }
    Ok(placed)
}

/// Adds candidates to `chosen` until it has `replicas`, other racks first. `turn` spreads partitions over them.
pub(super) fn extend(image: &Image, chosen: &mut Vec<BrokerId>, candidates: &[BrokerId], replicas: usize, turn: usize) {
    let mut candidates: Vec<BrokerId> = candidates.iter().copied().filter(|id| !chosen.contains(id)).collect();
    let first = turn.checked_rem(candidates.len()).unwrap_or(0);
    candidates.rotate_left(first);
    fill(chosen, &candidates, replicas, |broker| image.brokers.get(&broker)?.rack.as_deref());
}

/// There must be enough brokers.
fn place(
    brokers: &SortedMap<BrokerId, Option<&str>>,
    partitions: usize,
    replicas: usize,
    chance: &mut Chance,
) -> Vec<Vec<BrokerId>> {
    assert!(replicas <= brokers.len());
    let circle = alternating_racks(brokers);
    let first = chance.below(circle.len());
    let shift = chance.below(circle.len());
    (0..partitions)
        .map(|index| {
            let leader = (first + index) % circle.len();
            // Pair each leader with different followers in every round.
            let turn = shift + index / circle.len();
            choose(brokers, &circle, leader, turn, replicas)
        })
        .collect()
}

fn choose(
    brokers: &SortedMap<BrokerId, Option<&str>>,
    circle: &[BrokerId],
    leader: usize,
    turn: usize,
    replicas: usize,
) -> Vec<BrokerId> {
    let others = circle.len() - 1;
    let candidates: Vec<BrokerId> =
        (0..others).map(|step| circle[(leader + 1 + (turn + step) % others) % circle.len()]).collect();
    let mut chosen = vec![circle[leader]];
    fill(&mut chosen, &candidates, replicas, |broker| brokers[&broker]);
    chosen
}

fn fill<'a>(
    chosen: &mut Vec<BrokerId>,
    candidates: &[BrokerId],
    replicas: usize,
    rack: impl Fn(BrokerId) -> Option<&'a str>,
) {
    for &candidate in candidates {
        let rack_is_new = rack(candidate).is_some() && chosen.iter().all(|&other| rack(other) != rack(candidate));
        if chosen.len() < replicas && rack_is_new {
            chosen.push(candidate);
        }
    }
    for &candidate in candidates {
        if chosen.len() < replicas && !chosen.contains(&candidate) {
            chosen.push(candidate);
        }
    }
}

/// The brokers, one of each rack in turn.
fn alternating_racks(brokers: &SortedMap<BrokerId, Option<&str>>) -> Vec<BrokerId> {
    let mut racks: SortedMap<Option<&str>, Vec<BrokerId>> = SortedMap::new();
    for (&broker, &rack) in brokers {
        racks.entry(rack).or_default().push(broker);
    }
    let longest = racks.values().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|at| racks.values().filter_map(move |rack| rack.get(at).copied())).collect()
}

#[cfg(test)]
mod tests {

    use super::*;

    fn brokers(racks: &[Option<&'static str>]) -> SortedMap<BrokerId, Option<&'static str>> {
        (1..).map(BrokerId).zip(racks.iter().copied()).collect()
    }

    fn count(placed: &[Vec<BrokerId>], at: impl Fn(&Vec<BrokerId>) -> Vec<BrokerId>) -> SortedMap<BrokerId, usize> {
        let mut counts = SortedMap::new();
        placed.iter().flat_map(at).for_each(|broker| *counts.entry(broker).or_default() += 1);
        counts
    }

    #[test]
    fn leaders_and_replicas_are_spread_evenly() {
        for seed in 0..20 {
            let placed = place(&brokers(&[None; 5]), 40, 3, &mut Chance::new(seed));
            assert!(count(&placed, |replicas| vec![replicas[0]]).values().all(|&leads| leads == 8));
            assert!(count(&placed, Clone::clone).values().all(|&holds| holds == 24));
        }
    }

    #[test]
    fn replicas_of_a_partition_are_in_different_racks_where_possible() {
        let brokers = brokers(&[Some("a"), Some("a"), Some("b"), Some("b"), Some("c"), Some("c")]);
        for seed in 0..20 {
            for replicas in place(&brokers, 30, 3, &mut Chance::new(seed)) {
                let racks: std::collections::BTreeSet<_> = replicas.iter().map(|broker| brokers[broker]).collect();
                assert_eq!(racks.len(), 3);
            }
        }
    }

    #[test]
    fn every_broker_may_hold_every_partition() {
        for replicas in place(&brokers(&[Some("a"), Some("a"), None]), 6, 3, &mut Chance::new(1)) {
            let distinct: std::collections::BTreeSet<_> = replicas.iter().collect();
            assert_eq!(distinct.len(), 3);
        }
    }
}
