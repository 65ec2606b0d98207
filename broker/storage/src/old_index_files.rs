//! Legacy indexes: two files in Kafka's formats, without checksums. They are read once and converted.
//!
//! ```text
//! <base>.index       8 bytes an entry: offset i32, relative to the base | position i32
//! <base>.timeindex  12 bytes an entry: timestamp i64 | offset i32, relative to the base
//! ```
//! Fault model. Only bounds and order reveal corruption. So the last offset entry and the last time entry, which
//! retention uses, are checked against their batches. Another corrupt time entry can make a lookup by timestamp start
//! too late.

use host::{Disk, File};
use model::{Offset, Timestamp};

use crate::checkpoint;
use crate::index::Place;
use crate::recovery::numbered;
use crate::walk::{HEADER_CHUNK, Walk};

/// Bytes of an entry of the offset index.
pub(crate) const PLACE_BYTES: usize = 8;
/// Bytes of an entry of the time index.
pub(crate) const MOMENT_BYTES: usize = 12;

/// Path of the time index of the segment at `base`.
pub(crate) fn time_index_path(directory: &str, base: Offset) -> String {
    numbered(directory, base, ".timeindex")
}

/// The leading entries of `segment`'s legacy indexes that satisfy `is_within`. `None` if they are missing or invalid.
pub(crate) fn read<D: Disk>(
    disk: &D,
    directory: &str,
    base: Offset,
    segment: &D::File,
    is_within: impl Fn(&Place) -> bool,
) -> Option<Vec<Place>> {
    let bytes = |path: &str, entry_bytes| {
        let bytes = checkpoint::read_file(disk, path).ok()?;
        bytes.filter(|bytes| bytes.len() % entry_bytes == 0)
    };
    let moments = bytes(&time_index_path(directory, base), MOMENT_BYTES)?;
    let moments: Vec<(Timestamp, Offset)> = moments_in(&moments, base).collect();
    let mut before = moments.iter().peekable();
    let mut latest = None;
    let mut places = Vec::new();
    for (offset, position) in places_in(&bytes(&crate::index_file::path(directory, base), PLACE_BYTES)?, base) {
        while let Some(moment) = before.next_if(|(_, at)| *at < offset) {
            latest = Some(*moment);
        }
        let place = Place { offset, position, latest: latest.map_or(Timestamp(i64::MIN), |(latest, _)| latest) };
        if !is_within(&place) {
            break;
        }
        places.push(place);
    }
    let begins_well = places.first().is_some_and(|first| first.position == 0);
    let places_rise = places.is_sorted_by(|a, b| a.offset < b.offset && a.position < b.position);
    let moments_rise = moments.is_sorted_by(|a, b| a < b && a.1 < b.1);
    let last = places.last()?;
    let is_true = begins_well && places_rise && moments_rise && has_batch(segment, last, last.offset, None);
    let latest = moments.iter().rfind(|(_, offset)| *offset < last.offset);
    let is_latest = latest.is_none_or(|&(latest, offset)| {
        let from = places.partition_point(|place| place.offset <= offset).saturating_sub(1);
        has_batch(segment, &places[from], offset, Some(latest))
    });
    (is_true && is_latest).then_some(places)
}

/// True if a scan from `from` finds a batch that begins at `offset`, with the maximum timestamp `latest` if given.
fn has_batch<F: File>(segment: &F, from: &Place, offset: Offset, latest: Option<Timestamp>) -> bool {
    let Ok(length) = segment.length() else { return false };
    let mut walk = Walk::new(segment, from.position.min(length), length, HEADER_CHUNK);
    while let Ok(Some(header)) = walk.peek() {
        if offset <= header.base_offset {
            return header.base_offset == offset && latest.is_none_or(|latest| header.max_timestamp == latest);
        }
        walk.step(&header);
    }
    false
}

/// The entries in the bytes of an offset index: where batches begin.
pub(crate) fn places_in(bytes: &[u8], base: Offset) -> impl Iterator<Item = (Offset, u64)> {
    let entries = bytes.chunks_exact(PLACE_BYTES);
    entries.map(move |entry| (base.plus(number(&entry[..4])), number(&entry[4..]) as u64))
}

/// Decodes a time index: increasing timestamps, each with the base offset of its batch.
pub(crate) fn moments_in(bytes: &[u8], base: Offset) -> impl Iterator<Item = (Timestamp, Offset)> {
    let entries = bytes.chunks_exact(MOMENT_BYTES);
    entries.map(move |entry| (Timestamp(number(&entry[..8])), base.plus(number(&entry[8..]))))
}

/// A signed number of four or eight bytes.
fn number(bytes: &[u8]) -> i64 {
    let sign = if bytes[0] & 0x80 == 0 { 0 } else { -1 };
    bytes.iter().fold(sign, |value, &byte| value << 8 | i64::from(byte))
}
