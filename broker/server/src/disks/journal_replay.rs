//! Applies the journal that a crash left in a log directory, and removes it.

use std::io;

use host::{Disk, File, Host};
use model::BatchHeader;
use model::sorted::SortedMap;
use storage::{StorageError, journal};

use super::{free_space, incomplete, partition_directories, set_aside};

/// Afterwards the directory is as if every log had synced its own files.
pub(crate) async fn run<H: Host>(host: &H, directory: &str) -> io::Result<()> {
    let disk = host.disk();
    let mut replayed = journal::replay_with_orphans(disk, directory, host.planted()).await;
    if matches!(replayed, Err(StorageError::Full { .. })) {
        free_space::release_reserve(disk, directory);
        replayed = journal::replay_with_orphans(disk, directory, host.planted()).await;
    }
    let (journal::Replayed { segments, bytes, damage }, orphans) = replayed.map_err(|error| {
        io::Error::other(format!("cannot replay the journal, which may have acknowledged records: {error}"))
    })?;
    if 0 < segments {
        model::reached!("a start replayed the journal");
        tracing::info!(directory, segments, bytes, "replayed the journal");
    }
    let mut has_last_copies = false;
    for ((segment, _), entries) in orphans {
        if let Err(error) = save_orphans(disk, directory, &segment, entries).await {
            tracing::error!(segment, %error, "cannot set aside the batches that only the journal has");
            has_last_copies = true;
        }
    }
    if let Some((file, position)) = damage
        && !model::planted!(host.planted(), "journal-loss-unnoticed",
            missing: "A start takes a journal that is missing, shortened or zeroed for one that has no more entries.",
            had: "Trial's broker", breaks: "a replica leads without the acknowledged records that only the journal had")
    {
        model::reached!("a start found the journal damaged");
        let names = incomplete::journaled(disk, directory)?;
        tracing::error!(
            file,
            position,
            partitions = names.len(),
            "the journal is damaged, so the logs that used it may lack acknowledged records; check the disk"
        );
        let mark = || names.iter().try_for_each(|name| incomplete::mark(disk, &format!("{directory}/{name}")));
        if mark().is_err() {
            free_space::release_reserve(disk, directory);
            mark()?;
        }
        disk.sync_names_below(directory).await?;
        // One invalid frame may hold intact batches of many logs.
        let reason = "the journal was damaged; its valid frames were applied, and it is kept only for inspection";
        if !has_last_copies
            && disk.list(&format!("{directory}/{}", journal::DIRECTORY)).is_ok()
            && let Err(error) = set_aside::move_in(disk, directory, &[journal::DIRECTORY], reason).await
        {
            tracing::warn!(directory, %error, "cannot set the damaged journal aside; deleting it");
        }
    }
    if has_last_copies {
        free_space::release_reserve(disk, directory);
        let reason = "the journal has batches that could neither be written to their log nor be set aside alone";
        set_aside::move_in(disk, directory, &[journal::DIRECTORY], reason).await.map_err(|error| {
            io::Error::other(format!("cannot set aside the journal, which may have acknowledged records: {error}"))
        })?;
    }
    journal::remove(disk, directory).await.map_err(io::Error::other)
}

/// Sets aside the [`journal::Orphans`] of one segment.
async fn save_orphans<D: Disk>(
    disk: &D,
    directory: &str,
    segment: &str,
    entries: SortedMap<u64, Vec<u8>>,
) -> io::Result<()> {
    let name = segment.split('/').next().unwrap_or_default();
    let Some(topic) = partition_directories::owner(disk, &format!("{directory}/{name}"))? else { return Ok(()) };
    let (mut batches, mut end) = (Vec::new(), 0);
    for (position, bytes) in entries {
        batches.extend(bytes.iter().skip((end.max(position) - position) as usize));
        end = end.max(position + bytes.len() as u64);
    }
    let Ok(first) = BatchHeader::parse(&batches) else { return Ok(()) };
    let cause = if journal::is_used_by(disk, &format!("{directory}/{name}"))? {
        "A bad sector keeps them from being written. They are needed only if no other replica has them"
    } else {
        model::reached!("a start set aside journal entries that had no marker");
        "They may have been acknowledged and are lost if its empty *.journal files were removed, as by a copy without \
         empty files. If the topic was created again or the log was truncated just before the crash, they are outdated"
    };
    let offset = first.base_offset;
    let reason = format!("the journal has batches of {name} from offset {offset} on that its log lacks. {cause}");
    tracing::warn!(directory, "{reason}. Setting them aside: `broker set-aside replay` writes them to a topic");
    let target = set_aside::create(disk, directory, name, topic, &reason).await?;
    let file = disk.create(&format!("{target}/{:020}.log", first.base_offset.0))?;
    file.write_at(0, &batches)?;
    file.sync().await?;
    disk.sync_directory(&target).await
}
