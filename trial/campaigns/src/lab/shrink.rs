//! Removes steps from a plan for as long as it breaks the same rule.

use super::story::Story;

/// A count and not a time, so that a seed always gives the same smallest run.
const RUNS_MAX: usize = 400;

/// Runs the plan with the seed, and shrinks it if it fails. Where the seed also decides what a fault does, a shorter
/// plan may need another seed to fail, so each gets up to `attempts` seeds.
pub(super) fn smallest_failure<S: Clone>(
    mut plan: Vec<S>,
    seed: u64,
    attempts: u64,
    run: impl Fn(&[S], u64) -> Story,
) -> Option<Story> {
    let mut story = run(&plan, seed);
    let (rule, mut runs) = (story.broken_rule()?, 0);
    let mut size = plan.len().div_ceil(2);
    while 0 < size && runs < RUNS_MAX {
        let (length, mut end) = (plan.len(), plan.len());
        // From the end, because the steps after the failure are the easiest to remove.
        while 0 < end && runs < RUNS_MAX {
            let start = end.saturating_sub(size);
            let shorter = [&plan[..start], &plan[end..]].concat();
            let mut stories = (0..attempts).map(|attempt| {
                runs += 1;
                run(&shorter, seed.wrapping_add(attempt))
            });
            if let Some(smaller) = stories.find(|story| story.broken_rule() == Some(rule)) {
                (plan, story) = (shorter, smaller);
            }
            end = start;
        }
        size = if size == 1 && plan.len() == length { 0 } else { size.div_ceil(2) };
    }
    Some(story)
}
