//! The file that stores a kept cluster's Schema Registry. docs/internals/simulation.md has the format.
//!
//! Each change replaces the whole file by a rename, so a kill leaves the old registry or the new one.
#![allow(clippy::disallowed_methods, reason = "a kept cluster lives in real files")]

use std::io::{self, ErrorKind, Write};
use std::path::Path;

use schemas::Registry;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::serve::recording::RecordingError;

const VERSION: u32 = 1;
const FILE: &str = "registry.jsonl";
/// The next [`FILE`], while it is written.
const NEXT_FILE: &str = "registry.jsonl.next";

/// The first line. The second is the registry.
#[derive(Serialize, Deserialize)]
struct Head {
    trial_registry: u32,
    #[serde(default)]
    checksum: String,
}

/// A folder without the file has an empty registry.
pub(super) fn read(folder: &Path) -> Result<Registry, RecordingError> {
    let path = folder.join(FILE);
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Registry::default()),
        result => result.map_err(|error| RecordingError::Disk { path: path.clone(), error })?,
    };
    let damaged = |cause: &str| {
        let remedy = "restore it, or delete it and lose the schemas of the stored records";
        RecordingError::Disk { path: path.clone(), error: io::Error::other(format!("{cause}; {remedy}")) }
    };
    let (head, body) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n').unwrap_or(0));
    let head: Head = serde_json::from_slice(head).map_err(|_| damaged("its first line is damaged"))?;
    if VERSION < head.trial_registry {
        return Err(RecordingError::LaterDisks { path, found: head.trial_registry });
    }
    if head.checksum != checksum(body.trim_ascii()) {
        return Err(damaged("the file is damaged: its checksum does not match"));
    }
    serde_json::from_slice(body).map_err(|error| damaged(&format!("the registry is invalid: {error}")))
}

pub(super) fn write(folder: &Path, registry: &Registry) -> Result<(), RecordingError> {
    let replace = || {
        let body = serde_json::to_string(registry)?;
        let head = serde_json::to_string(&Head { trial_registry: VERSION, checksum: checksum(body.as_bytes()) })?;
        let mut file = std::fs::File::create(folder.join(NEXT_FILE))?;
        file.write_all(format!("{head}\n{body}\n").as_bytes())?;
        file.sync_all()?;
        std::fs::rename(folder.join(NEXT_FILE), folder.join(FILE))?;
        // Otherwise a power loss could keep a record and lose its schema.
        std::fs::File::open(folder)?.sync_all()
    };
    replace().map_err(|error| RecordingError::Disk { path: folder.join(FILE), error })
}

fn checksum(bytes: &[u8]) -> String {
    format!("{:016x}", xxh3_64(bytes))
}
