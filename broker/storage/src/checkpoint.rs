//! Small state files, replaced whole: after a crash or power loss there is the old content or the new, never a mixture.

use std::io;

use host::{Disk, File};

/// Size limit for reading a state file. The broker writes none that is larger.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// Atomically and durably replaces the file at `path`: temporary file, sync, rename, directory sync. Calls for the same
/// path must not overlap.
///
/// # Errors
/// Disk errors. The old content remains, unless the directory sync failed: then either version may survive.
pub async fn replace_file<D: Disk>(disk: &D, path: &str, bytes: &[u8]) -> io::Result<()> {
    write_temporary(disk, &format!("{path}{TEMPORARY}"), bytes).await?;
    put_in_place(disk, path).await
}

/// Replaces the files in this order, but writes all of them first, so that a lack of space replaces none.
///
/// # Errors
/// As [`replace_file`], with the path that failed.
pub(crate) async fn replace_files<'a, D: Disk>(
    disk: &D,
    files: &'a [(String, Vec<u8>)],
) -> Result<(), (&'a str, io::Error)> {
    let failed = |path: &'a str, error, unused: &[(String, Vec<u8>)]| {
        unused.iter().for_each(|(path, _)| discard(disk, &format!("{path}{TEMPORARY}")));
        (path, error)
    };
    for (index, (path, bytes)) in files.iter().enumerate() {
        let written = write_temporary(disk, &format!("{path}{TEMPORARY}"), bytes).await;
        written.map_err(|error| failed(path, error, &files[..index]))?;
    }
    for (index, (path, _)) in files.iter().enumerate() {
        put_in_place(disk, path).await.map_err(|error| failed(path, error, &files[index + 1..]))?;
    }
    Ok(())
}

async fn put_in_place<D: Disk>(disk: &D, path: &str) -> io::Result<()> {
    let temporary = format!("{path}{TEMPORARY}");
    disk.rename(&temporary, path).inspect_err(|_| discard(disk, &temporary))?;
    // Without its kind, so that no caller takes a lack of space here for a refusal that changed nothing.
    disk.sync_directory(parent(path)).await.map_err(|error| io::Error::other(error.to_string()))
}

/// Reads the file at `path`, if it exists. An earlier process may have crashed before syncing the directory, so the
/// caller must sync it before acting on the content, or the old content may reappear.
///
/// # Errors
/// Disk errors; `InvalidData` if the file is larger than [`FILE_BYTES_MAX`].
pub fn read_file<D: Disk>(disk: &D, path: &str) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let length = file.length()?;
    if FILE_BYTES_MAX < length {
        let reason = format!("{path} has {length} bytes, but the limit for a state file is {FILE_BYTES_MAX}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    let mut bytes = vec![0; length as usize];
    let read = file.read_at(0, &mut bytes)?;
    bytes.truncate(read);
    Ok(Some(bytes))
}

/// Suffix of an incomplete file. Recovery removes such files.
pub(crate) const TEMPORARY: &str = ".tmp";

/// Bytes of a checksum.
const CHECKSUM: usize = 4;

/// Prefixes `content` with its checksum (CRC-32C, big-endian), for a file of which no other replica has a copy.
pub fn seal(content: &[u8]) -> Vec<u8> {
    [&crc32c::crc32c(content).to_be_bytes(), content].concat()
}

/// The sealed content, or `None` on a checksum mismatch.
pub fn unseal(bytes: &[u8]) -> Option<&[u8]> {
    let (checksum, content) = bytes.split_first_chunk::<CHECKSUM>()?;
    (u32::from_be_bytes(*checksum) == crc32c::crc32c(content)).then_some(content)
}

/// Durably creates a directory and its parents.
///
/// # Errors
/// Disk errors.
pub async fn create_directory<D: Disk>(disk: &D, path: &str) -> io::Result<()> {
    disk.create_directory(path)?;
    let mut child = path;
    while !child.is_empty() {
        child = parent(child);
        disk.sync_directory(child).await?;
    }
    Ok(())
}

/// Writes and syncs a temporary file, for the caller to rename.
pub(crate) async fn write_temporary<D: Disk>(disk: &D, path: &str, bytes: &[u8]) -> io::Result<()> {
    let file = match disk.create(path) {
        // Left over from a crash.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            disk.remove(path)?;
            disk.create(path)?
        }
        other => other?,
    };
    file.write_at(0, bytes).inspect_err(|_| discard(disk, path))?;
    file.sync().await.inspect_err(|_| discard(disk, path))
}

/// Removes a temporary file that will not be used: on a full disk it may hold the last free bytes.
pub(crate) fn discard<D: Disk>(disk: &D, temporary: &str) {
    let _is_left_for_the_next_start = disk.remove(temporary);
}

/// The directory that holds `path`; the empty string is the host's root.
fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_file_round_trips_and_any_changed_or_missing_byte_is_detected() {
        let sealed = seal(b"epoch 5, voted for 2");
        assert_eq!(unseal(&sealed), Some(&b"epoch 5, voted for 2"[..]));
        for at in 0..sealed.len() {
            assert_eq!(unseal(&sealed[..at]), None, "cut at {at}");
            let mut rotten = sealed.clone();
            rotten[at] ^= 1;
            assert_eq!(unseal(&rotten), None, "byte {at}");
        }
        // Nor what a device leaves that never wrote it.
        assert_eq!(unseal(&vec![0; sealed.len()]), None);
    }
}
