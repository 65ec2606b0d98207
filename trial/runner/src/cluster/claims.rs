//! The guarantees that a scenario's cluster claims, and that the invariants hold it to.
//!
//! Each record is judged by the settings of its own producer. In a simulated run the ledger shows why a record was lost
//! or duplicated, so a stated claim can only demand more than the settings give. Where brokers or clients cannot be
//! observed, the claims of the whole run apply as they are stated.

use evidence::{Acks, Claims};
use invariants::Expectations;
use scenarios::internal::{default_values, node_configs, topics_with};
use scenarios::{ChangeKind, FlushPolicy, Producer, Scenario};

use crate::cluster::UNCLEAN_ELECTION;

/// The claims that follow from the scenario's producers, topics and flush policy.
fn derived_claims(scenario: &Scenario) -> Claims {
    let acks = scenario.producers.iter().map(|producer| producer.acks);
    let weakest = acks.max_by_key(weakness);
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
        unclean_election: default_values(&node_configs(scenario), UNCLEAN_ELECTION).contains("true")
            || !topics_with(scenario, UNCLEAN_ELECTION, "true").is_empty()
            || scenario.changes.iter().any(|change| matches!(change.kind, ChangeKind::ElectUnclean(_))),
        ..Claims::default()
    }
}

/// The derived claims, overridden by the scenario's `[claims]`.
pub(crate) fn claims(scenario: &Scenario) -> Claims {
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

fn weakness(acks: &scenarios::Acks) -> u8 {
    match acks {
        scenarios::Acks::All => 0,
        scenarios::Acks::One => 1,
        scenarios::Acks::Zero => 2,
    }
}

/// The `acks` and the idempotence that a producer's records are held to in a simulated cluster.
pub(crate) fn of_producer(scenario: &Scenario, producer: &Producer) -> (Acks, bool) {
    let acks = scenario.claims.acks.filter(|stated| weakness(stated) < weakness(&producer.acks));
    (history_acks(acks.unwrap_or(producer.acks)), producer.idempotent || scenario.claims.idempotent == Some(true))
}

/// The same in a real one.
pub(crate) fn of_real_producer(scenario: &Scenario, producer: &Producer) -> (Acks, bool) {
    (
        history_acks(scenario.claims.acks.unwrap_or(producer.acks)),
        scenario.claims.idempotent.unwrap_or(producer.idempotent),
    )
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

pub(crate) fn expectations(scenario: &Scenario) -> Expectations {
    Expectations {
        claims: claims(scenario),
        flush_on_commit: claimed_flush_policy(scenario) == FlushPolicy::Commit,
        producers_retry: scenario.producers.iter().any(|producer| producer.retries != Some(0)),
        unavailable_at_most: scenario.expect.unavailable_at_most.map(|span| span.0),
    }
}

/// The same for simulated brokers.
pub(crate) fn traced_expectations(scenario: &Scenario) -> Expectations {
    let mut expectations = expectations(scenario);
    expectations.flush_on_commit |= scenario.cluster.flush_policy == FlushPolicy::Commit;
    // One power loss is enough if the other replicas have crashed: no controller can tell the two apart.
    expectations.claims.crash_budget = Some(scenario.claims.crash_budget.unwrap_or(0));
    expectations
}
