//! Writes the waiting entries as one frame, syncs it, and begins again. There is no timer: the slower the disk, the
//! larger the frames. The next frame is assembled during the sync, but written only after it.
//!
//! No log waits for space. A log whose entry does not fit, because the older file is still needed or the disk is full,
//! syncs its own file.

use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::{Either, select};
use host::{Disk, File, NotDurable, yield_now};
use model::Bug;
use smallvec::SmallVec;

use super::format::{self, BLOCK, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, Frame};
use super::{DIRECTORY, Journal, Request, Source, failed, lengths};
use crate::StorageError;

/// In its first lap a file doubles, by at most this much at a time. So an idle broker has a small journal, and few
/// syncs pay for a file that grew.
const GROWTH_BYTES_MAX: u64 = 1 << 20;

/// An entry that shares its sync with no other saves only the cost of a file that grew. A disk writes about this much
/// in that time. It includes the five batches of 16 KiB that a producer has in flight by default.
const SINGLE_ENTRY_BYTES_MAX: u64 = 96 << 10;

struct Writer<'a, D: Disk> {
    journal: &'a Journal<D>,
    files: [Option<JournalFile<D::File>>; 2],
    /// The file that is being written.
    number: usize,
    lap: u64,
    /// Where the next frame begins.
    position: u64,
    /// The next frame, and the requests whose entries it has.
    frame: Frame,
    requests: SmallVec<[Request<D::File>; 2]>,
    /// Takes its place while it is written.
    spare: Frame,
}

struct JournalFile<F> {
    path: String,
    file: F,
    /// How much of it has been written in any lap.
    length: u64,
    /// See [`lengths`].
    recorded_length: u64,
}

impl<D: Disk> Journal<D> {
    /// Serves the logs until it is dropped or the disk fails. The journal must be [clear](Journal::clear) before.
    pub async fn write(&self) -> StorageError {
        // A header and one frame.
        if self.file_bytes_max < 2 * BLOCK {
            return std::future::pending().await;
        }
        // As if the second file were full, so that the first frame begins a lap in the first.
        let position = self.file_bytes_max;
        let mut writer = Writer {
            journal: self,
            files: [None, None],
            number: 1,
            lap: 0,
            position,
            frame: Frame::default(),
            requests: SmallVec::new(),
            spare: Frame::default(),
        };
        self.state.lock().is_writing = true;
        loop {
            if let Err(error) = writer.step().await {
                return error;
            }
        }
    }
}

