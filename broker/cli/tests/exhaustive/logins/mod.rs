//! Secured configurations with one slip each, and who gets in, compared with what Apache Kafka did on the same files.
//!
//! `recorded/` has Kafka's outcomes, and `differences.txt` where ours may differ. To record them again:
//!
//! ```sh
//! APACHE_KAFKA=$(checks/clients/apache-kafka --jars) cargo test --release --workspace --test exhaustive logins::
//! ```

mod attempts;
mod nodes;
mod tokens;
mod variations;

use std::fs::{read_to_string, write};

use self::attempts::{Admitted, Attempts};
use self::nodes::{Kafka, Setup};
use self::variations::Variation;
use crate::support::{LOGIN_FILES, ports};

const REFUSED: &str = "does not start";

#[test]
fn a_strimzi_style_configuration_works() {
    compare("strimzi", &Attempts::usual());
}

#[test]
fn a_confluent_style_configuration_works() {
    compare("confluent", &Attempts::usual());
}

#[test]
fn a_bitnami_style_configuration_works() {
    compare("bitnami", &Attempts::usual());
}

#[test]
fn logins_work_with_signed_tokens() {
    compare("tokens", &Attempts::with_all_tokens());
}

#[test]
fn logins_work_with_unusual_certificates_and_unsigned_tokens() {
    compare("unusual", &Attempts::all());
}

fn compare(file: &str, attempts: &Attempts) {
    let variations = variations::of(file, &read_to_string(format!("{LOGIN_FILES}/files/{file}.properties")).unwrap());
    let path = format!("{LOGIN_FILES}/recorded/{file}.txt");
    if let Ok(jars) = std::env::var("APACHE_KAFKA") {
        write(&path, record(Kafka::new(jars), &variations, attempts)).unwrap();
    }
    let (recorded, first_port) = (read_to_string(path).unwrap(), ports());
    let intended = outcome(&recorded, file, &Admitted::new());
    assert!(!intended.is_empty(), "Kafka starts with the file itself");
    let mut unlisted = String::new();
    for Variation { name, text } in &variations {
        let of_kafka = outcome(&recorded, name, &intended);
        let (ours, printed) = Setup::new(text, first_port).on_this_broker(attempts, !of_kafka.is_empty());
        assert!(!printed.contains("-word") && !printed.contains("panicked"), "{name}:\n{printed}");
        let more = ours.difference(&of_kafka).map(|login| (if intended.contains(login) { '=' } else { '+' }, login));
        let differences = more.chain(of_kafka.difference(&ours).map(|login| ('-', login)));
        let new = differences.filter(|(sign, login)| !is_listed(&format!("{sign} {name}: {login}")));
        let new: Vec<_> = new.map(|(sign, login)| format!("{sign}{login}")).collect();
        if !new.is_empty() {
            unlisted += &format!("{name}: {}\n{}", new.join(" "), if ours.is_empty() { &printed } else { "" });
        }
    }
    assert!(unlisted.is_empty(), "differences.txt does not list these differences from Kafka:\n{unlisted}");
}

/// Each name, and below it the logins that succeed (+) or fail (-) unlike with the file itself.
fn record(mut kafka: Kafka, variations: &[Variation], attempts: &Attempts) -> String {
    let (mut lines, mut intended) = (Vec::new(), None);
    for Variation { name, text } in variations {
        println!("{name}");
        let (admitted, before) =
            (kafka.run(&Setup::new(text, ports()), attempts), intended.clone().unwrap_or_default());
        lines.push(name.clone());
        if admitted.is_empty() {
            lines.push(format!("  {REFUSED}"));
        } else {
            lines.extend(admitted.difference(&before).map(|login| format!("  + {login}")));
            lines.extend(before.difference(&admitted).map(|login| format!("  - {login}")));
        }
        intended.get_or_insert(admitted);
    }
    lines.join("\n") + "\n"
}

fn outcome(recorded: &str, name: &str, intended: &Admitted) -> Admitted {
    let (mut lines, mut admitted) = (recorded.lines(), intended.clone());
    assert!(lines.any(|line| line == name), "{name} is not recorded; see the top of {}", file!());
    for change in lines.map_while(|line| line.strip_prefix("  ")) {
        match change.split_at(2) {
            ("+ ", login) => _ = admitted.insert(login.into()),
            ("- ", login) => _ = admitted.remove(login),
            _ => admitted.clear(),
        }
    }
    admitted
}

fn is_listed(difference: &str) -> bool {
    include_str!("differences.txt").lines().any(|pattern| matches(pattern, difference))
}

/// `*` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start).is_some_and(|text| (0..=text.len()).any(|skipped| matches(rest, &text[skipped..])))
}
