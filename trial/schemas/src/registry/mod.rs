//! A Schema Registry without I/O: its contents, and how schemas are added and found.
//!
//! It is written from the source and the behaviour of client libraries.

mod compatibility;
mod request;
mod routes;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[cfg(feature = "formats")]
pub(crate) use request::percent_decoded;
pub use routes::{CONTENT_TYPE, Response};

use crate::codec::{Codec, Decoded};
use crate::formats::Parsed;
use crate::framing::{self, SchemaId};
use crate::limits::{REFERENCES_MAX, REGISTRY_BYTES_MAX, SCHEMA_DEPTH_MAX, SUBJECT_BYTES_MAX, VERSIONS_MAX};
use crate::schema::{File, Format, Schema, too_many_imports};
use compatibility::Level;

/// A Schema Registry. Its serialized form has all of its contents.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "Contents", into = "Contents")]
pub struct Registry {
    contents: Contents,
    /// One for each of `contents.schemas`.
    compiled: Vec<Compiled>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contents {
    /// The id of each is its index plus one. None is ever removed, so that every written value can be decoded.
    schemas: Vec<Definition>,
    /// In the order of their registration.
    versions: Vec<Version>,
    compatibility: Level,
    subject_compatibility: BTreeMap<String, Level>,
}

/// A schema as a client sends it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Definition {
    format: Format,
    text: String,
    references: Vec<Reference>,
    /// Null if there is none.
    metadata: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: u32,
    id: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Version {
    subject: String,
    version: u32,
    id: u32,
    is_deleted: bool,
}

#[derive(Clone)]
struct Compiled {
    parsed: Arc<Parsed>,
    /// A hash of the schema and its references, whatever its spelling.
    identity: u128,
    /// The same with its metadata, and with the subjects and versions of its references.
    guid: u128,
    size: usize,
}

impl Compiled {
    /// A message starts with a byte from 8, which would mean four or more indexes.
    fn lacks_indexes(&self, mut bytes: &[u8]) -> bool {
        bytes.first().is_none_or(|first| 8 <= *first)
            && !framing::read_indexes(&mut bytes).is_some_and(|indexes| self.parsed.has_message(&indexes))
    }
}

/// An error response.
struct Refusal {
    /// Starts with the HTTP status.
    code: u32,
    message: String,
}

impl Refusal {
    fn new(code: u32, message: impl Into<String>) -> Refusal {
        Refusal { code, message: message.into() }
    }

    fn invalid_schema(cause: String) -> Refusal {
        Refusal::new(42201, cause)
    }

    fn unsupported(what: &str) -> Refusal {
        Refusal::new(422, format!("Trial's Schema Registry does not support {what}"))
    }
}

impl Registry {
    /// Whether it has no schema and no configuration.
    pub fn is_empty(&self) -> bool {
        self.contents == Contents::default()
    }

    /// Whether a schema is registered under this subject.
    pub fn has_subject(&self, subject: &str) -> bool {
        self.versions(subject).next().is_some()
    }

    /// Registers a schema, and each file that it imports under its own name. Returns the id.
    ///
    /// # Errors
    /// If a schema is invalid or incompatible, or the registry is full.
    pub fn register(&mut self, subject: &str, schema: &Schema) -> Result<u32, String> {
        let mut registered: Vec<Reference> = Vec::new();
        let mut register = |subject: &str, file: &File| {
            let references = registered.iter().filter(|one| file.imports.contains(&one.name)).cloned().collect();
            let definition =
                Definition { format: schema.format, text: file.text.clone(), references, metadata: Value::Null };
            let Version { subject, version, id, .. } = self.add(subject, definition).map_err(|one| one.message)?;
            registered.push(Reference { name: file.name.clone(), subject, version, id });
            Ok::<u32, String>(id)
        };
        schema.imported.iter().try_for_each(|file| register(&file.name, file).map(drop))?;
        register(subject, &schema.root)
    }

