//! A schema with everything that it imports, and how it is loaded from files.

use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX, SCHEMA_DEPTH_MAX};
use crate::{Codec, formats};

/// The language of a schema. It is serialized as the registry's `schemaType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[non_exhaustive]
pub enum Format {
    /// `.avsc`
    #[default]
    Avro,
    /// `.proto`
    Protobuf,
    /// JSON Schema, `.json`
    Json,
}

/// A schema that needs no other file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schema {
    pub(crate) format: Format,
    /// Each comes after those that it imports.
    pub(crate) imported: Vec<File>,
    pub(crate) root: File,
    /// The Protobuf message. None: the first of the file.
    pub(crate) message: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct File {
    /// What other files import it by: a path, or the full name of an Avro type.
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) imports: Vec<String>,
}

impl Schema {
    /// A schema that imports nothing, except Protobuf's well-known types.
    pub fn new(format: Format, text: &str) -> Schema {
        let root = File { name: "schema".into(), text: text.into(), imports: Vec::new() };
        Schema { format, imported: Vec::new(), root, message: None }
    }

    /// Reads an `.avsc`, `.proto` or `.json` file and those that it imports. `message` selects a Protobuf message.
    ///
    /// # Errors
    /// The file that cannot be read or is no valid schema, and the cause.
    pub fn load(path: &Path, message: Option<&str>) -> Result<Schema, String> {
        let placed = |cause: String| format!("{}: {cause}", path.display());
        let format = match path.extension().and_then(|extension| extension.to_str()) {
            Some("avsc") => Format::Avro,
            Some("proto") => Format::Protobuf,
            Some("json") => Format::Json,
            _ => return Err(placed("the name of a schema file ends with .avsc, .proto or .json".into())),
        };
        let folder = std::path::absolute(path).map_err(|error| placed(error.to_string()))?.with_file_name("");
        let mut loader = Loader { format, folder, loaded: Vec::new(), loading: Vec::new() };
        let root = loader.load(&path.file_name().unwrap_or_default().to_string_lossy(), path)?;
        let schema = Schema { format, imported: loader.loaded, root, message: message.map(Into::into) };
        Codec::new(&schema).map_err(placed)?;
        Ok(schema)
    }

    pub(crate) fn size(&self) -> usize {
        self.imported.iter().chain([&self.root]).map(|file| file.name.len() + file.text.len()).sum()
    }

    pub(crate) fn check_size(&self) -> Result<(), String> {
        if self.imported.len() > REFERENCES_MAX {
            return Err(too_many_imports());
        }
        if self.size() > SCHEMA_BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }
}

pub(crate) fn depth(json: &Value) -> usize {
    match json {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

fn too_large() -> String {
    format!("a schema with its imports may have at most {SCHEMA_BYTES_MAX} bytes")
}

pub(crate) fn too_many_imports() -> String {
    format!("a schema may import at most {REFERENCES_MAX} others, at most {SCHEMA_DEPTH_MAX} levels deep")
}

struct Loader {
    format: Format,
    /// That of the root file.
    folder: PathBuf,
    loaded: Vec<File>,
    /// The chain of imports that leads to the current file.
    loading: Vec<String>,
}

impl Loader {
    fn load(&mut self, name: &str, path: &Path) -> Result<File, String> {
        let placed = |cause: String| format!("{}: {cause}", path.display());
        let text = read(path).map_err(placed)?;
        let imports = formats::imports(self.format, &text).map_err(placed)?;
        self.loading.push(name.into());
        for import in &imports {
            if self.loaded.iter().any(|file| file.name == *import) {
                continue;
            }
            if self.loading.contains(import) {
                return Err(placed(format!("it and {import} import each other; define both in one file")));
            }
            if self.loading.len() > SCHEMA_DEPTH_MAX || self.loaded.len() >= REFERENCES_MAX {
                return Err(placed(too_many_imports()));
            }
            let file = self.load(import, &self.find(import, path).map_err(placed)?)?;
            self.loaded.push(file);
        }
        self.loading.pop();
        Ok(File { name: name.into(), text, imports })
    }

    fn find(&self, import: &str, importer: &Path) -> Result<PathBuf, String> {
        match self.format {
            Format::Avro => {
                let files = std::fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|entry| entry.path());
                let schemas = files.filter(|path| path.extension().is_some_and(|extension| extension == "avsc"));
                let found = schemas.filter(|path| avro_name(path).is_some_and(|name| name == import)).min();
                found.ok_or(format!("the type {import} is defined neither here nor by an .avsc file of this folder"))
            }
            // Imports start at the root of a tree of packages.
            Format::Protobuf => (self.folder.ancestors().map(|folder| folder.join(import)).find(|path| path.is_file()))
                .ok_or(format!("the import {import} is neither in this folder nor in one above it")),
            Format::Json if import.contains(':') => {
                Err(format!("{import} is not downloaded; save it as a file, and refer to it by a relative path"))
            }
            Format::Json => Ok(importer.with_file_name(import)),
        }
    }
}

/// The full name of the type that a file defines.
fn avro_name(path: &Path) -> Option<String> {
    let json: Value = serde_json::from_str(&read(path).ok()?).ok()?;
    Some(full_name(json["name"].as_str()?, json["namespace"].as_str().unwrap_or_default()))
}

pub(crate) fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.into() } else { format!("{namespace}.{name}") }
}

#[allow(clippy::disallowed_methods, reason = "the user's files are read before the simulation starts")]
fn read(path: &Path) -> Result<String, String> {
    // Opening a pipe would wait for its writer.
    if !std::fs::metadata(path).map_err(|error| error.to_string())?.is_file() {
        return Err("this is not a file".into());
    }
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
    file.take(SCHEMA_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() > SCHEMA_BYTES_MAX {
        return Err(too_large());
    }
    Ok(str::from_utf8(&bytes).map_err(|_| "the file is not UTF-8 text")?.trim_start_matches('\u{feff}').into())
}
