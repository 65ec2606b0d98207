//! Where a log begins: `log-start-offset-checkpoint`.
//!
//! One line of text, `1 <offset> <checksum>`: records below `offset` are deleted. The file is durable before they are
//! removed and before the new offset is reported, so a restart never brings them back. Without the file, the log starts
//! at zero. A damaged file is corruption, as in a segment.

use host::Disk;
use model::Offset;

use crate::{StorageError, checkpoint};

pub(crate) const FILE_NAME: &str = "log-start-offset-checkpoint";
const VERSION: &str = "1";

pub(crate) fn to_text(start: Offset) -> String {
    let content = format!("{VERSION} {start}");
    format!("{content} {:08x}\n", crc32c::crc32c(content.as_bytes()))
}

pub(crate) fn from_text(text: &str) -> Option<Offset> {
    let (content, checksum) = text.strip_suffix('\n')?.rsplit_once(' ')?;
    if format!("{:08x}", crc32c::crc32c(content.as_bytes())) != checksum {
        return None;
    }
    content.strip_prefix(VERSION)?.strip_prefix(' ')?.parse().ok().map(Offset)
}

/// The offset in the checkpoint file `name`, or `None` if the file does not exist.
///
/// # Errors
/// `Corrupt` if it is invalid; otherwise disk errors.
pub(crate) fn read_file<D: Disk>(disk: &D, directory: &str, name: &str) -> Result<Option<Offset>, StorageError> {
    let file = format!("{directory}/{name}");
    let read = checkpoint::read_file(disk, &file);
    let Some(bytes) = read.map_err(|error| StorageError::of_read(&file, &error))? else { return Ok(None) };
    match std::str::from_utf8(&bytes).ok().and_then(from_text) {
        Some(start) => Ok(Some(start)),
        None => Err(StorageError::Corrupt { file, position: 0, reason: "checksum mismatch".into() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_start_reads_back_and_a_damaged_one_does_not() {
        let text = to_text(Offset(184_213));
        assert_eq!(from_text(&text), Some(Offset(184_213)));
        for at in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            assert_eq!(std::str::from_utf8(&bytes).ok().and_then(from_text), None, "byte {at}");
        }
    }
}
