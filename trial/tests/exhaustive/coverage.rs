//! Coverage points: all of them are linked into `trial`, and a run counts those that it passes.

use std::collections::BTreeSet;
use std::path::Path;

use model::coverage::{self, Point};
use runner::Runner;
use scenarios::{Goal, Profile, random};

use crate::sources;

/// The names that `code` gives to `reached!` and `buggify!` as literals.
fn names_in(code: &str) -> impl Iterator<Item = &str> {
    let reached = code.split("reached!(").skip(1);
    let buggified = code.split("buggify!(").skip(1).filter_map(|call| Some(call.split_once(',')?.1));
    reached.chain(buggified).filter_map(|argument| Some(argument.trim_start().strip_prefix('"')?.split_once('"')?.0))
}

/// False if a constant or a macro names the point. Reads the whole file, so that it also checks [`sources::below`].
fn is_named_by_literal(point: &Point) -> bool {
    #[allow(clippy::disallowed_methods, reason = "a test reads the project's own files")]
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(point.file())).unwrap();
    text.contains(&format!("\"{}\"", point.name()))
}

#[test]
fn every_coverage_point_in_the_source_is_linked_into_this_binary() {
    let files: Vec<_> = ["broker", "sim", "trial"].into_iter().flat_map(sources::below).collect();
    let written: BTreeSet<(&str, &str)> =
        files.iter().flat_map(|(path, code)| names_in(code).map(move |name| (path.as_str(), name))).collect();
    let linked: BTreeSet<(&str, &str)> = coverage::points()
        .filter(|point| is_named_by_literal(point))
        .map(|point| (point.file(), point.name()))
        .collect();
    assert!(200 < written.len(), "only {} points were found", written.len());
    let not_linked: Vec<_> = written.difference(&linked).collect();
    assert!(not_linked.is_empty(), "written but not linked: {not_linked:?}");
    let not_found: Vec<_> = linked.difference(&written).collect();
    assert!(not_found.is_empty(), "linked, but the search of the sources misses them: {not_found:?}");
}

#[test]
fn a_run_reports_its_coverage_points_deterministically() {
    let scenario = random(3, Profile::Standard).into();
    let points = || Runner::new(&scenario).run(3).run.points;
    let first = points();
    assert!(first.contains_key("a fetch waited until its time was up"), "{first:?}");
    assert_eq!(first, points());
}

#[test]
fn a_scenario_may_expect_only_points_that_exist() {
    assert!(coverage::PRODUCER_RETRIED.parse::<Goal>().is_ok());
    let error = format!("{}s", coverage::PRODUCER_RETRIED).parse::<Goal>().unwrap_err();
    assert!(error.help.contains(coverage::PRODUCER_RETRIED), "{}", error.help);
}
