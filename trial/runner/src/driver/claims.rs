//! The guarantees that a scenario's cluster claims, and that the invariants hold it to.

use evidence::{Acks, Claims};
use invariants::Expectations;
use scenarios::{ChangeKind, FlushPolicy, Scenario};

/// The claims that follow from the scenario's producers, topics and flush policy.
fn derived_claims(scenario: &Scenario) -> Claims {
    let acks = scenario.producers.iter().map(|producer| producer.acks);
    let weakest = acks.max_by_key(|acks| match acks {
        scenarios::Acks::All => 0,
        scenarios::Acks::One => 1,
        scenarios::Acks::Zero => 2,
    });
    let lowered = scenario.changes.iter().filter_map(|change| match &change.kind {
        ChangeKind::AlterTopic(alter) => alter.settings.get("min.insync.replicas")?.parse().ok(),
        _ => None,
    });
    let min_insync_replicas = scenario.topics.iter().map(|topic| topic.min_insync_replicas).chain(lowered).min();
    Claims {
        acks: history_acks(weakest.unwrap_or_default()),
        idempotent: !scenario.producers.is_empty() && scenario.producers.iter().all(|producer| producer.idempotent),
        min_insync_replicas,
        // Without a sync before the response, a record may exist only in the memory of `min.insync.replicas` brokers.
        crash_budget: match claimed_flush_policy(scenario) {
            FlushPolicy::Commit => None,
            FlushPolicy::Os => Some(min_insync_replicas.unwrap_or(1).saturating_sub(1)),
        },
        ..Claims::default()
    }
}

/// The derived claims, overridden by the scenario's `[claims]`.
pub(super) fn claims(scenario: &Scenario) -> Claims {
    let (derived, stated) = (derived_claims(scenario), &scenario.claims);
    Claims {
        acks: stated.acks.map_or(derived.acks, history_acks),
        idempotent: stated.idempotent.unwrap_or(derived.idempotent),
        isolation: stated.isolation.map_or(derived.isolation, |isolation| match isolation {
            scenarios::Isolation::ReadCommitted => evidence::Isolation::ReadCommitted,
            scenarios::Isolation::ReadUncommitted => evidence::Isolation::ReadUncommitted,
        }),
        unclean_election: stated.unclean_election.unwrap_or(derived.unclean_election),
        min_insync_replicas: stated.min_insync_replicas.or(derived.min_insync_replicas),
        crash_budget: stated.crash_budget.or(derived.crash_budget),
    }
}

fn history_acks(acks: scenarios::Acks) -> Acks {
    match acks {
        scenarios::Acks::All => Acks::All,
        scenarios::Acks::One => Acks::Leader,
        scenarios::Acks::Zero => Acks::None,
    }
}

fn claimed_flush_policy(scenario: &Scenario) -> FlushPolicy {
    scenario.claims.flush_policy.unwrap_or(scenario.cluster.flush_policy)
}

pub(super) fn expectations(scenario: &Scenario) -> Expectations {
    Expectations {
        claims: claims(scenario),
        flush_on_commit: claimed_flush_policy(scenario) == FlushPolicy::Commit,
        producers_retry: scenario.producers.iter().any(|producer| producer.retries != Some(0)),
        unavailable_at_most: scenario.expect.unavailable_at_most.map(|span| span.0),
    }
}
