//! Plants each bug in a scenario, which must then violate a named invariant.

mod scenarios_by_bug;

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use model::Bug;
use runner::Runner;
use scenarios::{Change, ChangeKind, DiskFault, Fault, FaultKind, Range, Selector, Spec, Topic, When};
use trial::Options;

use crate::sources;

/// How many seeds a bug gets beyond three times the number that its test names.
const FURTHER_SEEDS: u64 = 100;

fn file(name: &str) -> &'static scenarios::ScenarioFile {
    let file = scenarios::catalogue().iter().find(|file| file.name() == name);
    file.unwrap_or_else(|| panic!("the catalogue has no scenario {name}"))
}

/// Runs the scenario with the bug until one of these invariants or expectations fails.
///
/// `seeds` were enough when the test was written. A change of timing gives each seed another run, so further ones are
/// tried.
fn find(bug: &str, scenario: &str, seeds: u64, promises: &[&str]) {
    let bug = Bug::named(&bug.replace('_', "-")).unwrap();
    let options = Options { source: "planted".into(), plant: Some(bug), ..Options::default() };
    let scenario = &with_unrelated_trouble(file(scenario).spec().unwrap());
    let mut attempts = Vec::new();
    for seed in 1..=seeds * 3 + FURTHER_SEEDS {
        let finished = Runner::new(scenario).options(&options).run(seed);
        let broken: Vec<&str> = finished
            .run
            .verdicts
            .iter()
            .filter(|verdict| verdict.outcome == invariants::Outcome::Broken)
            .map(|verdict| verdict.promise)
            .collect();
        let missed = &finished.run.missed;
        let is_missed = |promise: &&str| missed.iter().any(|missed| missed.contains(promise));
        if promises.iter().any(|promise| broken.contains(promise) || is_missed(promise)) {
            if seeds < seed {
                // Not `eprintln!`, which the harness hides for a test that passes.
                _ = writeln!(std::io::stderr(), "{} needed {seed} seeds instead of {seeds}", bug.name());
            }
            return;
        }
        attempts.push(format!("seed {seed}: broken {broken:?}, missed {missed:?}"));
    }
    panic!("{} was not found by {promises:?}:\n{}", bug.name(), attempts.join("\n"));
}

/// At the end of the workload an unused topic is deleted, and a disk is full for a moment. Neither may excuse a bug.
fn with_unrelated_trouble(mut scenario: Spec) -> Spec {
    let moment = Duration::from_millis(1);
    let (at, lasts) = (Range::exactly(scenario.length() - 2 * moment), Some(Range::exactly(moment)));
    let base = &mut scenario.base;
    let kind = FaultKind::Disk(DiskFault::Full(Selector::Broker(1)));
    base.faults.push(Fault { when: When::At(at), moment: None, kind, lasts, during: None });
    // A restore would undo the deletion.
    if base.operator_faults().next().is_none() {
        base.topics.push(Topic { name: "unused".into(), partitions: 1, ..base.topics[0].clone() });
        base.changes.push(Change { at, kind: ChangeKind::DeleteTopic("unused".into()) });
    }
    scenario
}

#[test]
fn too_few_brokers_for_the_offsets_topic_explain_refusals() {
    let text = file("classic-group-without-faults").text.replace(r#""billing""#, r#""billing", for = "18s""#)
        + r#"cluster.config = { "offsets.topic.replication.factor" = 3 }"#;
    let mut scenario = Spec::parse("too-few", &text).unwrap();
    scenario.base.expect.reach.clear();
    trial::Simulation::new(scenario).run(1).unwrap();
}

#[test]
fn every_bug_has_a_scenario() {
    let names = Bug::catalogue().iter().map(|bug| bug.name().replace('-', "_"));
    let forgotten: Vec<_> = names.filter(|name| !scenarios_by_bug::BUGS.contains(&name.as_str())).collect();
    assert!(forgotten.is_empty(), "nobody plants {forgotten:?}");
}

/// The catalogue that people read is the one that is planted.
#[test]
fn docs_bugs_is_in_step_with_the_catalogue() {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/bugs.md");
    let page = catalogue();
    if std::env::var_os("UPDATE_DOCS").is_some() {
        #[allow(clippy::disallowed_methods, reason = "the page is written where it is read")]
        std::fs::write(&path, &page).expect("docs/ can be written");
    }
    #[allow(clippy::disallowed_methods, reason = "a test reads the project's own pages")]
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "run: UPDATE_DOCS=1 cargo test --release --workspace --test exhaustive planted::docs");
}

fn catalogue() -> String {
    let mut page = String::from(include_str!("planted/head.md"));
    for bug in Bug::catalogue() {
        let (name, story, had, breaks) = (bug.name(), bug.story(), bug.had_by(), bug.breaks());
        page += &format!("| `{name}` | {story} | {had} | {breaks} |\n");
    }
    page + include_str!("planted/foot.md")
}

/// Whether `code` looks able to turn a bug on. The fields of `Planted` are private, so that takes a call of
/// `Planted::with`. Choosing a bug by name takes the catalogue or the name itself.
fn may_plant(code: &str) -> bool {
    let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
    let calls_with = code.split([';', '{', '}']).any(|statement| {
        let words: Vec<String> = statement.split(|c| !is_in_name(c)).map(str::to_lowercase).collect();
        let has = |word: &str| words.iter().any(|other| other == word);
        (statement.contains(".with") || statement.contains("::with")) && has("with") && (has("bug") || has("planted"))
    });
    let looks_up = ["Bug::ALL", "Bug::catalogue", "Bug::named", "<Bug>"].iter().any(|lookup| code.contains(lookup));
    calls_with || looks_up || Bug::ALL.iter().any(|bug| code.contains(&format!("{:?}", bug.name())))
}

/// Only a host provides planted bugs, and the real one provides none: no key, flag or variable can add one.
#[test]
fn no_code_of_the_broker_plants_a_bug() {
    let planting = sources::below("broker").into_iter().filter(|(_, code)| may_plant(code));
    assert_eq!(
        planting.map(|(path, _)| path).collect::<BTreeSet<_>>(),
        ["bug.rs", "bug/variants.rs"].map(|file| format!("broker/model/src/{file}")).into()
    );
}

#[test]
fn code_that_plants_a_bug_is_recognized() {
    for code in [
        "Planted::NONE.with(bug)",
        "host.planted()\n    .with(model::Bug::VoteTwice)",
        "bugs.fold(Planted::default(), Planted::with)",
        "Bug::named(&text)",
        "pub bugs: Vec<Bug>,",
        r#"Key { name: "vote-twice" }"#,
    ] {
        assert!(may_plant(code), "{code}");
    }
    assert!(!may_plant("if planted.has(Bug::VoteTwice) { Vec::with_capacity(1) }"));
    assert!(!may_plant("use model::Bug; voters.with(voter)"));
}
