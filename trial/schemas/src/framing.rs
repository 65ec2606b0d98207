//! How the registry's serializers name the schema of a value.
//!
//! ```text
//!   0, id (4 bytes, big-endian)  ┐
//!   1, GUID (16 bytes)           ┴─ for Protobuf: the number of message indexes, and each (zigzag varints)
//! ```
//! These bytes precede the value, or are in a record header. The indexes `[0]` are shortened to a single zero.

use crate::limits::SCHEMA_DEPTH_MAX;

/// The record header that names the schema of an unframed key.
pub const KEY_HEADER: &str = "__key_schema_id";
/// The record header that names the schema of an unframed value.
pub const VALUE_HEADER: &str = "__value_schema_id";

pub(crate) enum SchemaId {
    Id(u32),
    Guid(u128),
}

pub(crate) fn header(id: u32, indexes: Option<&Vec<usize>>) -> Vec<u8> {
    let mut bytes = [&[0], &id.to_be_bytes()[..]].concat();
    match indexes.map(Vec::as_slice) {
        None => {}
        Some([0]) => bytes.push(0),
        Some(all) => [all.len()].iter().chain(all).for_each(|number| write_long(*number as i64, &mut bytes)),
    }
    bytes
}

pub(crate) fn read_id(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (0, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Id(u32::from_be_bytes(*id)), rest)),
        (1, rest) => rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(u128::from_be_bytes(*guid)), rest)),
        _ => None,
    }
}

pub(crate) fn read_indexes(bytes: &mut &[u8]) -> Option<Vec<usize>> {
    let mut next = || usize::try_from(read_long(bytes)?).ok();
    match next()? {
        0 => Some(vec![0]),
        count @ 1..=SCHEMA_DEPTH_MAX => (0..count).map(|_| next()).collect(),
        _ => None,
    }
}

/// A zigzag varint, which is also Avro's `long`.
pub(crate) fn read_long(bytes: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0u128;
    for shift in (0..70).step_by(7) {
        let byte = bytes.split_off_first()?;
        zigzag |= u128::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return u64::try_from(zigzag).ok().map(|zigzag| (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    None
}

pub(crate) fn write_long(number: i64, out: &mut Vec<u8>) {
    let mut zigzag = ((number << 1) ^ (number >> 63)) as u64;
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

pub(crate) fn guid_text(guid: u128) -> String {
    let hex = format!("{guid:032x}");
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
