//! A part of an open file that is on its way to somebody.

use std::fmt;
use std::fs;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::io::{pread, retry_on_intr};

use crate::real::DiskThreads;

/// Bytes per read of a file that the kernel does not send. As with the kernel, changes made meanwhile are sent too.
const PIECE_BYTES: usize = 4 << 10;

/// A part of an open file. What it has may be sent or read later, whatever becomes of the file's name meanwhile.
#[derive(Clone, Debug)]
pub struct FileRange {
    pub(crate) source: Source,
    pub(crate) position: u64,
    pub(crate) length: usize,
}

/// Fills as much of a buffer as there is from a position on.
type ReadAt = dyn Fn(u64, &mut [u8]) -> io::Result<usize> + Send + Sync;

#[derive(Clone)]
pub(crate) enum Source {
    /// The kernel can send it.
    Kernel(Arc<fs::File>, DiskThreads),
    Other(Arc<ReadAt>),
}

impl fmt::Debug for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Kernel(file, _) => file.fmt(formatter),
            Source::Other(_) => formatter.write_str("a file of another host"),
        }
    }
}

impl FileRange {
    /// A part of a file that its host reads by itself, as [`File::read_at`](crate::File::read_at) does.
    pub fn of(
        read_at: impl Fn(u64, &mut [u8]) -> io::Result<usize> + Send + Sync + 'static,
        position: u64,
        length: usize,
    ) -> FileRange {
        FileRange { source: Source::Other(Arc::new(read_at)), position, length }
    }

    /// Where in its file it begins.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The size in bytes.
    pub fn length(&self) -> usize {
        self.length
    }

    /// Its bytes.
    ///
    /// # Errors
    /// `UnexpectedEof` if the file has become shorter; others as the disk gives them.
    pub fn read(&self) -> io::Result<Bytes> {
        match &self.source {
            Source::Kernel(_, threads) => threads.call(|| self.read_here()),
            Source::Other(_) => self.read_here(),
        }
    }

    /// Fills `buffer` with the bytes after the first `skip`, as far as the range and the file go. Returns their count.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn read_into(&self, skip: usize, buffer: &mut [u8]) -> io::Result<usize> {
        let (position, length) = (self.position + skip as u64, buffer.len().min(self.length.saturating_sub(skip)));
        match &self.source {
            Source::Kernel(file, threads) => threads.read_at(file, position, &mut buffer[..length]),
            Source::Other(read_at) => read_at(position, &mut buffer[..length]),
        }
    }

    /// For bytes that are known to be in the page cache.
    pub(crate) fn read_here(&self) -> io::Result<Bytes> {
        let mut bytes = Vec::with_capacity(self.length);
        match &self.source {
            // The buffer is not zeroed first, which would take as long as the read.
            Source::Kernel(file, _) => {
                while bytes.len() < self.length {
                    let position = self.position + bytes.len() as u64;
                    if retry_on_intr(|| pread(&**file, spare_capacity(&mut bytes), position))? == 0 {
                        break;
                    }
                }
                bytes.truncate(self.length);
            }
            Source::Other(read_at) => {
                bytes.resize(self.length, 0);
                let count = read_at(self.position, &mut bytes)?;
                bytes.truncate(count);
            }
        }
        if bytes.len() < self.length { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(bytes.into()) }
    }

    /// What is read and sent one after the other.
    pub(crate) fn pieces(&self) -> impl Iterator<Item = FileRange> + use<> {
        let (source, position, length) = (self.source.clone(), self.position, self.length);
        (0..length).step_by(PIECE_BYTES).map(move |begin| FileRange {
            source: source.clone(),
            position: position + begin as u64,
            length: PIECE_BYTES.min(length - begin),
        })
    }
}
