//! Planted bugs that acknowledge a command but skip all or half of its work.

use model::{Bug, Planted};

use super::{Command, Decision, Election};

/// Removes the records that a planted bug omits.
pub(super) fn without_what_is_omitted(planted: Planted, command: &Command, mut decision: Decision) -> Decision {
    if planted == Planted::NONE {
        return decision;
    }
    let is_omitted = match command {
        Command::DeleteTopics(_) => planted.has(Bug::TopicDeletionAnsweredOnly),
        Command::CreatePartitions(_) => planted.has(Bug::GrowthAnsweredOnly),
        Command::AlterConfigs(_) => planted.has(Bug::SettingsAnsweredOnly),
        Command::ElectLeaders(asked) => match asked.election {
            Election::Preferred => planted.has(Bug::ElectionAnsweredOnly),
            Election::Unclean => planted.has(Bug::UncleanElectionAnsweredOnly),
        },
        Command::UnregisterBroker(_) => planted.has(Bug::UnregisterAnsweredOnly),
        Command::BalanceLeaders => planted.has(Bug::LeadersNeverGivenBack),
        Command::UpdateLevel(_) => planted.has(Bug::LevelAnsweredOnly),
        Command::Reassign(asked) if asked.partitions.iter().all(|moving| moving.replicas.is_none()) => {
            planted.has(Bug::CancelAnsweredOnly)
        }
        Command::Reassign(_) => planted.has(Bug::MoveAnsweredOnly),
        _ => false,
    };
    let is_half_done = matches!(command, Command::Reassign(_)) && planted.has(Bug::HalfOfAMove);
    if is_omitted {
        decision.records = Vec::new();
    } else if is_half_done {
        decision.records.truncate(decision.records.len() / 2);
    }
    decision
}
