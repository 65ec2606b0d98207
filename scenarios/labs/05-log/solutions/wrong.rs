//! Typical wrong solutions of lab 5. `Wrong<MISTAKE>` makes one mistake, and is right otherwise.

use trial::lab::{File, Log, checksum};

/// It starts with an empty index.
pub const NO_RECOVERY: u8 = 0;
/// It acknowledges a record that is only in memory.
pub const NO_SYNC: u8 = 1;
/// It takes a frame for whole if the file is long enough.
pub const NO_CHECKSUM: u8 = 2;
/// The checksum of no bytes is 0, so it takes a lost sector for empty records.
pub const ACCEPTS_ZEROS: u8 = 3;
/// It appends behind a torn record, where the next recovery does not look.
pub const KEEPS_TORN_RECORD: u8 = 4;
/// After a crash it serves a record that a power loss can still take.
pub const NO_SYNC_IN_OPEN: u8 = 5;
/// To remove a torn record, it empties the file and writes the others again.
pub const REWRITES_IN_OPEN: u8 = 6;
/// Its test for a plausible length is off by one.
pub const DROPS_LONGEST_RECORD: u8 = 7;
/// It takes a record of zeros for a lost sector.
pub const DROPS_ZEROS: u8 = 8;
/// It panics if the file ends inside a header.
pub const EXPECTS_WHOLE_HEADER: u8 = 9;
/// Its checksum leaves out the last byte.
pub const SKIPS_LAST_BYTE: u8 = 10;

pub struct Wrong<const MISTAKE: u8> {
    file: File,
    records: Vec<Vec<u8>>,
}

impl<const MISTAKE: u8> Log for Wrong<MISTAKE> {
    async fn open(file: File) -> Self {
        let bytes = file.read_at(0, file.length());
        let (mut records, mut end) = (Vec::new(), 0);
        while let Some(record) = Self::parse(&bytes[end..]).filter(|_| MISTAKE != NO_RECOVERY) {
            end += 8 + record.len();
            records.push(record.to_vec());
        }
        if MISTAKE == REWRITES_IN_OPEN {
            file.set_length(0).await;
            file.write_at(0, &bytes[..end]).await;
        } else if MISTAKE != KEEPS_TORN_RECORD {
            file.set_length(end).await;
        }
        if MISTAKE != NO_SYNC_IN_OPEN {
            file.sync().await;
        }
        Wrong { file, records }
    }

    async fn append(&mut self, record: &[u8]) -> usize {
        let header = [record.len() as u32, Self::checksum(record)].map(u32::to_le_bytes);
        self.file.write_at(self.file.length(), &[header.as_flattened(), record].concat()).await;
        if MISTAKE != NO_SYNC {
            self.file.sync().await;
        }
        self.records.push(record.to_vec());
        self.records.len() - 1
    }

    fn read(&self, offset: usize) -> Option<Vec<u8>> {
        self.records.get(offset).cloned()
    }
}

impl<const MISTAKE: u8> Wrong<MISTAKE> {
    fn checksum(record: &[u8]) -> u32 {
        checksum(&record[..record.len().saturating_sub(usize::from(MISTAKE == SKIPS_LAST_BYTE))])
    }

    fn parse(bytes: &[u8]) -> Option<&[u8]> {
        assert!(MISTAKE != EXPECTS_WHOLE_HEADER || !(1..8).contains(&bytes.len()), "half a header");
        let (length, rest) = bytes.split_first_chunk()?;
        let (expected, rest) = rest.split_first_chunk()?;
        let record = rest.get(..u32::from_le_bytes(*length) as usize)?;
        let is_intact = MISTAKE == NO_CHECKSUM || Self::checksum(record) == u32::from_le_bytes(*expected);
        let is_plausible = match MISTAKE {
            ACCEPTS_ZEROS => true,
            DROPS_LONGEST_RECORD => (1..1_500).contains(&record.len()),
            DROPS_ZEROS => record.iter().any(|byte| *byte != 0),
            _ => !record.is_empty(),
        };
        (is_intact && is_plausible).then_some(record)
    }
}
