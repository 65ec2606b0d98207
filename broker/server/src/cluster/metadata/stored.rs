//! Reads the metadata of a stopped node without opening its log, which would repair it.

use std::io;

use host::Disk;
use model::{MetadataVersion, Offset};
use protocol::records::batch_records;
use roles::controller::{Image, Record};
use storage::inspect::Batches;
use storage::log_snapshot;
use storage::stocktaking::{Stock, take_stock};

use super::{LOG_NAME, snapshot, state_file};

/// What a directory has of the metadata.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    /// As far as it can be read. The last records may not be committed.
    pub(crate) image: Image,
    /// What keeps the node from reading all of it. Damaged batches are not listed: a check of the log finds them.
    pub(crate) faults: Vec<String>,
}

pub(crate) fn read<D: Disk>(disk: &D, data_directory: &str) -> Stored {
    let mut stored = Stored::default();
    let state = state_file::path(data_directory);
    if state_file::read(disk, &state).is_err() {
        stored.faults.push(format!("{state} is damaged or cannot be read"));
    }
    let directory = format!("{data_directory}/{LOG_NAME}");
    match read_log(disk, &directory, &mut stored) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => stored.faults.push(format!("{directory}: {error}")),
        Ok(()) | Err(_) => {}
    }
    stored
}

fn read_log<D: Disk>(disk: &D, directory: &str, stored: &mut Stored) -> io::Result<()> {
    for id in log_snapshot::list(disk, directory)?.into_iter().rev() {
        match snapshot::decode(&log_snapshot::read(disk, directory, id)?, id, MetadataVersion::NEWEST) {
            Ok(content) => {
                stored.image = content.image;
                break;
            }
            Err(error) => stored.faults.push(format!("{directory}: snapshot {id}: {error}")),
        }
    }
    let Some(Stock { start, end, segments, .. }) = take_stock(disk, directory)? else { return Ok(()) };
    if stored.image.end < start {
        return Err(io::Error::other(format!(
            "the log starts at offset {start}, and no snapshot covers the earlier records"
        )));
    }
    for (number, base) in segments.iter().enumerate() {
        // A segment ends where the next one begins, even if its file is longer.
        let end = segments.get(number + 1).copied().unwrap_or(end);
        if stored.image.end < end {
            apply_segment(&disk.open(&format!("{directory}/{:020}.log", base.0))?, end, &mut stored.image)?;
        }
    }
    Ok(())
}

/// Applies the batches below `end` that go on from the image, up to the first that is damaged.
fn apply_segment<F: host::File>(file: &F, end: Offset, image: &mut Image) -> io::Result<()> {
    let mut batches = Batches::of(file)?;
    while let Ok(Some(batch)) = batches.next_batch() {
        if !batch.has_valid_checksum || end < batch.header.end_offset() {
            break;
        }
        if batch.header.base_offset != image.end {
            continue;
        }
        let mut records = Vec::new();
        let bytes = batches.bytes(&batch).map_err(io::Error::other)?;
        batch_records(&batch.header, bytes, &mut records).map_err(io::Error::other)?;
        for stored in records {
            let value = stored.record.value.unwrap_or_default();
            image.apply(&Record::decode(&value, MetadataVersion::NEWEST).map_err(io::Error::other)?);
        }
    }
    Ok(())
}
