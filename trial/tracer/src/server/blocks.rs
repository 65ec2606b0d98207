//! The bytes of a sparse file, in memory. Holes and blocks of zeros take no space.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

const BLOCK_BYTES: u64 = 4_096;

type Block = [u8; BLOCK_BYTES as usize];

static ZEROS: Block = [0; _];

/// By the position at which each block starts.
#[derive(Debug, Default)]
pub(super) struct Blocks(BTreeMap<u64, Box<Block>>);

impl Blocks {
    /// Reads a range of a file. All other bytes are zeros.
    pub(super) fn read(file: &File, range: &Range<u64>) -> io::Result<Blocks> {
        let (mut blocks, mut position) = (Blocks::default(), range.start);
        while position < range.end {
            let (start, mut block) = (block_of(position), ZEROS);
            let length = file.read_at(&mut block[part(start, &(position..range.end))], position)?;
            if length == 0 {
                break;
            }
            let read = position..position + length as u64;
            position = read.end;
            if block != ZEROS {
                blocks.write(start, &block, &read);
                continue;
            }
            match seek(file, SeekFrom::Data(position)) {
                Err(Errno::NXIO) => break,
                next => position = next.unwrap_or(position),
            }
        }
        Ok(blocks)
    }

    /// `new` must have no bytes outside of `range`.
    pub(super) fn replace(&mut self, range: &Range<u64>, new: &Blocks) {
        self.clear(range);
        new.0.iter().for_each(|(start, block)| self.write(*start, block, range));
    }

    pub(super) fn clear(&mut self, range: &Range<u64>) {
        let emptied = self.0.extract_if(block_of(range.start)..range.end, |start, block| {
            let part = part(*start, range);
            block[part.clone()].copy_from_slice(&ZEROS[part]);
            **block == ZEROS
        });
        emptied.for_each(drop);
    }

    /// Each block below `length` that differs in `other`: its position, its bytes, and those of `other`.
    pub(super) fn differences<'a>(&'a self, other: &'a Blocks, length: u64) -> Vec<(u64, &'a [u8], &'a [u8])> {
        let starts: BTreeSet<u64> = self.0.range(..length).chain(other.0.range(..length)).map(|(at, _)| *at).collect();
        let bytes = |of: &'a Blocks, start| &of.0.get(&start).map_or(&ZEROS, |block| block)[part(start, &(0..length))];
        let pairs = starts.into_iter().map(|start| (start, bytes(self, start), bytes(other, start)));
        pairs.filter(|(_, own, other)| own != other).collect()
    }

    fn write(&mut self, start: u64, block: &Block, range: &Range<u64>) {
        let part = part(start, range);
        self.0.entry(start).or_insert_with(|| Box::new(ZEROS))[part.clone()].copy_from_slice(&block[part]);
    }
}

fn block_of(position: u64) -> u64 {
    position - position % BLOCK_BYTES
}

/// The indexes of `range` in the block at `start`.
fn part(start: u64, range: &Range<u64>) -> Range<usize> {
    let index = |position: u64| position.saturating_sub(start).min(BLOCK_BYTES) as usize;
    index(range.start)..index(range.end)
}
