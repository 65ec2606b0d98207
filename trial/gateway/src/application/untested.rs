//! What a test that passes has not tried, each with the option that would try it.

use audit::Traffic;

use crate::serve::{FaultProfile, Plan};

pub(super) fn untested(plan: &Plan, traffic: &Traffic) -> Vec<&'static str> {
    let Some(test) = &plan.test else { return Vec::new() };
    let has_group = !traffic.reading_groups().is_empty();
    let has_aborts = plan.feed_contents.values().any(|contents| contents.has_aborts);
    let pipelines = &plan.checks.pipelines;
    let gaps = [
        (
            plan.checks.is_empty() && !traffic.fetched().is_empty(),
            "what becomes of each input (--expect, --compare or --check)",
        ),
        (test.profile != FaultProfile::Standard, "the other standard faults (--faults standard)"),
        (
            has_group && plan.services.iter().any(|(_, copies)| *copies == 1),
            "a second copy, and so a zombie (--copies 2)",
        ),
        (!test.feeds.is_empty() && !has_aborts, "aborted input ('with aborts' in --feed)"),
        (pipelines.iter().any(|one| !one.is_ordered()), "the order within a key ('in order' in --expect)"),
        (!plan.has_long_faults, "timeouts above a minute, and expired offsets (--long-faults, in simulated time)"),
    ];
    gaps.into_iter().filter_map(|(is_open, text)| is_open.then_some(text)).collect()
}