    /// Decodes a key or a value in the registry's framing. `header` is the record header that may name its schema.
    ///
    /// # Errors
    /// If it is not framed, its schema is unknown, or it does not fit that schema.
    pub fn decode(&self, bytes: &[u8], header: Option<&[u8]>) -> Result<Decoded, String> {
        let (id, mut rest) = framing::read_id(header.unwrap_or(bytes)).ok_or(match header {
            Some(_) => "its header has no schema id",
            None => "it does not start with the registry's magic byte and a schema id",
        })?;
        let id = match id {
            SchemaId::Id(id) => id,
            SchemaId::Guid(guid) => self
                .id_of(guid)
                .ok_or_else(|| format!("the registry has no schema with the GUID {}", framing::guid_text(guid)))?,
        };
        let (definition, compiled) = self.schema(id).map_err(|refusal| refusal.message)?;
        let indexes = match definition.format {
            Format::Protobuf if compiled.lacks_indexes(rest) => vec![0],
            Format::Protobuf => framing::read_indexes(&mut rest).ok_or("its message indexes are damaged")?,
            Format::Avro | Format::Json => Vec::new(),
        };
        let payload = if header.is_some() { bytes } else { rest };
        // The serializers write Avro's `bytes` without their length.
        if definition.format == Format::Avro && compiled.parsed.identity() == r#""bytes""# {
            return Ok(Decoded { text: BASE64_STANDARD.encode(payload), type_name: String::new() });
        }
        Decoded::new(&compiled.parsed, &indexes, payload).map_err(|cause| format!("with schema {id}, {cause}"))
    }

    /// Whether this is Protobuf in the registry's framing, but without message indexes, as only KafkaJS writes it.
    pub fn lacks_indexes(&self, bytes: &[u8]) -> bool {
        let Some((SchemaId::Id(id), rest)) = framing::read_id(bytes) else { return false };
        self.schema(id).is_ok_and(|(one, compiled)| one.format == Format::Protobuf && compiled.lacks_indexes(rest))
    }

    /// Returns the subject's version of this schema, which is new unless the subject has it already.
    fn add(&mut self, subject: &str, definition: Definition) -> Result<Version, Refusal> {
        check_subject(subject)?;
        let compiled = self.compile(&definition).map_err(Refusal::invalid_schema)?;
        if let Some(version) = self.versions(subject).rfind(|one| self.is_same(one.id, &definition, &compiled)) {
            return Ok(version.clone());
        }
        if let Some(obstacle) = self.obstacle(subject, &compiled, self.versions(subject).collect())? {
            return Err(Refusal::new(409, obstacle));
        }
        let size = self.compiled.iter().chain([&compiled]).map(|one| one.size).sum::<usize>();
        if self.contents.versions.len().max(self.compiled.len()) >= VERSIONS_MAX || size > REGISTRY_BYTES_MAX {
            let megabytes = REGISTRY_BYTES_MAX >> 20;
            return Err(Refusal::unsupported(&format!("more than {VERSIONS_MAX} versions or {megabytes} MiB")));
        }
        let id = self.id_of(compiled.guid).unwrap_or_else(|| {
            self.contents.schemas.push(definition);
            self.compiled.push(compiled);
            self.compiled.len() as u32
        });
        let last = self.contents.versions.iter().rfind(|one| one.subject == subject).map_or(0, |one| one.version);
        let version = Version { subject: subject.into(), version: last.saturating_add(1), id, is_deleted: false };
        self.contents.versions.push(version.clone());
        Ok(version)
    }

    /// A serializer sends no metadata, and must find a schema that was registered with some.
    fn is_same(&self, id: u32, definition: &Definition, compiled: &Compiled) -> bool {
        self.schema(id).is_ok_and(|(Definition { references, .. }, known)| {
            let is_inlined =
                || definition.references.is_empty() && !references.is_empty() && compiled.parsed.inlines(&known.parsed);
            known.guid == compiled.guid
                || definition.metadata.is_null() && (known.identity == compiled.identity || is_inlined())
        })
    }

