//! Whether one Protobuf schema reads all data of another, by "Updating a Message Type" in Protobuf's language guide.

use model::sorted::SortedSet;
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};

use super::text::{oneof, type_name};
use super::{Protobuf, messages};

pub(in crate::formats) fn can_read(reader: &Protobuf, writer: &Protobuf) -> Result<(), String> {
    let mut pending = Vec::new();
    for written in messages(&writer.file).filter(|message| !message.is_map_entry()) {
        let read = reader.file.parent_pool().get_message_by_name(written.full_name());
        pending.push((read.ok_or_else(|| format!("the reader has no message {}", written.full_name()))?, written));
    }
    let mut compared = SortedSet::new();
    while let Some((read, written)) = pending.pop() {
        if !compared.insert((read.full_name().to_owned(), written.full_name().to_owned())) {
            continue;
        }
        check_oneofs(&read, &written)?;
        for field in read.fields() {
            let old = written.get_field(field.number());
            let is_required = |field: &FieldDescriptor| field.cardinality() == Cardinality::Required;
            if is_required(&field) && !old.as_ref().is_some_and(is_required) {
                return Err(format!("field {}: the reader requires it, and the writer does not", field.full_name()));
            }
            let Some(old) = old else { continue };
            let (new_kind, old_kind) = (field.kind(), old.kind());
            let is_repeated = |field: &FieldDescriptor| field.cardinality() == Cardinality::Repeated;
            let is_number = !matches!(new_kind, Kind::String | Kind::Bytes | Kind::Message(_));
            if encoding(&new_kind) != encoding(&old_kind) {
                let (from, to) = (type_name(&old_kind), type_name(&new_kind));
                return Err(format!("field {}: {from} cannot be read as {to}", field.full_name()));
            }
            if is_number && is_repeated(&field) != is_repeated(&old) {
                return Err(format!("field {}: a number is repeated in only one schema", field.full_name()));
            }
            if let (Kind::Message(read), Kind::Message(written)) = (new_kind, old_kind) {
                pending.push((read, written));
            }
        }
    }
    Ok(())
}

/// Equal for types that can be read as each other.
fn encoding(kind: &Kind) -> String {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Int64 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => "varint".into(),
        Kind::Sint32 | Kind::Sint64 => "zigzag".into(),
        Kind::Fixed32 | Kind::Sfixed32 => "fixed32".into(),
        Kind::Fixed64 | Kind::Sfixed64 => "fixed64".into(),
        Kind::String | Kind::Bytes => "bytes".into(),
        // An entry is named after its field, which may be renamed.
        Kind::Message(entry) if entry.is_map_entry() => "entry".into(),
        Kind::Float | Kind::Double | Kind::Message(_) => type_name(kind),
    }
}

fn check_oneofs(read: &MessageDescriptor, written: &MessageDescriptor) -> Result<(), String> {
    if let Some(lost) = written.fields().find(|one| oneof(one).is_some() && read.get_field(one.number()).is_none()) {
        return Err(format!("field {}: it is in a oneof, and the reader lacks it", lost.full_name()));
    }
    for group in read.oneofs() {
        let old = group.fields().filter_map(|field| written.get_field(field.number()));
        let origins: SortedSet<String> = old.map(|field| oneof(&field).unwrap_or(field.name().into())).collect();
        if origins.len() > 1 {
            return Err(format!("the oneof {} has fields that the writer can set together", group.full_name()));
        }
    }
    Ok(())
}
