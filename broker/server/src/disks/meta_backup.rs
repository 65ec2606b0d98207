//! `meta-checkpoint`: a copy of `meta.properties` after a CRC-32C. That file has no checksum, and operators edit it.

use host::Disk;
use storage::checkpoint::{read_file, replace_file, seal, unseal};

fn path(directory: &str) -> String {
    format!("{directory}/meta-checkpoint")
}

/// None if the copy is missing or damaged.
pub(super) fn read<D: Disk>(disk: &D, directory: &str) -> Option<String> {
    String::from_utf8(unseal(&read_file(disk, &path(directory)).ok()??)?.to_vec()).ok()
}

pub(super) async fn update<D: Disk>(disk: &D, directory: &str, text: &str) {
    if read(disk, directory).as_deref() != Some(text)
        && let Err(error) = replace_file(disk, &path(directory), &seal(text.as_bytes())).await
    {
        tracing::warn!(directory, %error, "cannot write the copy of meta.properties");
    }
}

/// True if `found` is `backup` cut short or with one flipped bit. Any other valid content is an operator's edit.
pub(super) fn is_damaged_form(found: &[u8], backup: &[u8]) -> bool {
    let flipped: u32 = found.iter().zip(backup).map(|(one, other)| (one ^ other).count_ones()).sum();
    flipped == 0 && found.len() < backup.len() || flipped == 1 && found.len() == backup.len()
}
