//! Every way to damage one byte of an index file.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]
#![allow(dead_code, reason = "the modules are shared with the quick tests")]

mod batch;
mod disk;
mod support;

use disk::MemoryDisk;
use model::{Offset, Timestamp};
use storage::Log;
use support::*;

#[test]
fn a_missing_truncated_or_altered_index_file_changes_no_result() {
    let disk = MemoryDisk::default();
    let all = closed(&disk, small());
    let times = || (990..1_420).step_by(3).map(Timestamp);
    let by_time = |log: &Log<MemoryDisk>| times().map(|at| log.offset_for_time(at).unwrap()).collect::<Vec<_>>();
    let answers = by_time(&try_open(&disk, small()).unwrap().0);
    assert!(answers.first() != answers.last(), "some of the times are those of records");
    let untouched: Vec<(String, Vec<u8>)> = [".index", "leader-epoch-checkpoint"]
        .iter()
        .flat_map(|suffix| files(&disk, suffix))
        .map(|path| (path.clone(), disk.content(&path)))
        .collect();
    // A start takes away what is of no use.
    let restore = || {
        for (path, content) in &untouched {
            let _is_there = host::Disk::create(&disk, path);
            disk.overwrite(path, content.clone());
        }
    };
    for (path, content) in &untouched {
        let mut damaged: Vec<Vec<u8>> = (0..content.len()).map(|length| content[..length].to_vec()).collect();
        damaged.extend((0..content.len()).flat_map(|at| {
            [0x01, 0x80].map(|bit| {
                let mut bytes = content.clone();
                bytes[at] ^= bit;
                bytes
            })
        }));
        for bytes in damaged {
            restore();
            disk.overwrite(path, bytes);
            let (log, _) = try_open(&disk, small()).unwrap();
            assert_eq!(everything(&log), all, "{path}");
            assert_eq!(by_time(&log), answers, "{path}");
            for offset in (0..30).map(Offset) {
                let read = log.read(offset, log.end(), 1).unwrap();
                assert_eq!(model::BatchHeader::parse(&read).unwrap().base_offset, offset, "{path}");
            }
            assert!(log.indexes_equal_a_scan().unwrap(), "{path}");
        }
        restore();
        host::Disk::remove(&disk, path).unwrap();
        let (log, recovery) = try_open(&disk, small()).unwrap();
        assert!(0 < recovery.verified_bytes);
        assert_eq!(everything(&log), all, "{path}");
        assert!(log.indexes_equal_a_scan().unwrap());
    }
}
