//! A disk outside its world: an image to start from, and the changes that keep an image up to date.
//!
//! An image has what a process would read, synced or not, as after a process crash. Injected faults are not part of it:
//! damaged sectors are exported as they should be.

use std::sync::Arc;

use model::sorted::SortedMap;

use super::{DiskState, Inode};

/// Bytes in one [`DiskChange::Write`], so that a large file is not copied whole.
const WRITE_BYTES_MAX: usize = 1 << 20;

/// One step from an image to a later one. Files have numbers, so a rename copies no bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskChange<'a> {
    /// `path` is now the name of this file, or a directory if there is none.
    Name { path: &'a str, file: Option<u64> },
    /// `path` no longer exists.
    Remove { path: &'a str },
    /// `position` is at most the length of the file.
    Write { file: u64, position: u64, bytes: &'a [u8] },
    /// `length` is at most the length of the file.
    Truncate { file: u64, length: u64 },
}

/// The directories and files of one disk.
#[derive(Clone, Debug, Default)]
pub struct DiskImage {
    names: SortedMap<String, Option<u64>>,
    files: SortedMap<u64, Vec<u8>>,
}

/// Tracks a disk, and reports how it differs from an image.
pub struct DiskExport {
    disk: DiskState,
    /// The names as the disk listed them last time. Comparing these is cheaper than comparing paths.
    listed: Vec<(Box<str>, Box<str>, Option<Inode>)>,
    names: SortedMap<String, Option<u64>>,
    /// Each file by its number, with its length in the image.
    files: SortedMap<u64, (Inode, usize)>,
    next_file: u64,
}

impl DiskImage {
    /// False if the change does not fit this image.
    #[must_use]
    pub fn apply(&mut self, change: DiskChange<'_>) -> bool {
        match change {
            DiskChange::Name { path, file } => {
                if let Some(file) = file {
                    self.files.entry(file).or_default();
                }
                self.names.insert(path.to_owned(), file);
                true
            }
            DiskChange::Remove { path } => self.names.remove(path).is_some(),
            DiskChange::Write { file, position, bytes } => {
                let content = self.files.get_mut(&file).filter(|content| position <= content.len() as u64);
                let Some(content) = content else { return false };
                let old = &mut content[position as usize..];
                let (over, beyond) = bytes.split_at(bytes.len().min(old.len()));
                old[..over.len()].copy_from_slice(over);
                content.extend_from_slice(beyond);
                true
            }
            DiskChange::Truncate { file, length } => {
                let content = self.files.get_mut(&file).filter(|content| length <= content.len() as u64);
                content.map(|content| content.truncate(length as usize)).is_some()
            }
        }
    }
}

impl DiskState {
    /// Fills an empty disk with `image`, all of it synced, and follows it from there. No process may run.
    pub fn restore(&self, mut image: DiskImage) -> DiskExport {
        let state = &mut *self.0.state.lock();
        let next_file = image.files.last_key_value().map_or(0, |(file, _)| file.wrapping_add(1));
        let mut files = SortedMap::new();
        // Directories sort before their contents. A name that cannot be created is removed by the first export.
        for (path, file) in &image.names {
            let Some(file) = file else {
                let _impossible = state.names.create_directory(path);
                continue;
            };
            let Ok(inode) = state.names.create(path) else { continue };
            // A power loss during a rename can leave a file with two names. The second becomes a copy.
            let bytes = match files.get(file) {
                Some((first, length)) => Inode::clone(first).lock().undamaged(0, *length),
                None => image.files.remove(file).unwrap_or_default(),
            };
            let mut content = inode.lock();
            state.used += content.write(0, &bytes);
            let (sync, _) = content.begin_sync();
            content.finish_sync(sync);
            content.take_changed();
            files.entry(*file).or_insert_with(|| (Arc::clone(&inode), bytes.len()));
        }
        state.names.finish_sync_below("", u64::MAX);
        DiskExport { disk: self.clone(), listed: Vec::new(), names: image.names, files, next_file }
    }
}

impl DiskExport {
    /// The changes since the last call, or since the restored image.
    pub fn changes(&mut self, out: &mut impl FnMut(DiskChange<'_>)) {
        let known = self.next_file;
        self.follow_names(out);
        for (&file, (inode, length)) in &mut self.files {
            let (changed, now) = {
                let mut content = inode.lock();
                (content.take_changed(), content.length() as usize)
            };
            if now < std::mem::replace(length, now) {
                out(DiskChange::Truncate { file, length: now as u64 });
            }
            write(file, inode, if file < known { changed } else { 0..now }, out);
        }
    }

    /// The changes that lead from an empty image to the present one. Call it right after [`DiskExport::changes`].
    pub fn everything(&self, out: &mut impl FnMut(DiskChange<'_>)) {
        self.names.iter().for_each(|(path, file)| out(DiskChange::Name { path, file: *file }));
        self.files.iter().for_each(|(file, (inode, length))| write(*file, inode, 0..*length, out));
    }

    /// The number of names in the image, and the bytes of its paths and files.
    pub fn size(&self) -> (u64, u64) {
        let bytes = self.names.keys().map(String::len).chain(self.files.values().map(|(_, length)| *length));
        (self.names.len() as u64, bytes.sum::<usize>() as u64)
    }

    fn follow_names(&mut self, out: &mut impl FnMut(DiskChange<'_>)) {
        let state = self.disk.0.state.lock();
        let before = self.listed.iter().map(|(path, name, inode)| (&**path, &**name, inode.as_ref().map(Arc::as_ptr)));
        if state.names.entries().map(|(path, name, inode)| (path, name, inode.map(Arc::as_ptr))).eq(before) {
            return;
        }
        self.listed =
            state.names.entries().map(|(path, name, inode)| (path.into(), name.into(), inode.cloned())).collect();
        let mut numbers: SortedMap<_, u64> =
            self.files.iter().map(|(file, (inode, _))| (Arc::as_ptr(inode), *file)).collect();
        let (mut names, mut files) = (SortedMap::new(), SortedMap::new());
        for (directory, name, inode) in &self.listed {
            let file = inode.as_ref().map(|inode| {
                let file = *numbers.entry(Arc::as_ptr(inode)).or_insert(self.next_file);
                self.next_file += u64::from(file == self.next_file);
                files.insert(file, (Arc::clone(inode), self.files.get(&file).map_or(0, |(_, length)| *length)));
                file
            });
            let slash = if directory.is_empty() || name.is_empty() { "" } else { "/" };
            names.insert(format!("{directory}{slash}{name}"), file);
        }
        self.names.keys().filter(|path| !names.contains_key(*path)).for_each(|path| out(DiskChange::Remove { path }));
        let changed = names.iter().filter(|(path, file)| self.names.get(*path) != Some(file));
        changed.for_each(|(path, file)| out(DiskChange::Name { path, file: *file }));
        (self.names, self.files) = (names, files);
    }
}

fn write(file: u64, inode: &Inode, range: std::ops::Range<usize>, out: &mut impl FnMut(DiskChange<'_>)) {
    for from in range.clone().step_by(WRITE_BYTES_MAX) {
        let bytes = inode.lock().undamaged(from, range.end.min(from + WRITE_BYTES_MAX));
        out(DiskChange::Write { file, position: from as u64, bytes: &bytes });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use host::{Disk, File};

    use super::*;
    use crate::{Node, Options, Scope, Stream};

    type Files = BTreeMap<String, Option<Vec<u8>>>;

    fn files_of(node: &Node) -> Files {
        let state = node.disk().0.state.lock();
        let entry = |(directory, name, inode): (&str, &str, Option<&Inode>)| {
            let bytes = inode.map(|inode| {
                let content = inode.lock();
                let mut bytes = vec![0; content.length() as usize];
                content.read(0, &mut bytes);
                bytes
            });
            (format!("{directory}/{name}"), bytes)
        };
        state.names.entries().map(entry).collect()
    }

    /// One random operation. Many fail, such as a write to a file that does not exist.
    async fn operate(node: &Node, stream: &mut Stream) -> std::io::Result<()> {
        let disk = node.disk().look();
        let [directory, other] = [(); 2].map(|()| format!("d{}", stream.below(2)));
        let [path, to] = [&directory, &other].map(|directory| format!("{directory}/f{}", stream.below(2)));
        match stream.below(16) {
            0 | 1 => disk.create_directory(&directory).and_then(|()| disk.create(&path)).map(drop),
            2 => disk.rename(&path, &to),
            3 => disk.rename(&directory, &other),
            4 => disk.remove(&path),
            5 if stream.chance(0.2) => disk.remove_directory(&directory),
            6 => disk.open(&path)?.set_length(stream.below(3_000)),
            7 | 8 => disk.open(&path)?.sync().await,
            9 | 10 => disk.sync_names_below("").await,
            11 => {
                node.disk().power_loss(crate::Survivors::Random);
                Ok(())
            }
            _ => disk.open(&path)?.write_at(stream.below(3_000), &vec![stream.below(256) as u8; 700]),
        }
    }

    #[test]
    fn an_image_follows_its_disk_without_the_damage_and_is_restored_as_synced() {
        let outcome = crate::run_strict(Options::new(1), |world| async move {
            let (mut stream, mut image, mut node) = (world.stream("test"), DiskImage::default(), world.node("first"));
            let mut export = node.disk().restore(image.clone());
            let mut rotted = 0;
            for round in 0..500 {
                for _ in 0..stream.below(8) {
                    let _may_fail = operate(&node, &mut stream).await;
                }
                let expected = files_of(&node);
                node.disk().rot(&Scope::Everything, 1, &mut stream);
                rotted += usize::from(files_of(&node) != expected);
                export.changes(&mut |change| assert!(image.apply(change), "{change:?}"));
                node.disk().undo_damage();
                if round % 7 == 0 {
                    image = DiskImage::default();
                    export.everything(&mut |change| assert!(image.apply(change), "{change:?}"));
                }
                let copy = world.node(&format!("copy {round}"));
                let of_copy = copy.disk().restore(image.clone());
                copy.disk().power_loss(crate::Survivors::Random);
                assert!(files_of(&copy) == expected, "round {round}");
                if round % 20 == 0 {
                    (node, export) = (copy, of_copy);
                }
            }
            rotted
        });
        assert!(50 < outcome.unwrap().value);
    }
}
