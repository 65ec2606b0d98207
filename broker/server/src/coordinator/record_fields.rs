//! The fields that several kinds of record values have, in the flexible encoding.

use bytes::{Buf, BufMut, Bytes};
use model::TopicId;
use protocol::internal::{NO_TAGS, get, length, put_length, skip_tags};
use roles::group::{Name, Partitions};

/// The version of every value of consumer, share and streams groups.
pub(super) const VERSION: i16 = 0;

pub(super) fn check_version(value: &mut Bytes) -> Result<(), String> {
    match get(value)? {
        VERSION => Ok(()),
        other => Err(format!("unsupported record version {other}")),
    }
}

pub(super) fn put_partitions(out: &mut Vec<u8>, partitions: &Partitions) {
    put_length(out, partitions.len());
    for (topic, partitions) in partitions {
        out.put_u128(topic.0);
        put_length(out, partitions.len());
        partitions.iter().for_each(|partition| out.put_i32(*partition));
        out.push(NO_TAGS);
    }
}

pub(super) fn partitions(value: &mut Bytes) -> Result<Partitions, String> {
    let mut partitions = Partitions::new();
    for _ in 0..count(value)? {
        partitions.entry(topic_id(value)?).or_default().extend(get::<Vec<i32>>(value)?);
        skip_tags(value)?;
    }
    Ok(partitions)
}

pub(super) fn topic_id(value: &mut Bytes) -> Result<TopicId, String> {
    value.try_get_u128().map(TopicId).map_err(|error| error.to_string())
}

/// The length of a list. Null counts as zero.
pub(super) fn count(value: &mut Bytes) -> Result<usize, String> {
    length(value).map(Option::unwrap_or_default)
}

/// A nullable string of any length: an earlier release may have stored a longer one than a request can have now.
pub(super) fn text(value: &mut Bytes) -> Result<Option<Name>, String> {
    let Some(text): Option<Bytes> = get(value)? else { return Ok(None) };
    str::from_utf8(&text).map(|text| Some(text.into())).map_err(|error| error.to_string())
}

/// A string that is not null.
pub(super) fn name(value: &mut Bytes) -> Result<Name, String> {
    text(value).map(Option::unwrap_or_default)
}
