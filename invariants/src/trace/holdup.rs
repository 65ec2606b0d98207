//! Explains a missing state change by finding the first node that failed to act.

use model::sorted::SortedSet;
use model::{BrokerId, PartitionId, Time};

use super::{NodeId, World};

fn at(time: Time) -> String {
    format!("{:.1} s", time.seconds())
}

/// Why `member` is not in sync with `leader`, although both are up.
pub(super) fn of_being_out_of_sync(
    partition: PartitionId,
    leader: BrokerId,
    member: BrokerId,
    world: &World,
) -> Option<String> {
    let led = world.replica_of(partition, leader)?;
    let epoch = led.leading?;
    let Some(replica) = world.replica_of(partition, member) else {
        return Some(format!("broker {member} has not opened its log"));
    };
    if replica.following != Some(epoch) {
        return Some(format!(
            "broker {member} does not follow broker {leader}, which has been the leader in epoch {epoch} since {}",
            at(led.role_changed_at)
        ));
    }
    if let Some(batch) = replica.divergence_from(led) {
        return Some(format!(
            "the log of broker {member} has diverged: it holds {batch}, which broker {leader} does not have"
        ));
    }
    if replica.end != led.end {
        return Some(format!(
            "broker {member} has been a follower since {}, but stopped at offset {} of {} at {}",
            at(replica.role_changed_at),
            replica.end,
            led.end,
            at(replica.written_at)
        ));
    }
    let since = at(replica.written_at.max(replica.role_changed_at));
    let asked = led.proposed.as_ref().filter(|(_, members)| members.contains(&member));
    Some(match asked {
        Some((asked, _)) => format!(
            "broker {member} has been caught up since {since}; broker {leader} proposed at {} to add it to the \
             in-sync set, but the controller did not add it",
            at(*asked)
        ),
        None => format!(
            "broker {member} has been caught up since {since}, but broker {leader} never proposed to add it to the \
             in-sync set"
        ),
    })
}

/// Why there is no leader, although `members` are up.
pub(super) fn of_having_no_leader(
    partition: PartitionId,
    in_sync: &SortedSet<BrokerId>,
    members: &SortedSet<BrokerId>,
    controller: Option<NodeId>,
    world: &World,
) -> Option<String> {
    let controller = world.name(controller?);
    let one = in_sync.intersection(members).next()?;
    if world.replica_of(partition, *one).is_some_and(|replica| replica.is_hurt) {
        return Some(format!(
            "broker {one} is in sync, but a fault has damaged its files; if its log may lack acknowledged records, \
             only `elect_unclean` elects it"
        ));
    }
    let since = world.started_at(world.node_of(*one)?);
    Some(format!(
        "broker {one} is in sync and has been running since {}, but the active controller, {controller}, elected no \
         leader",
        at(since)
    ))
}
