//! A segment's index file, `<base>.index`: blocks of entries, each block with its own checksum.
//!
//! ```text
//!  0  checksum  u32   CRC-32C of all that follows in the block
//!  4  count     u32   of its places: 255, or fewer in the last block
//!  8  base      i64   the segment's first offset
//! 16  places          offset u32, relative to the base | position u32 | latest timestamp of all that lies before, i64
//! ```
//! Fault model. Blocks are written as they fill, the last one also at each checkpoint, and are synced before the
//! recovery point that covers them. Below that point a block is therefore accurate or fails its checksum; recovery
//! drops the entries above it. The file is removed before its segment's name is reused. A lookup skips a damaged block
//! and scans from the previous one, which only costs time.
//!
//! The previous release reads the first bytes as an entry with a nonzero position, rejects that, and rebuilds the
//! index.

use std::io;
use std::sync::Arc;

use host::{Disk, File};
use model::{Offset, Timestamp};

use crate::checkpoint;
use crate::index::Place;
use crate::recovery::numbered;

/// Bytes of all blocks but the last one.
pub(crate) const BLOCK_BYTES: usize = 4096;
const HEADER_BYTES: usize = 16;
pub(crate) const PLACE_BYTES: usize = 16;
/// Entries in each block but the last.
pub(crate) const BLOCK_PLACES: usize = (BLOCK_BYTES - HEADER_BYTES) / PLACE_BYTES;

/// The index file of one segment, open only while it is read or written.
pub(crate) struct IndexFile<F> {
    base: Offset,
    open: Arc<dyn Fn() -> io::Result<F> + Send + Sync>,
}

impl<F> Clone for IndexFile<F> {
    fn clone(&self) -> IndexFile<F> {
        IndexFile { base: self.base, open: self.open.clone() }
    }
}

/// Path of the index file of the segment at `base`.
pub(crate) fn path(directory: &str, base: Offset) -> String {
    numbered(directory, base, ".index")
}

/// The base offset in the name of an index file, in the current or the legacy format.
pub(crate) fn base_of(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(".index").or_else(|| name.strip_suffix(".timeindex"))?;
    digits.parse().ok().map(Offset)
}

