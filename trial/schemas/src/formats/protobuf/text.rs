//! A file descriptor as `.proto` text, for clients that parse only text.
//!
//! It has all that decides how a value is encoded. Comments, services, extensions and other options are left out.

use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::{Cardinality, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, Syntax};

use super::messages;

/// Refuses what the text could not express.
pub(super) fn check(file: &FileDescriptor) -> Result<(), String> {
    for message in messages(file) {
        if let Some(group) = message.fields().find(FieldDescriptor::is_group) {
            return Err(format!("{} is a group, and groups are not supported; use a message", group.full_name()));
        }
    }
    // `prost-reflect` panics at any other entry of a map.
    let is_entry = |one: &MessageDescriptor| {
        let kind =
            |number| one.get_field(number).filter(|it| it.cardinality() != Cardinality::Repeated).map(|it| it.kind());
        let is_key = |key| !matches!(key, Kind::Float | Kind::Double | Kind::Bytes | Kind::Enum(_) | Kind::Message(_));
        kind(1).is_some_and(is_key) && kind(2).is_some()
    };
    match file.parent_pool().all_messages().find(|message| message.is_map_entry() && !is_entry(message)) {
        Some(message) => Err(format!("{} is no valid entry of a map", message.full_name())),
        None => Ok(()),
    }
}

pub(super) fn of(file: &FileDescriptor) -> String {
    let proto = file.file_descriptor_proto();
    let mut lines =
        vec![format!("syntax = \"{}\";", if file.syntax() == Syntax::Proto3 { "proto3" } else { "proto2" })];
    lines.extend((!file.package_name().is_empty()).then(|| format!("package {};", file.package_name())));
    for (index, name) in (0..).zip(&proto.dependency) {
        lines
            .push(format!("import {}{name:?};", if proto.public_dependency.contains(&index) { "public " } else { "" }));
    }
    // With these, Java's deserializer finds the generated class.
    if let Some(options) = &proto.options {
        lines.extend(options.java_package.iter().map(|name| format!("option java_package = {name:?};")));
        lines
            .extend(options.java_outer_classname.iter().map(|name| format!("option java_outer_classname = {name:?};")));
        lines.extend(options.java_multiple_files.map(|truth| format!("option java_multiple_files = {truth};")));
    }
    lines.extend(file.messages().flat_map(|one| message(&one)));
    lines.extend(file.enums().flat_map(|one| enumeration(&one)));
    lines.join("\n") + "\n"
}

fn block(head: String, lines: Vec<String>) -> Vec<String> {
    let indented = lines.into_iter().map(|line| format!("  {line}"));
    [head + " {"].into_iter().chain(indented).chain(["}".into()]).collect()
}

fn message(message: &MessageDescriptor) -> Vec<String> {
    let mut lines = Vec::new();
    // A map stands where its entry is among the nested messages, so that their indexes stay.
    for nested in message.child_messages() {
        match nested.is_map_entry() {
            true => {
                let maps = message.fields().filter(|one| one.kind().as_message() == Some(&nested));
                lines.extend(maps.map(|one| field(&one)));
            }
            false => lines.extend(self::message(&nested)),
        }
    }
    lines.extend(message.child_enums().flat_map(|one| enumeration(&one)));
    lines.extend(message.fields().filter(|one| !one.is_map() && oneof(one).is_none()).map(|one| field(&one)));
    for group in message.oneofs().filter(|group| group.fields().any(|one| oneof(&one).is_some())) {
        lines.extend(block(format!("oneof {}", group.name()), group.fields().map(|one| field(&one)).collect()));
    }
    block(format!("message {}", message.name()), lines)
}

fn enumeration(of: &EnumDescriptor) -> Vec<String> {
    let proto = of.enum_descriptor_proto();
    let has_aliases = proto.options.as_ref().is_some_and(|options| options.allow_alias());
    let values = proto.value.iter().map(|value| format!("{} = {};", value.name(), value.number()));
    let lines = has_aliases.then(|| "option allow_alias = true;".into()).into_iter().chain(values);
    block(format!("enum {}", of.name()), lines.collect())
}

/// The name of a field's `oneof`, other than the one that stands for `optional`.
pub(super) fn oneof(field: &FieldDescriptor) -> Option<String> {
    let group = field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional());
    group.map(|group| group.name().into())
}

fn field(field: &FieldDescriptor) -> String {
    let proto = field.field_descriptor_proto();
    let label = match field.cardinality() {
        _ if field.is_map() || oneof(field).is_some() => "",
        Cardinality::Repeated => "repeated ",
        Cardinality::Required => "required ",
        Cardinality::Optional if proto.proto3_optional() || field.parent_file().syntax() == Syntax::Proto2 => {
            "optional "
        }
        Cardinality::Optional => "",
    };
    let default = proto.default_value.as_ref().map(|text| match proto.r#type() {
        Type::String => format!("default = \"{}\"", text.as_bytes().escape_ascii()),
        // A descriptor has these escaped already.
        Type::Bytes => format!("default = \"{text}\""),
        _ => format!("default = {text}"),
    });
    let packed = proto.options.as_ref().and_then(|options| options.packed).map(|truth| format!("packed = {truth}"));
    let options = default.into_iter().chain(packed).collect::<Vec<_>>().join(", ");
    let options = if options.is_empty() { options } else { format!(" [{options}]") };
    let of = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let (key, value) = (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
            format!("map<{}, {}>", type_name(&key), type_name(&value))
        }
        kind => type_name(&kind),
    };
    format!("{label}{of} {} = {}{options};", field.name(), field.number())
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(of) => format!(".{}", of.full_name()),
        // `Debug` writes a scalar type as the language does.
        scalar => format!("{scalar:?}"),
    }
}
