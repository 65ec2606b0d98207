//! Segments in the format of the object store.

use bytes::Bytes;
use model::remote::{REMOTE_EPOCHS_MAX, RemoteObject, RemoteSegment, UploadId};
use model::{Ended, EpochStart, Epochs, LeaderEpoch, Offset, PartitionId, ProducerId, Timestamp, TopicId};
use storage::remote::{CHUNKS_MAX, Chunk, SegmentIndex, SegmentWriter};

use crate::batch::{batch, batch_of};

const PARTITION: PartitionId = PartitionId { topic: TopicId(7), index: 0 };

/// An object of format 1 after a line with its name. Every later release must read it.
const FORMAT_1: &[u8] = include_bytes!("../../../../checks/parsers/seeds/objects/format-1");

fn chunks(bytes: &[u8], partition: PartitionId, segment: &RemoteSegment) -> Option<Vec<Chunk>> {
    let index = SegmentIndex::decode(bytes, partition, segment)?;
    let part = |range: &std::ops::Range<u64>| bytes.get(range.start as usize..range.end as usize);
    index.chunks.iter().map(|place| Chunk::decode(Bytes::copy_from_slice(part(&place.bytes)?), place)).collect()
}

fn format_1() -> (RemoteSegment, &'static [u8]) {
    let end = FORMAT_1.iter().position(|byte| *byte == b'\n').unwrap();
    let Some(RemoteObject::Segment(segment)) = RemoteObject::parse(str::from_utf8(&FORMAT_1[..end]).unwrap()) else {
        panic!("the file begins with the name of a segment")
    };
    (segment, &FORMAT_1[end + 1..])
}

#[test]
fn an_object_of_format_1_has_its_records_and_aborted_transactions() {
    let (segment, bytes) = format_1();
    let chunks = chunks(bytes, PARTITION, &segment).unwrap();
    assert_eq!(chunks.iter().map(|chunk| chunk.offsets.end.0).collect::<Vec<_>>(), [12, 13]);
    assert_eq!(chunks[0].read(Offset(11)..Offset(99), 1).unwrap().1, Offset(12));
    assert_eq!(chunks[0].aborted_in(Offset(10)..Offset(11)), [(ProducerId(9), Offset(4))]);
    assert_eq!(chunks[0].aborted_in(Offset(11)..Offset(12)), []);
    let found = chunks[1].offset_for_time(Timestamp(1_012), Offset(0)..Offset(99));
    assert_eq!(found, Some((Offset(12), Timestamp(1_012), LeaderEpoch(3))));
}

#[test]
fn a_changed_or_missing_byte_or_a_wrong_location_is_detected() {
    let (segment, bytes) = format_1();
    for at in 0..bytes.len() {
        let mut damaged = bytes.to_vec();
        damaged[at] ^= 1;
        assert!(chunks(&damaged, PARTITION, &segment).is_none(), "byte {at}");
        assert!(chunks(&bytes[..at], PARTITION, &segment).is_none(), "{at} bytes");
    }
    let mut later = segment;
    later.end = segment.end.plus(1);
    assert!(chunks(bytes, PARTITION, &later).is_none());
    assert!(chunks(bytes, PartitionId { index: 1, ..PARTITION }, &segment).is_none());
}

#[test]
fn the_largest_index_fits_and_a_batch_of_another_offset_or_epoch_is_not_uploaded() {
    let (base, count) = (1_i64 << 60, 2 * REMOTE_EPOCHS_MAX as i64);
    let start =
        |number: i64| EpochStart { epoch: LeaderEpoch((1 << 30) + number as i32), start: Offset(base + number) };
    let epochs = Epochs::from_entries((0..count).map(start));
    let batches: Vec<Vec<u8>> = (0..count).map(|number| batch(base + number, start(number).epoch.0, 1, 1)).collect();
    let mut writer = SegmentWriter::new(PARTITION, Offset(base));
    let aborted = Ended { producer: ProducerId(1), first: Offset(0), marker: Offset(i64::MAX) };
    for part in batches.chunks(batches.len() / CHUNKS_MAX) {
        writer.push(Chunk::verified(part.concat().into(), writer.end(), &epochs).unwrap().with_aborted(vec![aborted]));
    }
    let (segment, _, parts) = writer.finish(UploadId::default(), |latest| latest);
    assert_eq!(chunks(&parts.concat(), PARTITION, &segment).unwrap().len(), CHUNKS_MAX);

    assert!(Chunk::verified(batches[1].clone().into(), Offset(base), &epochs).is_none());
    assert!(Chunk::verified(batch(base, 5, 1, 1).into(), Offset(base), &epochs).is_none());
}

#[test]
fn a_batch_is_aborted_only_within_an_aborted_transaction_of_its_own_producer() {
    let transactional = |(offset, producer)| {
        let mut bytes = batch_of((producer, 0, 0), offset, 0, 1, 1);
        model::mark_transactional(&mut bytes);
        bytes
    };
    let records: Bytes = (0..).zip([1, 1, 2, 1, 1, 1]).flat_map(transactional).collect();
    let epochs = Epochs::from_entries([EpochStart { epoch: LeaderEpoch(0), start: Offset(0) }]);
    let aborted = [(1, 3), (5, 9)].map(|(first, marker)| Ended {
        producer: ProducerId(1),
        first: Offset(first),
        marker: Offset(marker),
    });
    let chunk = Chunk::verified(records, Offset(0), &epochs).unwrap().with_aborted(aborted.into());
    let flags: Vec<bool> = chunk.batches().map(|(.., is_aborted)| is_aborted).collect();
    assert_eq!(flags, [false, true, false, true, false, true]);
}

#[test]
fn a_flipped_bit_in_a_chunk_costs_only_its_own_batch() {
    let epochs = Epochs::from_entries([EpochStart { epoch: LeaderEpoch(1), start: Offset(0) }]);
    let batches: Vec<Vec<u8>> = (0..4).map(|number| batch(2 * number, 1, 2, 10)).collect();
    let mut writer = SegmentWriter::new(PARTITION, Offset(0));
    writer.push(Chunk::verified(batches.concat().into(), Offset(0), &epochs).unwrap());
    let (segment, _, parts) = writer.finish(UploadId::default(), |latest| latest);
    let object = parts.concat();
    let place = &SegmentIndex::decode(&object, PARTITION, &segment).unwrap().chunks[0];
    for position in 0..batches.concat().len() {
        let mut bytes = object[place.bytes.start as usize..place.bytes.end as usize].to_vec();
        bytes[position] ^= 1;
        let salvaged = Chunk::salvage(&bytes.into(), place, &epochs);
        let intact = (0..4).filter(|number| *number as usize != position / batches[0].len());
        let expected: Vec<_> = intact.map(|number| Offset(2 * number)..Offset(2 * number + 2)).collect();
        assert_eq!(salvaged.into_iter().map(|chunk| chunk.offsets).collect::<Vec<_>>(), expected, "byte {position}");
    }
}
