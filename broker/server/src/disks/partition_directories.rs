//! Partition directories: which topic owns each, and how one is deleted.
//!
//! ```text
//!  orders-0/partition.metadata     has the topic id, so a later topic of the same name is told apart
//!  orders-0.<topic id>-delete/     is being deleted; the next start finishes that
//! ```
//! A directory is renamed, and the rename is synced, before any of its files is deleted, so what a crash leaves of it
//! is never taken for a partition. Directories with other names, such as an operator's `orders-0.bak`, are never
//! touched.

use std::io;
use std::time::Duration;

use host::{Disk, Host};
use model::{PartitionId, Planted, TopicId};
use storage::checkpoint::{create_directory, read_file, replace_file, seal};

use super::{incomplete, moved_logs};

const METADATA_FILE: &str = "partition.metadata";
const DELETE_SUFFIX: &str = "-delete";
/// What a name of a directory may have of its topic's, so that file systems take it.
const NAME_LENGTH_MAX: usize = 200;

/// Where a partition of a topic of this name lives.
pub(crate) fn directory_of(log_directory: &str, topic: &str, index: i32) -> String {
    format!("{log_directory}/{topic}-{index}")
}

/// Which partition of its topic a directory is of, by its name.
pub(crate) fn index_of(name: &str) -> Option<i32> {
    let (topic, digits) = name.rsplit_once('-')?;
    let is_topic =
        !topic.is_empty() && topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    digits.parse().ok().filter(|index: &i32| is_topic && index.to_string() == digits)
}

/// The content of `partition.metadata`.
struct Claim {
    topic: TopicId,
    /// The name that the directory had then. Data formats before 4 do not have it.
    name: Option<String>,
    /// None before data format 7.
    has_valid_checksum: Option<bool>,
}

/// The topic that owns the directory; none if it is unclaimed. The error is `InvalidData` if the file is damaged.
pub(crate) fn owner<D: Disk>(disk: &D, directory: &str) -> io::Result<Option<TopicId>> {
    Ok(read_claim(disk, directory, Planted::NONE)?.map(|claim| claim.topic))
}

/// The partition whose log a directory had before it was renamed.
pub(crate) fn claimed_partition<D: Disk>(disk: &D, directory: &str) -> Option<PartitionId> {
    let Claim { topic, name, .. } = read_claim(disk, directory, Planted::NONE).ok()??;
    Some(PartitionId { topic, index: index_of(&name?)? })
}

pub(crate) fn is_claim_damaged<D: Disk>(disk: &D, directory: &str) -> bool {
    owner(disk, directory).is_err_and(|error| error.kind() == io::ErrorKind::InvalidData)
}

/// True if the topic id has no checksum, and so may be wrong.
pub(crate) fn is_claim_unverified<D: Disk>(disk: &D, directory: &str) -> bool {
    matches!(read_claim(disk, directory, Planted::NONE), Ok(Some(Claim { has_valid_checksum: None, .. })))
}

fn read_claim<D: Disk>(disk: &D, directory: &str, planted: Planted) -> io::Result<Option<Claim>> {
    let path = format!("{directory}/{METADATA_FILE}");
    let Some(bytes) = read_file(disk, &path)? else { return Ok(None) };
    let text = String::from_utf8_lossy(&bytes);
    let field = |key| text.lines().find_map(|line| line.strip_prefix(key));
    let id = field("topic_id: ").filter(|id| id.len() == 32).and_then(|id| u128::from_str_radix(id, 16).ok());
    // Either sign is enough, so that one flipped bit cannot make the file look like an older format.
    let has_checksum = text.contains("checksum: ") || text.lines().count() > 3;
    let claim = id.map(TopicId).map(|topic| Claim {
        topic,
        name: field("directory: ").map(str::to_owned),
        has_valid_checksum: has_checksum
            .then(|| field("directory: ").is_some_and(|name| text == claim_text(topic, name))),
    });
    let is_valid = |claim: &Claim| {
        claim.has_valid_checksum != Some(false)
            || model::planted!(planted, "topic-id-unchecked",
                missing: "A start believes the topic id in `partition.metadata` without a checksum.",
                had: "Trial's broker",
                breaks: "one flipped bit deletes the partition, as if its topic had been deleted")
    };
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, format!("{path} has no valid topic id"));
    claim.filter(is_valid).map(Some).ok_or_else(invalid)
}

