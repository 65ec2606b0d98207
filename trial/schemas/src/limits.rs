//! The limits on schemas and values. `docs/schemas.md` states them.

/// The text of a schema with all that it imports. It must fit in a recording's header.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// The nesting of brackets in a schema's text, and of imports. The parsers recurse.
pub const SCHEMA_DEPTH_MAX: usize = 64;
/// The stack that the deepest schema or value takes without optimization. Main threads and sessions have 8 MiB.
pub const STACK_BYTES_MAX: usize = 6 << 20;
/// The files that one schema imports, directly or not.
pub const REFERENCES_MAX: usize = 100;
/// The nesting of a value. The codecs recurse, and `serde_json` reads no more than 128 levels.
pub const VALUE_DEPTH_MAX: usize = 100;
/// The memory for one value as JSON. A few bytes of Avro can stand for any number of nulls.
pub const VALUE_BYTES_MAX: usize = 64 << 20;
/// The versions of all subjects, and the subjects with a configuration. Each change saves them all.
pub const VERSIONS_MAX: usize = 10_000;
/// The text of all schemas of a registry. A file counts again for each schema that imports it, and is parsed again.
pub const REGISTRY_BYTES_MAX: usize = 64 << 20;
/// A subject's name. The longest common one is a topic's name followed by a record's.
pub const SUBJECT_BYTES_MAX: usize = 1024;
