//! Tests of the validation of batches. The wire tests of the binary cover malformed ones.

use model::patch_max_timestamp;
use protocol::records::{ProducerFields, Record, encode_batch};
use roles::controller::{Image, Topic, TopicDefaults};

use super::*;

const NOW: i64 = 1_700_000_000_000;
const HOUR: i64 = 3_600_000;
const NEVER: &str = "9223372036854775807";

/// Validates a batch with these record timestamps and `max` in its header. Returns the maximum timestamp that is
/// stored, or the positions of the refused records. Compression must not change the result.
fn check(times: &[i64], max: i64, before_max: &str) -> Result<i64, Vec<i32>> {
    let key = "message.timestamp.before.max.ms".to_owned();
    let topic = Topic { configs: [(key, before_max.to_owned())].into(), ..Topic::default() };
    let settings = TopicSettings::of(&Image::default(), &topic, &TopicDefaults::default());
    let record = |&time: &i64| Record { timestamp: Timestamp(time), ..Record::default() };
    let records: Vec<Record> = times.iter().map(record).collect();
    let [plain, compressed] = [Compression::None, Compression::Lz4].map(|codec| {
        let mut batch = encode_batch(&records, codec, ProducerFields::default()).to_vec();
        patch_max_timestamp(&mut batch, Timestamp(max));
        match validate(batch.into(), &settings, Timestamp(NOW)) {
            Ok(valid) => Ok(BatchHeader::verify(&valid.batch).unwrap().max_timestamp.0),
            Err(refused) => {
                assert_eq!(refused.code, ErrorCode::InvalidTimestamp.code());
                Err(refused.record_errors.iter().map(|error| error.batch_index).collect())
            }
        }
    });
    assert_eq!(plain, compressed);
    plain
}

#[test]
fn timestamps_outside_the_topic_limits_are_refused() {
    assert_eq!(check(&[0, NOW + HOUR], NOW + HOUR, NEVER), Ok(NOW + HOUR));
    assert_eq!(check(&[NOW, NOW + HOUR + 1], NOW + HOUR + 1, NEVER), Err(vec![1]));
    assert_eq!(check(&[NOW, NOW + HOUR + 1], NOW + 1, NEVER), Err(vec![1]), "the header is not trusted");
    assert_eq!(check(&[NOW * 1_000], NOW * 1_000, NEVER), Err(vec![0]), "microseconds");
    assert_eq!(check(&[i64::MIN, i64::MAX], 0, NEVER), Err(vec![0, 1]));
    assert_eq!(check(&[NOW - 10, NOW], NOW, "10"), Ok(NOW));
    assert_eq!(check(&[NOW, NOW - 11, NOW], NOW, "10"), Err(vec![1]));
    assert_eq!(check(&[-1, -1], -1, "10"), Ok(-1), "a missing timestamp is valid");
}

#[test]
fn a_wrong_max_timestamp_in_the_header_is_corrected() {
    for max in [-1, NOW, NOW + 1, NOW + 3, NOW * 1_000] {
        assert_eq!(check(&[NOW, NOW + 2, NOW + 1], max, NEVER), Ok(NOW + 2));
    }
}
