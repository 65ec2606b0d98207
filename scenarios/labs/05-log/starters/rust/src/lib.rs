//! Lab 5: an append-only log in one file. README.md has the stages.

use trial::lab::{File, Log};

pub struct FileLog {
    file: File,
    /// The position and the length of each record in the file, by its offset. This is lost when the process ends.
    index: Vec<(usize, usize)>,
}

impl Log for FileLog {
    async fn open(file: File) -> FileLog {
        // From stage `restart` on: rebuild the index from what the file has.
        FileLog { file, index: Vec::new() }
    }

    async fn append(&mut self, record: &[u8]) -> usize {
        let position = self.file.length();
        // Stage `append`: write the record to the file.
        self.index.push((position, record.len()));
        self.index.len() - 1
    }

    fn read(&self, offset: usize) -> Option<Vec<u8>> {
        let (position, length) = *self.index.get(offset)?;
        Some(self.file.read_at(position, length))
    }
}
