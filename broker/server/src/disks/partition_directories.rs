//! The directories of partitions: whose each is, and how one goes away.
//!
//! ```text
//!  orders-0/partition.metadata                      names the topic by its id: one of the same name that is made later is another
//!  orders-0.<topic id>-delete/                      is going away, and gone after the next start
//! ```
//! A directory is given its new name, and the name is made safe, before anything in it is removed: whatever a crash leaves of it
//! is never taken for a partition again. Directories with other names, such as an operator's `orders-0.bak`, are never touched.

use std::io;
use std::time::Duration;

use host::{Disk, Host};
use model::TopicId;
use storage::checkpoint::{create_directory, read_file, replace_file};

const METADATA_FILE: &str = "partition.metadata";
const DOOMED: &str = "-delete";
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

/// Whose directory this is; none if it is nobody's yet.
pub(crate) fn owner<D: Disk>(disk: &D, directory: &str) -> io::Result<Option<TopicId>> {
    Ok(read_claim(disk, directory)?.map(|(topic, _)| topic))
}

/// The topic that claimed a directory, and the name that the directory had then. Data formats before 4 do not have the name.
fn read_claim<D: Disk>(disk: &D, directory: &str) -> io::Result<Option<(TopicId, Option<String>)>> {
    let path = format!("{directory}/{METADATA_FILE}");
    let Some(bytes) = read_file(disk, &path)? else { return Ok(None) };
    let text = String::from_utf8_lossy(&bytes);
    let field = |key| text.lines().find_map(|line| line.strip_prefix(key));
    let id = field("topic_id: ").and_then(|id| u128::from_str_radix(id, 16).ok()).ok_or_else(|| {
        let why = format!("{path} has no valid topic id; if the partition has other replicas, remove its directory");
        io::Error::new(io::ErrorKind::InvalidData, why)
    })?;
    Ok(Some((TopicId(id), field("directory: ").map(str::to_owned))))
}

/// Is there a directory that this topic left, or nobody claimed?
pub(crate) fn is_left_of<D: Disk>(disk: &D, directory: &str, topic: TopicId) -> io::Result<bool> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
        Ok(_) => Ok(owner(disk, directory)?.is_none_or(|owner| owner == topic)),
    }
}

/// Makes the directory this topic's, for good.
pub(crate) async fn claim<D: Disk>(disk: &D, directory: &str, topic: TopicId) -> io::Result<()> {
    create_directory(disk, directory).await?;
    let name = directory.rsplit('/').next().unwrap_or(directory);
    let text = format!("version: 0\ntopic_id: {:032x}\ndirectory: {name}\n", topic.0);
    replace_file(disk, &format!("{directory}/{METADATA_FILE}"), text.as_bytes()).await
}

/// Gives a directory a name that nobody looks for, for good. Its new path.
pub(crate) async fn doom<D: Disk>(disk: &D, log_directory: &str, name: &str, topic: TopicId) -> io::Result<String> {
    let short = name.get(..NAME_LENGTH_MAX).unwrap_or(name);
    let doomed = format!("{log_directory}/{short}.{:032x}{DOOMED}", topic.0);
    // One that was given up before and came back may have left it.
    match disk.remove_directory(&doomed) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => disk.rename(&format!("{log_directory}/{name}"), &doomed)?,
    }
    disk.sync_directory(log_directory).await?;
    Ok(doomed)
}

/// Files that are removed at once. Each is a change of the file system that everybody's syncs wait for.
const REMOVED_AT_ONCE: usize = 8;
/// Between them, and as long as removing took: others have their turn.
const REST_MIN: Duration = Duration::from_millis(1);

/// Removes files as `step` does, which says whether any are left: there may be thousands, and large ones.
pub(crate) async fn remove_in_steps<H: Host, E>(host: &H, mut step: impl FnMut() -> Result<bool, E>) -> Result<(), E> {
    loop {
        let began = host.now();
        for _ in 0..REMOVED_AT_ONCE {
            if !step()? {
                return Ok(());
            }
        }
        host.sleep(host.now().since(began).max(REST_MIN)).await;
    }
}

/// Removes what was doomed, a few files at a time.
pub(crate) async fn remove<H: Host>(host: &H, doomed: &str) -> io::Result<()> {
    let disk = host.disk();
    let mut names = disk.list(doomed)?.into_iter();
    let step = || {
        let Some(name) = names.next() else { return Ok(false) };
        match disk.remove(&format!("{doomed}/{name}")) {
            // Its partition came back, and was given up once more.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            // It may be a directory, which goes with the rest.
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => Ok(true),
            removed => removed.map(|()| true),
        }
    };
    remove_in_steps(host, step).await?;
    disk.remove_directory(doomed)
}

/// The directories that an earlier life doomed and did not live to remove.
pub(crate) fn doomed<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<String>> {
    let names = disk.list(log_directory)?.into_iter().filter(|name| is_doomed(name));
    Ok(names.map(|name| format!("{log_directory}/{name}")).collect())
}

/// Is this a name that [`doom`] gives? An operator's `to-delete` is not.
pub(crate) fn is_doomed(name: &str) -> bool {
    let id = name.strip_suffix(DOOMED).and_then(|name| name.rsplit_once('.')).map(|(_, id)| id);
    id.is_some_and(|id| id.len() == 32 && id.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

/// The names of directories that look like those of partitions.
pub(crate) fn partitions<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<String>> {
    Ok(disk.list(log_directory)?.into_iter().filter(|name| index_of(name).is_some()).collect())
}

/// Every directory that a broker made for a partition, with its topic. Copies under other names are left out.
pub(crate) fn owned<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<(String, TopicId)>> {
    let mut owned = Vec::new();
    for name in partitions(disk, log_directory)? {
        if let Ok(Some((topic, original))) = read_claim(disk, &format!("{log_directory}/{name}"))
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
    fn only_names_that_a_broker_gives_are_recognized() {
        assert_eq!((index_of("orders-0"), index_of("a-b-12")), (Some(0), Some(12)));
        for other in ["orders-0.bak", "orders-00", "orders-+1", "orders", "-0", "orders-0 (copy)-1", "set-aside"] {
            assert_eq!(index_of(other), None, "{other}");
        }
        assert!(is_doomed(&format!("orders-0.{:032x}-delete", 7)));
        assert!(!is_doomed("to-delete") && !is_doomed("orders-0.old-delete"));
    }
}