/// The file's content. The CRC-32C covers the name too: with a wrong name, the directory would pass for a copy.
fn claim_text(topic: TopicId, name: &str) -> String {
    let lines = format!("version: 0\ntopic_id: {:032x}\ndirectory: {name}\n", topic.0);
    let checksum: String = seal(lines.as_bytes())[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{lines}checksum: {checksum}\n")
}

/// True if the directory exists and belongs to this topic or to none.
pub(crate) fn is_owned_or_unclaimed<D: Disk>(disk: &D, directory: &str, topic: TopicId) -> io::Result<bool> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
        Ok(_) => Ok(owner(disk, directory)?.is_none_or(|owner| owner == topic)),
    }
}

/// Makes the directory this topic's, for good.
pub(crate) async fn claim<D: Disk>(disk: &D, directory: &str, topic: TopicId) -> io::Result<()> {
    claim_as(disk, directory, directory.rsplit('/').next().unwrap_or(directory), topic).await
}

/// Claims a directory that will be renamed to `name`.
pub(crate) async fn claim_as<D: Disk>(disk: &D, directory: &str, name: &str, topic: TopicId) -> io::Result<()> {
    create_directory(disk, directory).await?;
    replace_file(disk, &format!("{directory}/{METADATA_FILE}"), claim_text(topic, name).as_bytes()).await
}

/// Replaces a claim that is damaged or unreadable. A valid one of another topic stays.
pub(crate) async fn renew_claim<D: Disk>(disk: &D, directory: &str, topic: TopicId) -> io::Result<()> {
    if owner(disk, directory).is_err() { claim(disk, directory, topic).await } else { Ok(()) }
}

pub(crate) fn path_for_deletion(log_directory: &str, name: &str, topic: TopicId) -> String {
    let short = name.get(..NAME_LENGTH_MAX).unwrap_or(name);
    format!("{log_directory}/{short}.{:032x}{DELETE_SUFFIX}", topic.0)
}

/// Durably renames a directory for deletion, and returns its new path.
pub(crate) async fn rename_for_deletion<D: Disk>(
    disk: &D,
    log_directory: &str,
    name: &str,
    topic: TopicId,
) -> io::Result<String> {
    let renamed = path_for_deletion(log_directory, name, topic);
    // An earlier replica of the same partition may have left a directory of that name.
    match disk.remove_directory(&renamed) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => disk.rename(&format!("{log_directory}/{name}"), &renamed)?,
    }
    disk.sync_directory(log_directory).await?;
    Ok(renamed)
}

/// Files that are removed at once. Each is a change of the file system that everybody's syncs wait for.
const REMOVED_AT_ONCE: usize = 8;
/// The shortest pause between two steps. It lasts at least as long as the step did, so that other I/O gets its turn.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// Removes files as `step` does, which says whether any are left: there may be thousands, and large ones.
pub(crate) async fn remove_in_steps<H: Host, E>(host: &H, mut step: impl FnMut() -> Result<bool, E>) -> Result<(), E> {
    loop {
        let began = host.now();
        for _ in 0..REMOVED_AT_ONCE {
            if !step()? {
                return Ok(());
            }
        }
        host.sleep(host.now().since(began).max(PAUSE_MIN)).await;
    }
}

