//! Applies the journal entries that a bad sector of their segment keeps from being written at once.
//!
//! A disk refuses a write that covers only a part of an unreadable sector. A write of the whole sector repairs it.

use std::io;
use std::ops::Range;

use host::File;
use model::sorted::SortedMap;

use super::format::BLOCK;

/// The bytes of entries, by their position in one segment.
pub(super) type Entries = SortedMap<u64, Vec<u8>>;

/// The kernel reads and writes whole pages, so a bad page may accept a write that none of its sectors accepts.
const UNITS: [u64; 2] = [BLOCK, 512];

/// Returns false if a bad sector refuses the write.
pub(super) fn try_write(file: &impl File, position: u64, bytes: &[u8]) -> io::Result<bool> {
    let Err(error) = file.write_at(position, bytes) else { return Ok(true) };
    // An append to the bad last sector of a file fails too, although the file has none of the written positions.
    let (from, until) = (position / BLOCK * BLOCK, (position + bytes.len() as u64).next_multiple_of(BLOCK));
    let is_unreadable = || file.read_at(from, &mut vec![0; (until - from) as usize]).is_err();
    if error.kind() != io::ErrorKind::StorageFull && is_unreadable() { Ok(false) } else { Err(error) }
}

/// Writes every sector of `entries` that can be written. Returns the entries of which the file still lacks a part.
pub(super) fn write_around(file: &impl File, mut entries: Entries) -> io::Result<Entries> {
    // Adjacent entries may cover a sector that none of them covers alone.
    let mut runs: Vec<(u64, Vec<u8>)> = Vec::new();
    for (&position, bytes) in &entries {
        match runs.last_mut() {
            Some((start, run)) if position <= *start + run.len() as u64 => {
                run.extend(bytes.iter().skip(run.len() - (position - *start) as usize));
            }
            _ => runs.push((position, bytes.clone())),
        }
    }
    let mut refused = Vec::new();
    for (position, run) in runs {
        write_in_units(file, position, &run, &UNITS, &mut refused)?;
    }
    entries.retain(|&position, bytes| {
        let next = refused.partition_point(|range| range.end <= position);
        refused.get(next).is_some_and(|range| range.start < position + bytes.len() as u64)
    });
    Ok(entries)
}

/// Writes aligned pieces of the first unit, and divides those that are refused by the next unit.
fn write_in_units(
    file: &impl File,
    mut position: u64,
    mut bytes: &[u8],
    units: &[u64],
    refused: &mut Vec<Range<u64>>,
) -> io::Result<()> {
    let Some((unit, smaller)) = units.split_first() else {
        refused.push(position..position + bytes.len() as u64);
        return Ok(());
    };
    while !bytes.is_empty() {
        let (piece, rest) = bytes.split_at(bytes.len().min((unit - position % unit) as usize));
        if !try_write(file, position, piece)? {
            write_in_units(file, position, piece, smaller, refused)?;
        }
        (position, bytes) = (position + piece.len() as u64, rest);
    }
    Ok(())
}
