//! What a test that passes has not tried, each with the option that would try it.

use std::collections::BTreeSet;
use std::sync::Arc;

use audit::{DependencyUsage, Traffic, Usage};
use runner::aimed::words::{self, Action, Order};

use crate::serve::edges::registry::NAME as REGISTRY;
use crate::serve::edges::{Edge, Role};
use crate::serve::{FaultProfile, Plan};

/// `bypassed` are the services that the application has reached without passing the gateway.
pub(super) fn untested(plan: &Plan, seed: u64, traffic: &Traffic, bypassed: &BTreeSet<String>) -> Vec<String> {
    let Some(test) = &plan.test else { return Vec::new() };
    let has_group = !traffic.reading_groups().is_empty();
    let has_aborts = plan.feed_contents.values().any(|contents| contents.has_aborts);
    let has_topic_feed = test.feeds.iter().any(|feed| plan.source(&feed.topic).is_none());
    let is_odd = |name: &Arc<str>| audit::topic_name(name).is_err();
    let has_odd_name = traffic.reading_groups().iter().chain(traffic.transactional_ids()).any(is_odd);
    let has_kills = matches!(test.profile, FaultProfile::Standard | FaultProfile::Application);
    let pipelines = &plan.checks.pipelines;
    let is_held =
        |time: &str| traffic.faults.iter().any(|one| one.words.starts_with("hold") && one.words.contains(time));
    let gaps = [
        (
            test.faults.is_empty() && is_held(", then kill") && !is_held(" for 36s"),
            "a wait of 36 seconds before a kill, which exposes an ignored timeout (--seeds 3)",
        ),
        (
            test.faults.is_empty()
                && has_kills
                && has_group
                && has_topic_feed
                && !plan.is_batch
                && !seed.is_multiple_of(2),
            "a kill before the group's first commit, which exposes auto.offset.reset=latest (--seeds 2)",
        ),
        (
            plan.checks.is_empty() && !traffic.fetched().is_empty(),
            "what becomes of each input (--expect, --compare or --check)",
        ),
        (test.profile != FaultProfile::Standard, "the other standard faults (--faults standard)"),
        (
            has_group && plan.services.iter().any(|(_, copies)| *copies == 1),
            "a second copy, and so a zombie (--copies 2)",
        ),
        (has_topic_feed && !has_aborts, "aborted input ('with aborts' in --feed)"),
        (has_odd_name, "a crash of each coordinator (use only letters, digits and ._- in group and transactional ids)"),
        (pipelines.iter().any(|one| !one.is_ordered()), "the order within a key ('in order' in --expect)"),
        (!plan.has_long_faults, "timeouts above a minute, and expired offsets (--long-faults, in simulated time)"),
    ];
    let general = gaps.into_iter().filter(|(is_open, _)| *is_open).map(|(_, text)| text.into());
    dependencies(plan, traffic, bypassed).into_iter().chain(outputs(plan, traffic)).chain(general).collect()
}

fn dependencies(plan: &Plan, traffic: &Traffic, bypassed: &BTreeSet<String>) -> Vec<String> {
    let orders: Vec<_> = traffic.faults.iter().flat_map(|fault| words::parse(&fault.words, None)).collect();
    // An outage at the start does not count, since it meets no record.
    let is_disturbed = |name: &str| {
        let is_aimed = |order: &Order| order.trigger.as_ref().is_some_and(|(_, one)| one.dependency() == Some(name));
        let is_own = |order: &Order| matches!(&order.action, Action::Dependency(own, _) if own == name);
        let is_generated = plan.test.as_ref().is_some_and(|test| test.faults.is_empty());
        orders.iter().any(|order| is_aimed(order) && !order.action.ends_process() || is_own(order) && !is_generated)
    };
    let mut called = traffic.external.calls.usage(traffic.began);
    // An outage at the start is all that the registry gets.
    let has_outage = orders.iter().any(|order| matches!(&order.action, Action::Dependency(own, _) if own == REGISTRY));
    called.retain(|one| *one.name != *REGISTRY || !has_outage);
    let mut gaps = Vec::new();
    for DependencyUsage { name, .. } in called.iter().filter(|one| !is_disturbed(&one.name)) {
        let why = match plan.edge(name).map(|edge| &edge.role) {
            Some(Role::Dependency { has_faults: false, .. }) => "it has faults = false",
            _ if plan.checks.is_empty() => "they need --expect, --compare or --check",
            _ if !has_requests(plan) || **name == *REGISTRY => "--faults standard",
            _ => "the application hardly called it during the feed",
        };
        gaps.push(format!("failures of {name} ({why})"));
    }
    let unused = plan
        .edges
        .iter()
        .filter(|edge| edge.has_door() && edge.name != REGISTRY && called.iter().all(|one| *one.name != edge.name));
    gaps.extend(
        unused.map(|Edge { name, .. }| format!("failures of {name} (the application did not call {{{name}}})")),
    );
    gaps.extend(bypassed.iter().map(|name| format!("failures of {name} (declare it, and connect to its placeholder)")));
    if !plan.has_simulated_time && plan.edges.iter().all(|edge| !matches!(edge.role, Role::Dependency { .. })) {
        gaps.push("failures of other services, if it uses any (--dependency, or --time simulated)".into());
    }
    gaps
}

/// The declared topics to which no send has been refused.
fn outputs(plan: &Plan, traffic: &Traffic) -> Vec<String> {
    let declared = plan.checks.pipelines.iter().flat_map(|pipeline| pipeline.topics().skip(1));
    let topics: BTreeSet<&str> = declared.filter(|name| plan.edge(name).is_none() && has_requests(plan)).collect();
    let is_refused =
        |topic: &str| traffic.faults.iter().any(|one| one.words.contains(&format!("Produce to {topic} with")));
    let gap = |topic: &str| {
        let how = if traffic.written().iter().any(|one| *one.topic == *topic) { "too seldom" } else { "never" };
        format!("a failed send to {topic} (the application wrote it {how}; feed records that go there)")
    };
    let has_acks = Usage::of(traffic, traffic.began).has_acks || traffic.written().is_empty();
    topics.into_iter().filter(|topic| has_acks && !is_refused(topic)).map(gap).collect()
}

fn has_requests(plan: &Plan) -> bool {
    plan.test.as_ref().is_some_and(|test| matches!(test.profile, FaultProfile::Standard | FaultProfile::Requests))
}
