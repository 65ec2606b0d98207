//! The files of a simulated data directory, and the damage that is done to them.

use std::collections::BTreeMap;

use host::{Disk, File};
use sim::SimDisk;
use storage::checkpoint::read_file;

pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// Names close to the broker's own.
const FOREIGN: [&str; 10] = [
    "notes.tmp",
    "notes.cleaned",
    "notes.journal.tmp",
    "7.index",
    "7.snapshot",
    "7.log",
    "notes-0",
    "backup-1/notes",
    "folder.tmp/notes",
    "to-delete/notes",
];
pub(super) const FOREIGN_CONTENT: &[u8] = b"an operator's file";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    Flip(usize),
    /// Of a segment whose log also loses what says how far it was synced.
    FlipUnmarked(usize),
    EmptyUnmarked,
    Zero(usize, usize),
    Shorten(usize),
    Remove,
    /// The others are for directories.
    RemoveAll,
    RemoveTemporary,
    AddForeign,
}

impl Damage {
    pub(super) fn of_file(path: &str, bytes: &[u8]) -> Vec<Damage> {
        // A journal ends in zeros.
        let Some(last) = bytes.iter().rposition(|byte| *byte != 0) else { return vec![Damage::Remove] };
        let mut flips = vec![0, last / 2, last - 1];
        let mut all = vec![Damage::Zero(0, bytes.len()), Damage::Shorten(last - 2), Damage::Shorten(0), Damage::Remove];
        if path.ends_with(".log") {
            // The offset, length and leader epoch of a batch have no checksum.
            let second = model::BatchHeader::parse(bytes).map_or(0, |first| first.size);
            flips.extend([7, 10, 14].map(|field| second + field).into_iter().filter(|at| *at < last));
            // No later batch contradicts the epoch of the last one.
            let sizes: Vec<usize> =
                model::batches(bytes).map_while(Result::ok).map(|(header, _)| header.size).collect();
            flips.extend(sizes.split_last().map(|(_, earlier)| earlier.iter().sum::<usize>() + 14));
            all.extend([Damage::Zero(last / 3, last / 2), Damage::Shorten(second.min(last))]);
        } else if path.ends_with(".frames") {
            let middle = last / 2 / 4096 * 4096;
            flips.push(middle + 100);
            all.extend([Damage::Zero(0, 8192), Damage::Shorten(middle)]);
        } else if path.ends_with("partition.metadata") || path.ends_with("meta.properties") {
            flips.extend((0..last).filter(|&at| bytes[at].is_ascii_digit()).step_by(5));
        }
        flips.into_iter().map(Damage::Flip).chain(all).collect()
    }

    pub(super) fn apply(self, disk: &SimDisk, path: &str) {
        let file = || disk.open(path).unwrap();
        match self {
            Damage::Flip(at) => file().write_at(at as u64, &[read_file(disk, path).unwrap().unwrap()[at] ^ 1]),
            Damage::FlipUnmarked(_) | Damage::EmptyUnmarked => {
                let damage = if let Damage::FlipUnmarked(at) = self { Damage::Flip(at) } else { Damage::Shorten(0) };
                damage.apply(disk, path);
                let files = read(disk, path.rsplit_once('/').unwrap().0);
                let is_mark = |path: &&String| path.ends_with("point-checkpoint") || path.ends_with(".synced.tmp");
                files.keys().filter(is_mark).try_for_each(|path| disk.remove(path))
            }
            Damage::Zero(from, to) => file().write_at(from as u64, &vec![0; to - from]),
            Damage::Shorten(length) => file().set_length(length as u64),
            Damage::Remove => disk.remove(path),
            Damage::RemoveAll => disk.remove_directory(path),
            Damage::RemoveTemporary => {
                read(disk, path).keys().filter(|path| path.ends_with(".tmp")).try_for_each(|path| disk.remove(path))
            }
            Damage::AddForeign => FOREIGN.iter().try_for_each(|name| {
                let path = format!("{path}/{name}");
                disk.create_directory(path.rsplit_once('/').unwrap().0)?;
                disk.create(&path)?.write_at(0, FOREIGN_CONTENT)
            }),
        }
        .unwrap();
    }
}

/// All files below `path`.
pub(super) fn read(disk: &SimDisk, path: &str) -> Files {
    match disk.list(path) {
        Ok(names) => names.iter().flat_map(|name| read(disk, &format!("{path}/{name}"))).collect(),
        Err(_) => Files::from([(path.to_owned(), read_file(disk, path).unwrap().unwrap())]),
    }
}
