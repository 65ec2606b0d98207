//! Whether one Avro schema reads all data of another, by "Schema Resolution" in Avro's specification.

use model::sorted::{SortedMap, SortedSet};

use super::{Avro, Shape, Type};

/// A type of the reader, one of the writer, and the field that has them.
type Pair<'a> = (&'a Type, &'a Type, String);

pub(in crate::formats) fn can_read(reader: &Avro, writer: &Avro) -> Result<(), String> {
    let mut pending: Vec<Pair<'_>> = vec![(&reader.root, &writer.root, "the value".into())];
    let mut compared = SortedSet::new();
    while let Some((read, written, place)) = pending.pop() {
        let unreadable = || format!("{place}: {} cannot be read as {}", written.name(), read.name());
        match (read, written) {
            (_, Type::Union(branches)) => pending.extend(branches.iter().map(|one| (read, one, place.clone()))),
            (Type::Union(branches), _) => {
                let same = branches.iter().find(|branch| branch.name() == written.name());
                let branch = same.or_else(|| branches.iter().find(|branch| matches(reader, branch, written)));
                let missing = || format!("{place}: the reader's union has no branch for {}", written.name());
                pending.push((branch.ok_or_else(missing)?, written, place));
            }
            _ if !matches(reader, read, written) => return Err(unreadable()),
            (Type::Decimal { of, .. }, _) => pending.push((of, underlying(written), place)),
            (_, Type::Decimal { of, .. }) => pending.push((read, of, place)),
            (Type::Array(read), Type::Array(written)) | (Type::Map(read), Type::Map(written)) => {
                pending.push((read, written, place));
            }
            (Type::Named(read), Type::Named(written)) if compared.insert((read, written)) => {
                pending.extend(parts(read, &reader.definition(read)?.shape, &writer.definition(written)?.shape)?);
            }
            _ => {}
        }
    }
    Ok(())
}

fn underlying(of: &Type) -> &Type {
    if let Type::Decimal { of, .. } = of { of } else { of }
}

/// Whether two types other than unions match, whatever they contain.
fn matches(reader: &Avro, read: &Type, written: &Type) -> bool {
    if let (Type::Decimal { precision, scale, .. }, Type::Decimal { precision: digits, scale: places, .. }) =
        (read, written)
        && (precision, scale) != (digits, places)
    {
        return false;
    }
    match (underlying(read), underlying(written)) {
        (Type::Named(read), Type::Named(written)) => {
            let aliases = reader.definitions.get(read).into_iter().flat_map(|definition| &definition.aliases);
            aliases.chain([read]).any(|name| name.rsplit('.').next() == written.rsplit('.').next())
        }
        (Type::Long | Type::Float | Type::Double, Type::Int)
        | (Type::Float | Type::Double, Type::Long)
        | (Type::Double, Type::Float)
        | (Type::Bytes, Type::String)
        | (Type::String, Type::Bytes) => true,
        (read, written) => std::mem::discriminant(read) == std::mem::discriminant(written),
    }
}

/// Compares two definitions, and returns the fields that they share.
fn parts<'a>(name: &str, read: &'a Shape, written: &'a Shape) -> Result<Vec<Pair<'a>>, String> {
    let mut shared = Vec::new();
    match (read, written) {
        (Shape::Fixed(read), Shape::Fixed(written)) if read == written => {}
        (Shape::Enum { symbols, has_default }, Shape::Enum { symbols: written, .. }) => {
            let symbols: SortedSet<&String> = symbols.iter().collect();
            if let Some(symbol) = written.iter().find(|symbol| !has_default && !symbols.contains(symbol)) {
                return Err(format!("the reader's enum {name} has neither the symbol {symbol} nor a default"));
            }
        }
        (Shape::Record(read), Shape::Record(written)) => {
            let written: SortedMap<&String, &Type> = written.iter().map(|field| (&field.name, &field.of)).collect();
            for field in read {
                let place = format!("field {name}.{}", field.name);
                match [&field.name].into_iter().chain(&field.aliases).find_map(|name| written.get(&name)) {
                    Some(written) => shared.push((&field.of, *written, place)),
                    None if field.default.is_some() => {}
                    None => return Err(format!("{place}: the writer lacks it, and the reader has no default")),
                }
            }
        }
        _ => return Err(format!("the type {name} has another kind or size")),
    }
    Ok(shared)
}
