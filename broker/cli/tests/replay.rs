//! `broker set-aside replay` of logs that the tests write themselves.

use model::{LeaderEpoch, Marker, Offset, ProducerId, Timestamp, mark_transactional, patch_batch};
use protocol::records::{Compression, ProducerFields, Record, encode_batch};

use crate::support::{printed, run, single};

/// Replays a log that has these batches, each in a segment of its own.
fn replay(batches: &[(i64, &[u8])], options: &[&str]) -> String {
    let home = tempfile::tempdir().unwrap();
    let [data, log] = ["data", "orders-0"].map(|name| home.path().join(name).to_str().unwrap().to_owned());
    std::fs::create_dir(&log).unwrap();
    for &(offset, batch) in batches {
        let mut batch = batch.to_vec();
        patch_batch(&mut batch, Offset(offset), LeaderEpoch(0));
        std::fs::write(format!("{log}/{offset:020}.log"), batch).unwrap();
    }
    let (_node, address) = single(&data);
    printed(run(&["topic", "create", "orders", "--bootstrap", &address]));
    printed(run(&[&["set-aside", "replay", &log, "--to", "orders", "--bootstrap", &address], options].concat()))
}

#[test]
fn a_later_marker_does_not_commit_the_records_before_missing_batches() {
    let mut record =
        encode_batch(&[Record::default()], Compression::None, ProducerFields { id: 1, epoch: 0, base_sequence: 0 })
            .to_vec();
    mark_transactional(&mut record);
    let commit =
        Marker { producer: ProducerId(1), epoch: 0, is_commit: true, coordinator_epoch: 0 }.encode(Timestamp(0));
    let log = [(0, &record[..]), (2, &record), (3, &commit)];
    assert!(replay(&log, &[]).starts_with("wrote 1 record to orders/0, skipping 1 batch "));
    assert_eq!(replay(&log, &["--uncommitted"]), "wrote 2 records to orders/0\n");
}

#[test]
fn a_record_that_fits_only_when_compressed_is_compressed_again() {
    let record = Record { value: Some(vec![0; 5 << 20].into()), ..Record::default() };
    let batch = encode_batch(&[record], Compression::Zstd, ProducerFields::default());
    assert_eq!(replay(&[(0, &batch)], &[]), "wrote 1 record to orders/0\n");
}
