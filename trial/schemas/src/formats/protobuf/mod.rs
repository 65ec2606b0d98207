//! Protobuf schemas. Clients send a file as text, or as a `FileDescriptorProto` in base64.

mod compatibility;
mod known;
mod text;
mod values;

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{FileDescriptor, MessageDescriptor};
use protox::file::{FileResolver, GoogleFileResolver};

pub(super) use compatibility::can_read;

use super::too_deep;
use crate::limits::SCHEMA_DEPTH_MAX;
use crate::schema::File;

/// The root file's name in the pool. A registered schema has none.
const ROOT: &str = "trial-root.proto";

pub(crate) struct Protobuf {
    file: FileDescriptor,
    pub(super) was_descriptor: bool,
}

pub(super) fn imports(text: &str) -> Result<Vec<String>, String> {
    let file = FileDescriptorProto::from(parse(ROOT, text)?);
    Ok(file
        .dependency
        .into_iter()
        .filter(|name| !name.starts_with("google/protobuf/") && known::text(name).is_none())
        .collect())
}

impl Protobuf {
    pub(super) fn new(imported: &[File], root: &File) -> Result<Protobuf, String> {
        let mut files = vec![parse(ROOT, &root.text)?];
        for file in imported {
            files.push(parse(&file.name, &file.text)?);
        }
        let mut compiler = protox::Compiler::with_file_resolver(Files(files));
        compiler.open_file(ROOT).map_err(describe)?;
        let file = compiler.descriptor_pool().get_file_by_name(ROOT).ok_or("the file was not compiled")?;
        text::check(&file)?;
        Ok(Protobuf { file, was_descriptor: as_descriptor(&root.text).is_some() })
    }

    pub(super) fn text(&self) -> String {
        text::of(&self.file)
    }

    pub(super) fn descriptor(&self) -> String {
        let file = FileDescriptorProto { source_code_info: None, ..self.file.file_descriptor_proto().clone() };
        BASE64_STANDARD.encode(file.encode_to_vec())
    }

    /// The place of a message among those of its file, and then among those of each enclosing message.
    pub(super) fn indexes(&self, name: Option<&str>) -> Result<Vec<usize>, String> {
        let all: Vec<MessageDescriptor> = messages(&self.file).filter(|message| !message.is_map_entry()).collect();
        let found = match name {
            Some(name) => all.iter().find(|one| one.full_name() == name).or(all.iter().find(|one| one.name() == name)),
            None => all.iter().find(|message| message.parent_message().is_none()),
        };
        let Some(found) = found else {
            let names: Vec<&str> = all.iter().map(MessageDescriptor::full_name).take(10).collect();
            let others = if names.is_empty() { String::new() } else { format!("; it has {}", names.join(", ")) };
            return Err(format!("the file has no message {}", name.unwrap_or("at all")) + &others);
        };
        // A descriptor's path alternates between a field's number and an index.
        Ok(found.path().iter().skip(1).step_by(2).map(|index| *index as usize).collect())
    }

    pub(super) fn message(&self, indexes: &[usize]) -> Result<MessageDescriptor, String> {
        let find = |counts: fn(&MessageDescriptor) -> bool| {
            let (first, rest) = indexes.split_first()?;
            let outer = self.file.messages().nth(*first)?;
            rest.iter().try_fold(outer, |outer, index| outer.child_messages().filter(counts).nth(*index))
        };
        // A descriptor has a message for the entries of each map. A client that parses text does not count those.
        let found = find(|_| true).filter(|one| !one.is_map_entry()).or_else(|| find(|one| !one.is_map_entry()));
        found.ok_or_else(|| format!("the schema has no message with the indexes {indexes:?}"))
    }
}

/// Those of one file, nested ones included.
fn messages(file: &FileDescriptor) -> impl Iterator<Item = MessageDescriptor> {
    file.parent_pool().all_messages().filter(move |message| message.parent_file() == *file)
}

fn as_descriptor(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok().filter(|bytes| !bytes.is_empty())
}

fn parse(name: &str, text: &str) -> Result<protox::file::File, String> {
    let Some(bytes) = as_descriptor(text) else {
        check_depth(text)?;
        return protox::file::File::from_source(name, text).map_err(describe);
    };
    let file = FileDescriptorProto::decode(&*bytes).map_err(|error| format!("invalid file descriptor: {error}"))?;
    // The pool panics at any other.
    if let Some(syntax) = file.syntax.as_deref().filter(|syntax| !matches!(*syntax, "proto2" | "proto3")) {
        return Err(format!("the syntax {syntax:?} is not supported; use proto2 or proto3"));
    }
    Ok(FileDescriptorProto { name: Some(name.into()), source_code_info: None, ..file }.into())
}

/// The parser of options recurses without a limit.
fn check_depth(text: &str) -> Result<(), String> {
    let (mut rest, mut depth) = (text.as_bytes(), 0usize);
    while let Some(first) = rest.split_off_first() {
        match (first, rest.first()) {
            (b'{' | b'<' | b'[', _) if depth == SCHEMA_DEPTH_MAX => return Err(too_deep()),
            (b'{' | b'<' | b'[', _) => depth += 1,
            (b'}' | b'>' | b']', _) => depth = depth.saturating_sub(1),
            (b'/', Some(b'/')) | (b'#', _) => while rest.split_off_first().is_some_and(|byte| *byte != b'\n') {},
            (b'/', Some(b'*')) => {
                rest = rest[1..].windows(2).position(|two| two == b"*/").map_or(&[], |end| &rest[end + 3..]);
            }
            (b'"' | b'\'', _) => {
                while let Some(byte) = rest.split_off_first().filter(|byte| *byte != first && **byte != b'\n') {
                    if *byte == b'\\' {
                        rest.split_off_first();
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Only its `Debug` has the line and the column.
fn describe(error: protox::Error) -> String {
    let cause = format!("{error:?}").replace(&format!("{ROOT}: "), "").replace(&format!("{ROOT}:"), "line ");
    format!("invalid Protobuf schema: {cause}")
}

struct Files(Vec<protox::file::File>);

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<protox::file::File, protox::Error> {
        // Options are interpreted with the compiler's own descriptor.proto, so that one cannot be replaced.
        GoogleFileResolver::new().open_file(name).or_else(|missing| {
            let given = self.0.iter().find(|file| file.name() == name).cloned();
            given.map(Ok).or_else(|| Some(protox::file::File::from_source(name, &known::text(name)?))).ok_or(missing)?
        })
    }
}
