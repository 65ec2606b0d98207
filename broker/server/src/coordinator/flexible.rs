//! The flexible encoding of record values (KIP-482).
//!
//! A length is a varint of the length plus one, so that zero means null, and each structure ends with tagged fields.

use bytes::{Buf, BufMut, Bytes, TryGetError};
use model::TopicId;
use roles::group::{Name, Partitions};

/// The version of every value of consumer, share and streams groups.
pub(super) const VERSION: i16 = 0;

pub(super) fn check_version(value: &mut Bytes) -> Result<(), String> {
    match value.try_get_i16().map_err(truncated)? {
        VERSION => Ok(()),
        other => Err(format!("unsupported record version {other}")),
    }
}

pub(super) fn put_partitions(out: &mut Vec<u8>, partitions: &Partitions) {
    put_count(out, partitions.len());
    for (topic, partitions) in partitions {
        out.put_u128(topic.0);
        put_count(out, partitions.len());
        partitions.iter().for_each(|partition| out.put_i32(*partition));
        put_varint(out, 0);
    }
}

pub(super) fn partitions(value: &mut Bytes) -> Result<Partitions, String> {
    let mut partitions = Partitions::new();
    for _ in 0..count(value)? {
        let topic = TopicId(value.try_get_u128().map_err(truncated)?);
        let own = partitions.entry(topic).or_default();
        for _ in 0..count(value)? {
            own.insert(value.try_get_i32().map_err(truncated)?);
        }
        skip_tags(value)?;
    }
    Ok(partitions)
}

pub(super) fn put_varint(out: &mut Vec<u8>, number: u32) {
    model::varint::put_unsigned(out, number.into());
}

pub(super) fn varint(value: &mut Bytes) -> Result<u32, String> {
    model::varint::take_unsigned(value).ok_or_else(|| "a varint is truncated or too long".into())
}

pub(super) fn put_count(out: &mut Vec<u8>, count: usize) {
    model::varint::put_unsigned(out, count as u64 + 1);
}

pub(super) fn count(value: &mut Bytes) -> Result<u32, String> {
    Ok(varint(value)?.saturating_sub(1))
}

pub(super) fn put_text(out: &mut Vec<u8>, text: Option<&str>) {
    let Some(text) = text else { return put_varint(out, 0) };
    put_count(out, text.len());
    out.put_slice(text.as_bytes());
}

pub(super) fn text(value: &mut Bytes) -> Result<Option<Name>, String> {
    let Some(length) = varint(value)?.checked_sub(1) else { return Ok(None) };
    let text = take(value, length as usize)?;
    std::str::from_utf8(&text).map(|text| Some(text.into())).map_err(|error| error.to_string())
}

/// A string that is not null.
pub(super) fn name(value: &mut Bytes) -> Result<Name, String> {
    text(value).map(Option::unwrap_or_default)
}

pub(super) fn int(value: &mut Bytes) -> Result<i32, String> {
    value.try_get_i32().map_err(truncated)
}

pub(super) fn skip_tags(value: &mut Bytes) -> Result<(), String> {
    tagged(value, 0).map(drop)
}

pub(super) fn take(value: &mut Bytes, size: usize) -> Result<Bytes, String> {
    if value.len() < size { Err("a field extends past the end of the record".into()) } else { Ok(value.split_to(size)) }
}

pub(super) fn truncated(error: TryGetError) -> String {
    error.to_string()
}

/// Ends a structure with one tagged field.
pub(super) fn put_tagged(out: &mut Vec<u8>, tag: u32, field: &[u8]) {
    [1, tag, field.len() as u32].into_iter().for_each(|number| put_varint(out, number));
    out.put_slice(field);
}

/// Reads the tagged fields of a structure, and returns the one with `tag`.
pub(super) fn tagged(value: &mut Bytes, tag: u32) -> Result<Option<Bytes>, String> {
    let mut found = None;
    for _ in 0..varint(value)? {
        let (next, size) = (varint(value)?, varint(value)? as usize);
        found = Some(take(value, size)?).filter(|_| next == tag).or(found);
    }
    Ok(found)
}
