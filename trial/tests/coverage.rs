//! The points in the code that runs should pass: all of them are linked in, and a run counts its own.

use std::collections::BTreeSet;

use scenarios::{Profile, random};
use trial::Options;

use crate::sources;

/// The names that `code` gives to `reached!` and `buggify!` as literals.
fn names_in(code: &str) -> impl Iterator<Item = &str> {
    let reached = code.split("reached!(").skip(1).filter_map(|call| call.trim_start().strip_prefix('"'));
    let buggified = code.split("buggify!(").skip(1).filter_map(|call| Some(call.split_once('"')?.1));
    reached.chain(buggified).filter_map(|name| Some(name.split_once('"')?.0))
}

#[test]
fn every_point_that_is_written_is_linked_into_this_program() {
    let crates = ["model", "protocol", "roles", "storage", "client", "server"];
    let mut files: Vec<_> = crates.iter().flat_map(|name| sources::below(&format!("broker/{name}/src"))).collect();
    files.extend(sources::below("sim/src"));
    let written: BTreeSet<(&str, &str)> =
        files.iter().flat_map(|(path, code)| names_in(code).map(move |name| (path.as_str(), name))).collect();
    let linked: BTreeSet<(&str, &str)> = model::coverage::points()
        .filter(|point| files.iter().any(|(path, _)| path == point.file()))
        // A macro generates one of these per API, so their names are not in the sources.
        .filter(|point| !point.name().starts_with("a node was asked by "))
        .map(|point| (point.file(), point.name()))
        .collect();
    assert!(200 < written.len(), "only {} points were found", written.len());
    let not_linked: Vec<_> = written.difference(&linked).collect();
    assert!(not_linked.is_empty(), "written but not linked: {not_linked:?}");
    let not_found: Vec<_> = linked.difference(&written).collect();
    assert!(not_found.is_empty(), "linked, but the search of the sources misses them: {not_found:?}");
}

#[test]
fn a_run_says_which_points_it_passed_and_says_the_same_again() {
    let scenario = random(3, Profile::Standard);
    let points = || trial::run(&scenario, 3, &Options::default()).run.points;
    let first = points();
    assert!(first.contains_key("a fetch waited until its time was up"), "{first:?}");
    assert_eq!(first, points());
}