impl<D: Disk> Writer<'_, D> {
    async fn step(&mut self) -> Result<(), StorageError> {
        if !self.requests.is_empty() {
            return self.write_frame().await;
        }
        let journal = self.journal;
        let (next, count) = {
            let state = journal.state.lock();
            (state.requests.front().map(|request| self.entry_length(request)), state.requests.len())
        };
        let Some(entry_length) = next else {
            journal.has_requests.notified().await;
            // Requests that arrived together are still on their way here.
            yield_now().await;
            return Ok(());
        };
        if count == 1 && SINGLE_ENTRY_BYTES_MAX < entry_length {
            journal.state.lock().requests.pop_front();
            return Ok(());
        }
        let needed = FRAME_HEADER_BYTES as u64 + entry_length;
        let fits_a_new_lap = needed <= journal.file_bytes_max - BLOCK;
        if needed <= self.frame_bytes_max(self.position) || fits_a_new_lap && self.begin_lap().await? {
            return self.write_frame().await;
        }
        model::reached!("the journal had no space, and a log synced its own file");
        journal.state.lock().requests.pop_front();
        Ok(())
    }

    fn frame_bytes_max(&self, position: u64) -> u64 {
        FRAME_BYTES_MAX.min(self.journal.file_bytes_max - position)
    }

    fn entry_length(&self, request: &Request<D::File>) -> u64 {
        format::entry_length(self.relative_path(&request.source), request.bytes.end - request.bytes.start)
    }

    fn relative_path<'a>(&self, source: &'a Source<D::File>) -> &'a str {
        &source.path[self.journal.log_directory.len() + 1..]
    }

    /// Changes to the other file. False if that is still needed, or cannot be created.
    async fn begin_lap(&mut self) -> Result<bool, StorageError> {
        let journal = self.journal;
        if !journal.state.lock().is_other_file_free() {
            return Ok(false);
        }
        let (number, lap) = (1 - self.number, journal.new_id());
        // The header is durable before any frame: a torn frame would otherwise look like damage in the earlier lap.
        match self.write_header(number, lap).await {
            Err(error) if error.is_for_want() => return Ok(false),
            written => written?,
        }
        (self.number, self.lap, self.position) = (number, lap, BLOCK);
        let state = &mut *journal.state.lock();
        state.previous.append(&mut state.current);
        journal.has_segments_to_sync.notify_one();
        Ok(true)
    }

    async fn write_header(&mut self, number: usize, lap: u64) -> Result<(), StorageError> {
        let JournalFile { path, file, length, .. } = match &mut self.files[number] {
            Some(known) => {
                model::reached!("the journal reused a file");
                known
            }
            none => none.insert(create(self.journal, number).await?),
        };
        file.write_and_sync(0, format::encode_header(lap).into()).await.map_err(|error| not_durable(path, error))?;
        *length = BLOCK.max(*length);
        Ok(())
    }

    async fn write_frame(&mut self) -> Result<(), StorageError> {
        self.assemble_frame(self.position);
        let requests = take(&mut self.requests);
        if requests.is_empty() {
            return Ok(());
        }
        if 1 < requests.len() {
            model::reached!("one sync of the journal served several logs");
        }
        let written = self.write_and_sync().await;
        if written.as_ref().is_err_and(StorageError::is_for_want) {
            model::reached!("a full disk kept the journal from growing");
            return Ok(());
        }
        // Register the segments before notifying the logs, which may drop their markers at once.
        let mut state = self.journal.state.lock();
        // A segment may have been synced and have lost its marker meanwhile. Nothing would release its file then.
        for Request { source, bytes, .. } in requests.iter().filter(|one| one.source.lacks(one.bytes.end)) {
            state.current.insert(source.id, (Arc::clone(source), bytes.end));
            if source.lags(bytes.end) && state.lagging.insert(source.id) {
                self.journal.has_lagging_segments.notify_one();
            }
        }
        drop(state);
        for request in requests {
            let _nobody_waits = request.durable.send(written.clone());
        }
        written
    }

    /// Adds the waiting requests that fit to the next frame, which will begin at or before `position`.
    fn assemble_frame(&mut self, position: u64) {
        let journal = self.journal;
        let mut space = self.frame_bytes_max(position).saturating_sub(self.frame.length());
        let mut state = journal.state.lock();
        let fitting = state.requests.iter().take_while(|request| {
            space.checked_sub(self.entry_length(request)).inspect(|left| space = *left).is_some()
        });
        let count = fitting.count();
        let requests: SmallVec<[_; 2]> = state.requests.drain(..count).collect();
        drop(state);

        for request in requests {
            let Request { source, bytes, cached, .. } = &request;
            let read = |buffer: &mut [u8]| {
                cached.as_ref().is_some_and(|cached| cached.copy_to(buffer))
                    || source.file.read_at(bytes.start, buffer).is_ok_and(|read| read == buffer.len())
            };
            if source.lacks(bytes.end) && self.frame.push(source.id, self.relative_path(source), bytes.clone(), read) {
                self.requests.push(request);
            }
        }
    }

    async fn write_and_sync(&mut self) -> Result<(), StorageError> {
        let journal = self.journal;
        let frame = std::mem::replace(&mut self.frame, take(&mut self.spare));
        let (start, end) = (self.position, self.position + frame.length().next_multiple_of(BLOCK));
        let JournalFile { path, file, length, .. } = self.file();
        if *length < end && *journal.is_disk_full.borrow() {
            return Err(StorageError::Full { file: path.clone() });
        }
        let grown = (*length + GROWTH_BYTES_MAX.min(*length)).min(journal.file_bytes_max);
        let written_end = if end <= *length { end } else { end.max(grown) };
        let file = file.clone();
        let buffer = frame.finish(self.lap, written_end - start);

        let mut writing = pin!(file.write_and_sync(start, buffer.slice(..(written_end - start) as usize)));
        let written = loop {
            match select(writing.as_mut(), pin!(journal.has_requests.notified())).await {
                Either::Left((written, _)) => break written,
                Either::Right(_) => self.assemble_frame(end),
            }
        };
        // The buffer of a write that grew the file is far larger than the frames need.
        if written_end == end {
            self.spare = Frame::reusing(buffer);
        }
        match written {
            Err(NotDurable::Sync(_)) if journal.planted.has(Bug::JournalSyncErrorIgnored) => {}
            written => written.map_err(|error| not_durable(&self.file().path, error))?,
        }
        self.position = end;
        journal.written_bytes.fetch_add(end - start, Ordering::Relaxed);
        let number = self.number;
        let JournalFile { length, recorded_length, .. } = self.file();
        *length = written_end.max(*length);
        lengths::raise(&journal.disk, &journal.log_directory, number, recorded_length, *length).await
    }

    fn file(&mut self) -> &mut JournalFile<D::File> {
        let Some(file) = &mut self.files[self.number] else {
            unreachable!("a frame is written only after a lap has begun")
        };
        file
    }
}

impl<D: Disk> Drop for Writer<'_, D> {
    fn drop(&mut self) {
        let mut state = self.journal.state.lock();
        state.is_writing = false;
        state.requests.clear();
    }
}

fn not_durable(path: &str, error: NotDurable) -> StorageError {
    match error {
        NotDurable::Write(error) => StorageError::of(path, &error),
        NotDurable::Sync(error) => failed(path, &error),
    }
}

async fn create<D: Disk>(journal: &Journal<D>, number: usize) -> Result<JournalFile<D::File>, StorageError> {
    let Journal { disk, log_directory, .. } = journal;
    let (directory, path) = (format!("{log_directory}/{DIRECTORY}"), format::path(log_directory, number));
    let file = disk.create_directory(&directory).and_then(|()| disk.create(&path));
    let file = file.map_err(|error| StorageError::of(&path, &error))?;
    if !journal.planted.has(Bug::JournalNameUnsynced) {
        for directory in [&directory, log_directory] {
            disk.sync_directory(directory).await.map_err(|error| failed(directory, &error))?;
        }
    }
    Ok(JournalFile { path, file, length: 0, recorded_length: 0 })
}
