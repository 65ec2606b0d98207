//! A solution of lab 5. The file is a sequence of frames:
//!
//! ```text
//! checksum (4 bytes) | length (4 bytes) | record
//! ```
//! The checksum covers the length too. Otherwise eight zeros, as in a lost sector, would be a valid empty record.

use trial::lab::{File, Log, checksum};

const HEADER: usize = 8;

pub struct FileLog {
    file: File,
    /// The position and the length of each record in the file, by its offset.
    index: Vec<(usize, usize)>,
}

impl Log for FileLog {
    async fn open(file: File) -> FileLog {
        let (mut index, mut end) = (Vec::new(), 0);
        while let Some(length) = intact_record(&file, end) {
            index.push((end + HEADER, length));
            end += HEADER + length;
        }
        // The next record must follow the last intact one, or the next recovery would stop before it.
        file.set_length(end).await;
        // After a crash, the last record may be only in memory. A reader is about to rely on it.
        file.sync().await;
        FileLog { file, index }
    }

    async fn append(&mut self, record: &[u8]) -> usize {
        let position = self.file.length();
        let covered = [&(record.len() as u32).to_le_bytes(), record].concat();
        let frame = [&checksum(&covered).to_le_bytes(), covered.as_slice()].concat();
        self.file.write_at(position, &frame).await;
        self.file.sync().await;
        self.index.push((position + HEADER, record.len()));
        self.index.len() - 1
    }

    fn read(&self, offset: usize) -> Option<Vec<u8>> {
        let (position, length) = *self.index.get(offset)?;
        Some(self.file.read_at(position, length))
    }
}

/// The length of the record whose frame begins at `position`, if that frame is whole.
fn intact_record(file: &File, position: usize) -> Option<usize> {
    let number = |position| file.read_at(position, 4).try_into().ok().map(u32::from_le_bytes);
    let (expected, length) = (number(position)?, number(position + 4)? as usize);
    let covered = file.read_at(position + 4, 4 + length);
    (covered.len() == 4 + length && checksum(&covered) == expected).then_some(length)
}
