//! `[traffic]`: producers send at their full rate only around faults.

use std::ops::Range;

use evidence::Action;
use runner::Runner;
use scenarios::Spec;

const SCENARIO: &str = r#"
title = "A fast producer rests between faults"
teaches = "Faults still meet requests in flight."
topics = [{ name = "orders", partitions = 1 }]
producers = [{ topic = "orders", rate = "500/s", for = "10s" }]
traffic = { between_faults = "2/s" }
"#;

/// Runs the scenario with a harmless fault, and returns a function that counts its sends in a range of milliseconds.
fn sends(when: &str) -> impl Fn(Range<u128>) -> usize {
    let text = format!("{SCENARIO}[[faults]]\n{when}\nclock = {{ of = 'broker 1', offset = '+1ms' }}");
    let finished = Runner::new(&Spec::parse("traffic.toml", &text).unwrap()).run(1);
    assert!(finished.is_as_expected(), "{:?}", finished.run.disappointments());
    let operations = finished.history.operations.iter();
    let invoked =
        operations.filter(|one| one.outcome == evidence::Outcome::Invoke && matches!(one.action, Action::Send(_)));
    let times: Vec<u128> = invoked.map(|one| one.time.unwrap().since(finished.zero()).as_millis()).collect();
    move |range| times.iter().filter(|time| range.contains(time)).count()
}

#[test]
fn a_surge_begins_before_a_fault_and_ends_soon_after_it() {
    let sends = sends("at = '5s'\nfor = '3s'");
    for (range, expected) in [
        (1_000..4_980, 3..=9),
        (4_980..5_000, 2..=9),
        (5_000..5_040, 3..=16),
        (5_040..7_980, 2..=7),
        (7_980..8_040, 5..=25),
    ] {
        assert!(expected.contains(&sends(range.clone())), "{} in {range:?} ms", sends(range.clone()));
    }
}

#[test]
fn frequent_faults_do_not_make_the_whole_run_a_surge() {
    let sends = sends("every = '50ms'\nfor = '10ms'");
    // At the full rate there would be about 3,000.
    assert!((100..500).contains(&sends(0..10_000)), "{}", sends(0..10_000));
    assert!(10 < sends(8_000..10_000), "surges go on");
}