    fn compile(&self, definition: &Definition) -> Result<Compiled, String> {
        let mut schema = Schema::new(definition.format, &definition.text);
        self.import(&definition.references, &mut schema, 0)?;
        let parsed = Codec::parse(&schema)?;
        let hash = |json: Value| xxhash_rust::xxh3::xxh3_128(json.to_string().as_bytes());
        let mut references: Vec<_> = definition.references.iter().map(|one| (&one.name, one.id)).collect();
        references.sort();
        let identity = hash(json!([definition.format, parsed.identity(), references]));
        let places: BTreeMap<_, _> =
            definition.references.iter().map(|one| (&one.name, (&one.subject, one.version))).collect();
        let guid = hash(json!([identity.to_string(), definition.metadata, places]));
        Ok(Compiled { parsed, identity, guid, size: schema.size() + json!(definition.metadata).to_string().len() })
    }

    fn import(&self, references: &[Reference], schema: &mut Schema, depth: usize) -> Result<(), String> {
        for Reference { name, id, .. } in references {
            if schema.imported.iter().any(|file| file.name == *name) {
                continue;
            }
            if depth >= SCHEMA_DEPTH_MAX || references.len() > REFERENCES_MAX {
                return Err(too_many_imports());
            }
            let (definition, _) = self.schema(*id).map_err(|refusal| refusal.message)?;
            if definition.format != schema.format {
                return Err(format!("the reference {name} has another format"));
            }
            self.import(&definition.references, schema, depth + 1)?;
            schema.imported.push(File { name: name.clone(), text: definition.text.clone(), imports: Vec::new() });
            schema.check_size()?;
        }
        Ok(())
    }

    fn schema(&self, id: u32) -> Result<(&Definition, &Compiled), Refusal> {
        let index = (id as usize).wrapping_sub(1);
        let found = self.contents.schemas.get(index).zip(self.compiled.get(index));
        found.ok_or_else(|| Refusal::new(40403, format!("the registry has no schema with the id {id}")))
    }

    fn id_of(&self, guid: u128) -> Option<u32> {
        (1..).zip(&self.compiled).find(|(_, compiled)| compiled.guid == guid).map(|(id, _)| id)
    }

    /// Those that are not deleted, oldest first.
    fn versions<'a>(&'a self, subject: &str) -> impl DoubleEndedIterator<Item = &'a Version> {
        self.contents.versions.iter().filter(move |one| one.subject == subject && !one.is_deleted)
    }
}

fn check_subject(subject: &str) -> Result<(), Refusal> {
    if subject.starts_with(":.") {
        return Err(Refusal::unsupported("contexts"));
    }
    match (1..=SUBJECT_BYTES_MAX).contains(&subject.len()) && !subject.contains(char::is_control) {
        true => Ok(()),
        false => Err(Refusal::new(42208, format!("a subject has 1 to {SUBJECT_BYTES_MAX} bytes of printable text"))),
    }
}

impl TryFrom<Contents> for Registry {
    type Error = String;

    fn try_from(contents: Contents) -> Result<Registry, String> {
        let mut registry = Registry { contents, compiled: Vec::new() };
        let mut size = 0;
        for (id, definition) in (1..).zip(&registry.contents.schemas) {
            let compiled = registry.compile(definition).map_err(|cause| format!("schema {id}: {cause}"))?;
            size += compiled.size;
            if id > VERSIONS_MAX || size > REGISTRY_BYTES_MAX {
                return Err("the registry has too many schemas".into());
            }
            registry.compiled.push(compiled);
        }
        for version in &registry.contents.versions {
            registry.schema(version.id).map_err(|refusal| refusal.message)?;
        }
        Ok(registry)
    }
}

impl From<Registry> for Contents {
    fn from(registry: Registry) -> Contents {
        registry.contents
    }
}

impl PartialEq for Registry {
    fn eq(&self, other: &Registry) -> bool {
        self.contents == other.contents
    }
}

impl Eq for Registry {}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.contents.fmt(f)
    }
}
