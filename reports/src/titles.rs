//! The titles of invariants, which people read. Scenario files and JSON identify an invariant by its key.

/// Each key that is not its own title, and that title.
const TITLES: &[(&str, &str)] = &[
    ("acknowledged offsets are true", "records are at their acknowledged offsets"),
    ("no duplicate when nothing was retried", "each record is written once"),
    ("refused records stay away", "rejected records are never read"),
    ("transactions are whole", "transactions are atomic"),
    ("transactions never depend on each other in a circle", "transactions have no dependency cycle"),
    ("a member goes on where its group had committed", "a member resumes at its group's committed offset"),
    ("available again within a bound after healing", "the cluster is available soon after faults end"),
    ("one leader an epoch", "one leader per epoch"),
    ("epochs never fall", "epochs never decrease"),
    ("acks are honest", "writes are as durable as their acks require"),
    ("a truncation spares what is committed", "truncation keeps committed records"),
    ("acknowledged records are never deleted without an order", "acknowledged records are deleted only on request"),
    ("indexes equal a scan", "indexes match their log"),
    ("disks hold what logs say", "log files have the batches that brokers reported"),
    ("damage stays with its log", "a corrupt log does not stop its broker"),
    ("no loss is silent", "a node reports the records that it has lost"),
    ("retention takes only what it may", "retention deletes only eligible records"),
    ("readers get past what compaction took", "consumers advance past compacted offsets"),
    ("delivery counts never fall or pass the limit", "delivery counts never decrease or exceed the limit"),
    ("producer state equals its rebuild", "producer state matches the log"),
    ("transactions are what the log tells", "transaction state matches the log"),
    ("a transaction has its own records alone", "a transaction contains only its own records"),
    ("logs lie where they were ordered to", "replicas are stored where they are assigned"),
    ("a lifted throttle holds nobody back", "a removed throttle no longer slows replication"),
    ("leaders are given back", "preferred leaders are restored"),
    ("the metadata have the version that was ordered", "metadata.version updates take effect"),
    ("nodes come and go as ordered", "voter changes and broker removals take effect"),
    ("one failure stays one failure", "one failed broker blocks no new partition or group"),
    ("batches are compressed as ordered", "batches use the configured compression.type"),
    ("listed offsets are true", "ListOffsets returns correct offsets"),
    ("nothing but a fault holds up commits", "commits do not stall without a fault"),
    ("metadata agrees", "nodes have the same metadata at the same offset"),
    ("snapshots stand for what was committed", "snapshots match the committed metadata"),
    ("the in-sync set holds whom it should", "the in-sync set has the right members"),
    ("leaders count what followers have", "leaders track follower offsets correctly"),
    ("throttles spare those in sync", "in-sync replicas are not throttled"),
    ("offsets keep their order", "log start, high watermark and log end are in order"),
    ("nothing comes from nowhere", "every batch comes from a client"),
    ("every broker reads the metadata", "every broker supports the metadata.version in use"),
    ("a coordinator tells what is committed", "a coordinator responds only with committed state"),
    ("a coordinator's state equals its rebuild", "coordinator state matches its log"),
    ("what waits is answered", "every waiting request gets a response"),
    ("quotas hold", "quotas are enforced"),
    ("clients hear only what brokers vouched for", "responses to clients match the brokers' trace"),
    ("tiered storage settles", "tiered storage finishes its uploads and deletions"),
];

/// The title of the invariant with this key. Any other text, such as a custom invariant's name, is returned as it is.
pub fn title(key: &str) -> &str {
    TITLES.iter().find(|(known, _)| *known == key).map_or(key, |(_, title)| title)
}

/// Puts the title into a sentence that ends in a colon and key, as [disappointments](crate::Run::disappointments) do.
pub fn with_title(sentence: &str) -> String {
    sentence.rsplit_once(": ").map_or_else(|| sentence.into(), |(start, key)| format!("{start}: {}", title(key)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use scenarios::INVARIANTS;

    use super::*;

    #[test]
    fn each_title_belongs_to_one_invariant() {
        TITLES.iter().for_each(|(key, _)| assert!(INVARIANTS.contains(key), "{key}"));
        assert_eq!(INVARIANTS.iter().map(|key| title(key)).collect::<BTreeSet<_>>().len(), INVARIANTS.len());
    }
}
