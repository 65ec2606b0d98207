//! Validates the timestamps that a producer set, and finds batch headers whose maximum timestamp must be corrected.

use std::time::Duration;

use model::{BatchHeader, Timestamp};
use protocol::ErrorCode;
use protocol::records::{Times, times_of_plain};

use super::Refused;
use crate::topic_settings::TopicSettings;

/// How far record timestamps may differ from the leader's clock.
pub(super) struct Limits {
    now: Timestamp,
    /// `message.timestamp.before.max.ms`, if there is such a limit.
    before_max: Option<Duration>,
    /// `message.timestamp.after.max.ms`
    after_max: Duration,
}

impl Limits {
    pub(super) fn new(settings: &TopicSettings, now: Timestamp) -> Limits {
        Limits { now, before_max: settings.timestamp_before_max, after_max: settings.log.timestamp_after_max }
    }

    /// Checks the timestamps of a batch, and returns the highest one if the header has a different value. `read` has
    /// the timestamps if the records have already been decoded.
    pub(super) fn check(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        read: Option<Times>,
    ) -> Result<Option<Timestamp>, Refused> {
        if read.is_none() && self.can_trust_header(header) {
            return Ok(None);
        }
        // Uncompressed records are opaque, so a batch that cannot be parsed is accepted unchanged.
        let Some(times) = read.or_else(|| times_of_plain(header, batch)) else { return Ok(None) };
        if milliseconds(self.after_max) < times.latest.0.saturating_sub(self.now.0) {
            return Err(self.refused(times.latest, "message.timestamp.after.max.ms", self.after_max));
        }
        if let Some(before_max) = self.before_max
            && times != Times::NONE
            && milliseconds(before_max) < self.now.0.saturating_sub(times.earliest.0)
        {
            return Err(self.refused(times.earliest, "message.timestamp.before.max.ms", before_max));
        }
        Ok(Some(times.latest).filter(|latest| *latest != header.max_timestamp))
    }

    /// True if the header can be trusted. A maximum timestamp above the base timestamp shows that the producer computed
    /// it from the records. If the two are equal, it may not have.
    fn can_trust_header(&self, header: &BatchHeader) -> bool {
        let (first, last) = (header.base_timestamp, header.max_timestamp);
        self.before_max.is_none() && first < last && last.0.saturating_sub(self.now.0) <= milliseconds(self.after_max)
    }

    fn refused(&self, time: Timestamp, limit: &str, allowed: Duration) -> Refused {
        model::reached!("a record was refused for its time");
        let message = format!(
            "Timestamp {} is out of range: the leader's clock is {}, and {limit} allows a difference of {} \
             ms; timestamps are in milliseconds",
            time.0,
            self.now.0,
            allowed.as_millis()
        );
        Refused::new(ErrorCode::InvalidTimestamp, message)
    }
}

fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use model::patch_max_timestamp;
    use protocol::records::{Compression, ProducerFields, Record, check_records, encode_batch};
    use roles::controller::{Image, Topic, TopicDefaults};

    use super::*;

    const NOW: i64 = 1_700_000_000_000;
    const HOUR: i64 = 3_600_000;

    /// Checks a batch with these record timestamps and `max` in its header. Compression must not change the result.
    fn check(times: &[i64], max: i64, before_max: &str) -> Result<Option<i64>, i16> {
        let key = "message.timestamp.before.max.ms".to_owned();
        let topic = Topic { configs: [(key, before_max.to_owned())].into(), ..Topic::default() };
        let settings = TopicSettings::of(&Image::default(), &topic, &TopicDefaults::default());
        let limits = Limits::new(&settings, Timestamp(NOW));
        let record = |&time: &i64| Record { timestamp: Timestamp(time), ..Record::default() };
        let records: Vec<Record> = times.iter().map(record).collect();
        let [plain, packed] = [Compression::None, Compression::Lz4].map(|codec| {
            let mut batch = encode_batch(&records, codec, ProducerFields::default()).to_vec();
            patch_max_timestamp(&mut batch, Timestamp(max));
            let header = BatchHeader::verify(&batch).unwrap();
            let read = (codec != Compression::None).then(|| check_records(&header, &batch.clone().into()).unwrap());
            let latest = limits.check(&header, &batch, read).map_err(|refused| refused.code)?;
            Ok(latest.map(|latest| latest.0))
        });
        assert_eq!(plain, packed);
        plain
    }

    const NEVER: &str = "9223372036854775807";

    #[test]
    fn timestamps_outside_the_topic_limits_are_refused() {
        let refused = Err(ErrorCode::InvalidTimestamp.code());
        assert_eq!(check(&[0, NOW + HOUR], NOW + HOUR, NEVER), Ok(None));
        assert_eq!(check(&[NOW, NOW + HOUR + 1], NOW + HOUR + 1, NEVER), refused);
        assert_eq!(check(&[NOW * 1_000], NOW * 1_000, NEVER), refused, "microseconds");
        assert_eq!(check(&[NOW - 10, NOW], NOW, "10"), Ok(None));
        assert_eq!(check(&[NOW, NOW - 11, NOW], NOW, "10"), refused);
        assert_eq!(check(&[-1, -1], -1, "10"), Ok(None), "a missing timestamp is valid");
    }

    #[test]
    fn a_wrong_max_timestamp_in_the_header_is_corrected() {
        assert_eq!(check(&[NOW, NOW + 2, NOW + 1], -1, NEVER), Ok(Some(NOW + 2)));
        assert_eq!(check(&[NOW, NOW + 2, NOW + 1], NOW, NEVER), Ok(Some(NOW + 2)));
        assert_eq!(check(&[NOW, NOW], NOW, NEVER), Ok(None));
        assert_eq!(check(&[NOW, NOW + 2], NOW * 1_000, NEVER), Ok(Some(NOW + 2)));
    }
}
