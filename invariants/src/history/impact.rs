//! The impact on clients, whether or not the claims allow it: lost records, duplicates and write outages.

use std::collections::BTreeMap;

use evidence::{Key, Table};
use model::Time;

use super::anomaly::Terms;
use super::{available_after_healing, judge};

/// The impact on clients, by partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Impact {
    /// Lost acknowledged records, each with its offset if the producer received one.
    pub lost: BTreeMap<Key, Vec<Option<i64>>>,
    /// The claim that allows losses, if any.
    pub loss_allowed_by: Option<&'static str>,
    /// Offsets of acknowledged records that retention or DeleteRecords removed before any consumer read them.
    pub expired: BTreeMap<Key, Vec<i64>>,
    /// How many records are in the log more than once.
    pub duplicated: BTreeMap<Key, u64>,
    /// The claim that allows duplicates, if any.
    pub duplicates_allowed_by: Option<&'static str>,
    /// Start and end of the longest period of write attempts without an acknowledgement.
    pub unwritable: BTreeMap<Key, (Time, Time)>,
}

/// Measures a history.
pub fn impact(table: &Table) -> Impact {
    let case = judge(super::Case::new(table, &|_, _| None));
    let key = |number: &u32| table.keys.key(*number);
    let terms = Terms::of(&table.claims);
    let (mut lost, mut duplicated) = (BTreeMap::<Key, Vec<_>>::new(), BTreeMap::new());
    for (sent, _) in &case.lost {
        lost.entry(key(&table.records.key(sent.record))).or_default().push(sent.offset());
    }
    for (record, _) in &case.duplicated {
        *duplicated.entry(key(&table.records.key(*record))).or_default() += 1;
    }
    Impact {
        lost,
        loss_allowed_by: terms.loss_allowed_by(),
        expired: case.expired.iter().map(|(number, offsets)| (key(number), offsets.clone())).collect(),
        duplicated,
        duplicates_allowed_by: terms.duplicates_allowed_by(),
        unwritable: available_after_healing::longest_waits(table, &case.ledger)
            .into_iter()
            .map(|(number, wait)| (key(&number), wait))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use evidence::History;

    use super::*;

    fn measured(lines: &str) -> Impact {
        impact(&Table::of(&History::read(lines.as_bytes()).expect("a history")).expect("a table"))
    }

    /// Records at offsets 0 and 1, the first of which no reader sees; then nothing is acknowledged for eight seconds.
    const LOSS: &str = r#"{"history":1,"claims":{"acks":1}}
{"index":0,"time":1000000000,"process":0,"type":"invoke","f":"send","value":[["send","orders/0",7]]}
{"index":1,"time":1100000000,"process":0,"type":"ok","f":"send","value":[["send","orders/0",[0,7]]]}
{"index":2,"time":2000000000,"process":0,"type":"invoke","f":"send","value":[["send","orders/0",8]]}
{"index":3,"time":10000000000,"process":0,"type":"ok","f":"send","value":[["send","orders/0",[1,8]]]}
{"index":4,"time":11000000000,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":5,"time":11100000000,"process":1,"type":"ok","f":"poll","value":[["poll",{"orders/0":[[1,8]]}]]}
"#;

    #[test]
    fn losses_are_counted_with_their_offsets_and_what_allows_them() {
        let impact = measured(LOSS);
        assert_eq!(impact.lost, BTreeMap::from([(Key::new("orders", 0), vec![Some(0)])]));
        assert_eq!(impact.loss_allowed_by, Some("acks=1"));
        assert_eq!(measured(&LOSS.replace("\"acks\":1", "\"acks\":\"all\"")).loss_allowed_by, None);
    }

    #[test]
    fn waiting_is_measured_from_the_first_attempt_to_the_next_acknowledgement() {
        let seconds = |number: u64| Time(number * 1_000_000_000);
        assert_eq!(measured(LOSS).unwritable, BTreeMap::from([(Key::new("orders", 0), (seconds(2), seconds(10)))]));
    }

    #[test]
    fn an_outage_goes_on_while_its_producer_waits_for_other_partitions() {
        let mut lines = String::from("{\"history\":1}\n");
        for (index, kind) in (0_u64..6).zip(["invoke", "fail"].iter().cycle()) {
            let (time, value) = (index.div_ceil(2) * 10_000_000_000, index / 2);
            let send = format!(r#"[["send","orders/{}",{value}]]"#, value % 2);
            lines +=
                &format!(r#"{{"index":{index},"time":{time},"process":0,"type":"{kind}","f":"send","value":{send}}}"#);
            lines.push('\n');
        }
        assert_eq!(measured(&lines).unwritable[&Key::new("orders", 0)], (Time::ZERO, Time(30_000_000_000)));
    }

    #[test]
    fn a_record_that_is_deleted_unread_counts_as_expired_and_not_lost() {
        let start = r#"{"index":6,"time":12000000000,"process":2,"type":"invoke","f":"end"}
{"index":7,"time":12100000000,"process":2,"type":"ok","f":"end","value":{"orders/0":[1,2]}}
"#;
        let impact = measured(&format!("{LOSS}{start}"));
        assert_eq!(impact.expired, BTreeMap::from([(Key::new("orders", 0), vec![0])]));
        assert!(impact.lost.is_empty());
    }

    #[test]
    fn a_record_at_two_offsets_is_one_duplicate() {
        let twice = LOSS.replace("[[1,8]]}]", "[[0,7],[1,8],[2,8]]}]");
        assert_eq!(measured(&twice).duplicates_allowed_by, None);
        let impact = measured(&twice.replace("\"acks\":1", "\"idempotent\":false"));
        assert_eq!(impact.duplicated, BTreeMap::from([(Key::new("orders", 0), 1)]));
        assert_eq!(impact.duplicates_allowed_by, Some("a producer without idempotence"));
        assert!(impact.lost.is_empty());
    }
}
