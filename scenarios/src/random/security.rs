//! Random security: in some runs nodes log in to each other, guests probe brokers, and ACLs, users and quotas change.

use std::time::Duration;

use proptest::collection::vec;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::Profile;
use super::pace::span;
use crate::cluster::Topic;
use crate::scenario::Scenario;
use crate::security::SaslMechanism::{self, OAuthBearer, Plain, ScramSha256, ScramSha512};
use crate::security::{Security, SecurityChange};
use crate::words::{Range, Span};

const MECHANISMS: &[SaslMechanism] = &[Plain, ScramSha256, ScramSha512, OAuthBearer];

pub(super) fn security(profile: Profile, topics: &[Topic]) -> BoxedStrategy<Option<Security>> {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(None).boxed();
    }
    let session = weighted(0.6, (2..6_u64).prop_map(|seconds| Span(Duration::from_secs(seconds))));
    let drawn = (
        select(MECHANISMS),
        session,
        select(&MECHANISMS[1..3]),
        select(MECHANISMS),
        vec(changes(&topics[0].name), 6..16),
    );
    let security = drawn.prop_map(|(mechanism, session, of_alice, of_bob, changes)| {
        let mut changes: Vec<_> = changes.into_iter().flatten().collect();
        changes.sort_by_key(|change| change.at.from);
        Security { mechanism, session, guests: [("alice".into(), of_alice), ("bob".into(), of_bob)].into(), changes }
    });
    weighted(0.15, security).boxed()
}

/// A change, and often a later one that undoes it. The names overlap, so that ACLs compete.
fn changes(topic: &str) -> impl Strategy<Value = Vec<SecurityChange>> + use<> {
    let names = vec![topic.to_owned(), format!("{}*", &topic[..1]), format!("{}*", &topic[..2]), "*".into()];
    let operations = select(&["Read", "Read", "Read", "Write", "Describe", "All", "Delete", "AlterConfigs"][..]);
    let rule = (
        select(&["alice", "alice", "bob", "*"][..]),
        operations,
        select(&["Topic", "Topic", "Topic", "Group"][..]),
        select(names),
    );
    let rule = rule.prop_map(|(user, operation, resource, name)| format!("{user} {operation} {resource} {name}"));
    let quota =
        (select(&["alice", "bob"][..]), select(&["producer_byte_rate", "consumer_byte_rate"][..]), 500..5_000_u32);
    (0..12_u8, rule, quota, span(0, 14_000), weighted(0.6, 1..8_u64)).prop_map(
        |(kind, rule, (user, key, rate), at, lasts)| {
            let hosts = [" from 10.1.0.0/22", " from 10.1.0.0/23", " from 10.1.2.3"];
            let rule = rule + hosts.get(rate as usize % 10).unwrap_or(&"");
            let later = |seconds| Range::exactly(at.from + Duration::from_secs(seconds));
            let (first, second) =
                (SecurityChange::at(Range::exactly(at.from)), lasts.map(later).map(SecurityChange::at));
            let revoke = |second| SecurityChange { revoke: Some(rule.clone()), ..second };
            let new_password = |change| SecurityChange { new_password: Some("alice".into()), ..change };
            let (first, second) = match kind {
                0..6 => (SecurityChange { allow: Some(rule.clone()), ..first }, second.map(revoke)),
                6..8 => (SecurityChange { deny: Some(rule.clone()), ..first }, second.map(revoke)),
                8 => (new_password(first), None),
                9 => (
                    SecurityChange { delete_user: Some("alice".into()), ..first },
                    Some(new_password(SecurityChange::at(later(2)))),
                ),
                _ => (
                    SecurityChange { quota: Some(format!("{user} {key} {rate}")), ..first },
                    second.map(|second| SecurityChange { quota: Some(format!("{user} {key}")), ..second }),
                ),
            };
            std::iter::once(first).chain(second).collect()
        },
    )
}

pub(super) fn add_to(scenario: &mut Scenario, security: Option<Security>) {
    if !super::has_earlier_release(scenario)
        && !super::has_small_budget(scenario)
        && scenario.operator_faults().next().is_none()
    {
        scenario.security = security;
    }
}