/// Removes the index files of the segment at `base`, if they exist.
pub(crate) fn remove<D: Disk>(disk: &D, directory: &str, base: Offset) -> io::Result<()> {
    for path in [path(directory, base), crate::old_index_files::time_index_path(directory, base)] {
        match disk.remove(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

impl<F: File> IndexFile<F> {
    /// A handle to the file, which need not exist.
    pub(crate) fn of<D: Disk<File = F>>(disk: &D, directory: &str, base: Offset) -> IndexFile<F> {
        let (disk, path) = (disk.clone(), path(directory, base));
        IndexFile { base, open: Arc::new(move || disk.open(&path)) }
    }

    /// Creates an empty index file, replacing any existing one.
    pub(crate) fn create<D: Disk<File = F>>(disk: &D, directory: &str, base: Offset) -> io::Result<IndexFile<F>> {
        remove(disk, directory, base)?;
        disk.create(&path(directory, base))?;
        Ok(IndexFile::of(disk, directory, base))
    }

    pub(crate) fn base(&self) -> Offset {
        self.base
    }

    /// The number of blocks, and the entries of the last one (empty if it is damaged).
    pub(crate) fn last(&self) -> io::Result<(u32, Vec<Place>)> {
        let file = (self.open)()?;
        let blocks = file.length()?.div_ceil(BLOCK_BYTES as u64) as u32;
        let last = blocks.checked_sub(1).and_then(|last| self.read(&file, last));
        Ok((blocks, last.unwrap_or_default()))
    }

    /// Searches the first `blocks` for the last block whose first entry satisfies `is_before`, and returns its number
    /// and entries. `is_before` must hold for a prefix of the entries.
    pub(crate) fn find(&self, blocks: u32, is_before: impl Fn(&Place) -> bool) -> Option<(u32, Vec<Place>)> {
        let file = (self.open)().inspect_err(
            |error| tracing::warn!(base = %self.base, %error, "cannot open the index; scanning the segment instead"),
        );
        self.find_in(&file.ok()?, blocks, is_before)
    }

    /// As [`IndexFile::find`], with the entries of up to `count` consecutive blocks. The number is that of the next.
    pub(crate) fn find_several(
        &self,
        blocks: u32,
        count: u32,
        is_before: impl Fn(&Place) -> bool,
    ) -> Option<(u32, Vec<Place>)> {
        let file = (self.open)().ok()?;
        let (first, mut places) = self.find_in(&file, blocks, is_before)?;
        let following: Vec<_> =
            (first + 1..blocks.min(first + count)).map_while(|next| self.read(&file, next)).collect();
        places.extend(following.iter().flatten());
        Some((first + 1 + following.len() as u32, places))
    }

    fn find_in(&self, file: &F, blocks: u32, is_before: impl Fn(&Place) -> bool) -> Option<(u32, Vec<Place>)> {
        let (mut low, mut high, mut found) = (0, blocks, None);
        while low < high {
            let middle = low + (high - low) / 2;
            // Fall back to the nearest earlier intact block.
            let whole = (low..=middle).rev().find_map(|number| Some((number, self.read(file, number)?)));
            match whole {
                Some((number, places)) if is_before(&places[0]) => {
                    found = Some((number, places));
                    low = middle + 1;
                }
                Some((number, _)) => high = number,
                None => low = middle + 1,
            }
        }
        found
    }

    /// Writes entries, starting at `block`.
    pub(crate) fn write(&self, block: u32, places: &[Place]) -> io::Result<()> {
        let bytes: Vec<u8> = places.chunks(BLOCK_PLACES).flat_map(|places| encode(places, self.base)).collect();
        (self.open)()?.write_at(begin(block), &bytes)
    }

    /// Truncates the file to `blocks` blocks.
    pub(crate) fn cut(&self, blocks: u32) -> io::Result<()> {
        (self.open)()?.set_length(begin(blocks))
    }

    /// Syncs the file, unless it has been removed.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        match (self.open)() {
            Ok(file) => file.sync().await,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The entries of a block, or `None` if it is damaged.
    pub(crate) fn read(&self, file: &F, block: u32) -> Option<Vec<Place>> {
        let mut bytes = [0; BLOCK_BYTES];
        let have = file.read_at(begin(block), &mut bytes).ok()?;
        decode(&bytes[..have], self.base)
    }

    /// The entries of the first `blocks`, skipping damaged blocks.
    pub(crate) fn places(&self, blocks: u32) -> Vec<Place> {
        let Ok(file) = (self.open)() else { return Vec::new() };
        (0..blocks).filter_map(|block| self.read(&file, block)).flatten().collect()
    }
}

/// Where a block begins.
fn begin(block: u32) -> u64 {
    u64::from(block) * BLOCK_BYTES as u64
}

fn encode(places: &[Place], base: Offset) -> Vec<u8> {
    let mut content = Vec::with_capacity(BLOCK_BYTES);
    content.extend((places.len() as u32).to_be_bytes());
    content.extend(base.0.to_be_bytes());
    places.iter().for_each(|place| content.extend(encode_place(place, base)));
    checkpoint::seal(&content)
}

pub(crate) fn encode_place(place: &Place, base: Offset) -> [u8; PLACE_BYTES] {
    let [offset, position] = [(place.offset.0 - base.0) as u32, place.position as u32].map(u128::from);
    (offset << 96 | position << 64 | u128::from(place.latest.0 as u64)).to_be_bytes()
}

pub(crate) fn decode_place(bytes: &[u8; PLACE_BYTES], base: Offset) -> Place {
    let number = u128::from_be_bytes(*bytes);
    let (offset, position) = ((number >> 96) as u32, (number >> 64) as u32);
    Place { offset: base.plus(offset.into()), position: position.into(), latest: Timestamp(number as i64) }
}

/// Decodes a block of the segment at `base`. `None` if it is damaged; never an empty list.
pub(crate) fn decode(bytes: &[u8], base: Offset) -> Option<Vec<Place>> {
    let count = u32::from_be_bytes(*bytes.get(4..)?.first_chunk()?) as usize;
    let block = bytes.get(..HEADER_BYTES + count * PLACE_BYTES)?;
    let (header, places) = checkpoint::unseal(block)?.split_at_checked(HEADER_BYTES - 4)?;
    if count == 0 || header[4..] != base.0.to_be_bytes() {
        return None;
    }
    Some(places.as_chunks().0.iter().map(|place| decode_place(place, base)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_reads_back_and_a_damaged_one_or_that_of_another_segment_does_not() {
        let base = Offset(1 << 40);
        let place =
            |at: i64| Place { offset: base.plus(9 * at), position: 4096 * at as u64, latest: Timestamp(at - 1) };
        for count in [1, 2, BLOCK_PLACES as i64] {
            let places: Vec<Place> = (0..count).map(place).collect();
            let bytes = encode(&places, base);
            assert_eq!(bytes.len(), HEADER_BYTES + places.len() * PLACE_BYTES);
            assert_eq!(decode(&bytes, base), Some(places.clone()));
            assert_eq!(decode(&[&bytes[..], &[7; 9]].concat(), base), Some(places));
            assert_eq!(decode(&bytes, Offset(0)), None);
            for at in 0..bytes.len() {
                assert_eq!(decode(&bytes[..at], base), None, "cut at {at}");
                let mut rotten = bytes.clone();
                rotten[at] ^= 1;
                assert_eq!(decode(&rotten, base), None, "byte {at}");
            }
        }
        assert_eq!(decode(&[0; BLOCK_BYTES], Offset(0)), None);
    }
}
