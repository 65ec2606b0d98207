//! The list of excuses is documented, and none of them hides a failure elsewhere.

use std::path::Path;

use evidence::{Excuse, ExcuseKind};
use scenarios::Scenario;
use trial::Options;

const GENERATED: &str = "<!-- The rest is generated from evidence/src/excuse.rs. -->\n";

#[test]
#[allow(clippy::disallowed_methods, reason = "the test reads and updates a page of the project")]
fn the_fault_model_lists_every_excuse() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/fault-model.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let mut page = written.split_inclusive(GENERATED).next().unwrap().to_owned();
    for (kind, title) in [
        (ExcuseKind::Verdict, "What a verdict may excuse"),
        (ExcuseKind::Simulator, "What the simulator weakens or repairs"),
        (ExcuseKind::Generator, "What random scenarios leave out"),
    ] {
        page += &format!("\n## {title}\n\n| name | reason | covers |\n|---|---|---|\n");
        let of_kind = Excuse::ALL.iter().filter(|excuse| excuse.kind() == kind);
        page.extend(of_kind.map(|excuse| format!("| `{excuse}` | {} | {} |\n", excuse.reason(), excuse.covers())));
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(&path, page).unwrap();
    }
    assert!(written == page, "run: UPDATE_DOCS=1 cargo test --workspace --test trial excuses");
}

fn run(text: &str) -> reports::Run {
    let text = format!("title = \"A test\"\nteaches = \"Nothing.\"\ntopics = [{{ name = \"orders\" }}]\n{text}");
    trial::run(&Scenario::parse("test.toml", &text).unwrap(), 1, &Options::default()).run
}

#[test]
fn a_disk_fault_does_not_excuse_the_stop_of_another_node() {
    let run = run(r#"
        producers = [{ topic = "orders", rate = "10/s", for = "6s" }]
        cluster.config.release = 4
        faults = [
            { at = "1s", full_disk = "broker 3", for = "1ms" },
            { at = "2s", reconfigure = { of = "broker 1", with = { release = 1 } }, for = "500ms" },
            { at = "5s", reconfigure = { of = "broker 1", with = { release = 4 } }, for = "500ms" },
        ]"#);
    assert!(run.missed.iter().any(|missed| missed.starts_with("broker 1 stopped unexpectedly")), "{:?}", run.missed);
}

#[test]
fn a_second_slow_fault_does_not_make_a_link_faster() {
    let run = run(r#"
        producers = [{ topic = "orders", rate = "100/s", for = "8s" }]
        faults = [
            { at = "0s", slow = { of = "all brokers", to = "all clients", latency = "500ms" } },
            { at = "1s", slow = { of = "all brokers", to = "all clients", latency = "10ms" } },
        ]"#);
    assert!((1..50).contains(&run.stats.acknowledged), "{} records", run.stats.acknowledged);
}