/// Deletes a directory that was renamed for deletion, a few files at a time. If it has files that no broker created,
/// they stay, and it is renamed to `…-kept`.
pub(crate) async fn remove<H: Host>(host: &H, renamed: &str) -> io::Result<()> {
    let disk = host.disk();
    let is_own = |name: &String| {
        storage::is_log_file(name)
            || [METADATA_FILE, incomplete::FILE, moved_logs::MARKER].contains(&name.trim_end_matches(".tmp"))
    };
    let (own, foreign): (Vec<_>, Vec<_>) = disk.list(renamed)?.into_iter().partition(is_own);
    let mut names = own.into_iter();
    let step = || {
        let Some(name) = names.next() else { return Ok(false) };
        match disk.remove(&format!("{renamed}/{name}")) {
            // The partition was created and deleted again meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            // It may be a directory, which goes with the rest.
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => Ok(true),
            removed => removed.map(|()| true),
        }
    };
    remove_in_steps(host, step).await?;
    if foreign.is_empty() {
        return disk.remove_directory(renamed);
    }
    let kept = format!("{}.{}-kept", renamed.trim_end_matches(DELETE_SUFFIX), host.wall_clock().0);
    tracing::warn!(directory = kept, "a deleted partition had files that the broker did not create; they were kept");
    disk.rename(renamed, &kept)
}

/// The directories that an earlier process renamed for deletion and did not finish deleting.
pub(crate) fn pending_deletions<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<String>> {
    let names = disk.list(log_directory)?.into_iter().filter(|name| is_pending_deletion(name));
    Ok(names.map(|name| format!("{log_directory}/{name}")).collect())
}

/// True if the log in `directory` has at most its claim and an empty first segment, so it never had a record.
pub(crate) fn is_unused<D: Disk>(disk: &D, directory: &str) -> bool {
    let is_empty_first = |name: &str| {
        name == "00000000000000000000.log"
            && disk
                .open(&format!("{directory}/{name}"))
                .and_then(|file| host::File::length(&file))
                .is_ok_and(|bytes| bytes == 0)
    };
    disk.list(directory)
        .is_ok_and(|names| names.iter().all(|name| name.starts_with(METADATA_FILE) || is_empty_first(name)))
}

/// True for a name that [`rename_for_deletion`] gives, and not for an operator's `to-delete`.
pub(crate) fn is_pending_deletion(name: &str) -> bool {
    let id = name.strip_suffix(DELETE_SUFFIX).and_then(|name| name.rsplit_once('.')).map(|(_, id)| id);
    id.is_some_and(|id| id.len() == 32 && id.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

/// The names of directories that look like those of partitions.
pub(crate) fn partitions<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<String>> {
    Ok(disk.list(log_directory)?.into_iter().filter(|name| index_of(name).is_some()).collect())
}

/// Every directory that a broker made for a partition, with its topic. Copies under other names are left out.
pub(crate) fn owned<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<(String, TopicId)>> {
    owned_with(disk, log_directory, Planted::NONE)
}

pub(crate) fn owned_with<D: Disk>(
    disk: &D,
    log_directory: &str,
    planted: Planted,
) -> io::Result<Vec<(String, TopicId)>> {
    let mut owned = Vec::new();
    for name in partitions(disk, log_directory)? {
        if let Ok(Some(Claim { topic, name: original, .. })) =
            read_claim(disk, &format!("{log_directory}/{name}"), planted)
            && original.is_none_or(|original| original.eq_ignore_ascii_case(&name))
        {
            owned.push((name, topic));
        }
    }
    Ok(owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_a_broker_creates_are_recognized() {
        assert_eq!((index_of("orders-0"), index_of("a-b-12")), (Some(0), Some(12)));
        for other in ["orders-0.bak", "orders-00", "orders-+1", "orders", "-0", "orders-0 (copy)-1", "set-aside"] {
            assert_eq!(index_of(other), None, "{other}");
        }
        assert!(is_pending_deletion(&format!("orders-0.{:032x}-delete", 7)));
        assert!(!is_pending_deletion("to-delete") && !is_pending_deletion("orders-0.old-delete"));
    }
}
