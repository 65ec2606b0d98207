//! Avro schemas: `apache-avro` parses them, and they become a graph of types for the codec and the compatibility rules.
//!
//! That crate's values would lose the name of the field that does not fit, and its limits are global. Its
//! compatibility check follows no names, so it misses a change of a type that is imported or used twice.

mod compatibility;
mod decimal;
mod decode;
mod encode;
mod fingerprint;

use apache_avro::schema::{InnerDecimalSchema, Schema, UuidSchema};
use model::sorted::{SortedMap, SortedSet};
use serde_json::{Value, json};

pub(super) use compatibility::can_read;

use super::parse_json;
use crate::schema::{File, full_name};

/// The field that names a record's type in a union of several records.
const TYPE_FIELD: &str = "@type";
const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
/// The parser does not interpret attributes under these names. It would refuse a default of the wrong type, which
/// client libraries accept, and would copy a type for each of its aliases.
const DEFAULT: &str = "trial.default";
const ALIASES: &str = "trial.aliases";

pub(crate) struct Avro {
    root: Type,
    /// By full name.
    definitions: SortedMap<String, Definition>,
    pub(super) identity: String,
    pub(super) single_object_header: Option<[u8; 10]>,
}

/// A logical type other than `decimal` is its underlying type.
#[derive(PartialEq)]
enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Decimal { precision: usize, scale: usize, of: Box<Type> },
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    Named(String),
}

#[derive(PartialEq)]
struct Definition {
    aliases: Vec<String>,
    shape: Shape,
}

#[derive(PartialEq)]
enum Shape {
    Record(Vec<Field>),
    Enum { symbols: Vec<String>, has_default: bool },
    Fixed(usize),
}

#[derive(PartialEq)]
struct Field {
    name: String,
    aliases: Vec<String>,
    of: Type,
    default: Option<Value>,
}

/// The types that a schema uses and does not define.
pub(super) fn imports(text: &str) -> Result<Vec<String>, String> {
    let mut names = Names::default();
    names.prepare(&mut parse_json(text)?, "")?;
    Ok(names.used.difference(&names.defined).cloned().collect())
}

impl Avro {
    pub(super) fn new(imported: &[File], root: &File) -> Result<Avro, String> {
        // As fields of one record the files are parsed in their order. `parse_list` takes that of a hash map.
        let (mut fields, mut names) = (Vec::new(), Names::default());
        for (index, file) in imported.iter().chain([root]).enumerate() {
            let mut json = parse_json(&file.text)?;
            names.prepare(&mut json, "")?;
            fields.push(json!({"name": format!("file{index}"), "type": json}));
        }
        if let Some(name) = names.used.difference(&names.defined).next() {
            return Err(format!("the type {name} is not defined"));
        }
        let all = json!({"type": "record", "name": "trial_files", "fields": fields});
        let all = Schema::parse(all).map_err(|error| format!("invalid Avro schema: {error}"))?;
        let Schema::Record(all) = all else { unreachable!("a record was parsed") };
        let mut avro = Avro {
            root: Type::Null,
            definitions: SortedMap::new(),
            identity: String::new(),
            single_object_header: None,
        };
        for file in &all.fields {
            avro.root = avro.add(&file.schema)?;
        }
        avro.identity = serde_json::to_string(&all.fields[imported.len()].schema).map_err(|error| error.to_string())?;
        avro.single_object_header = avro.header_with_fingerprint();
        Ok(avro)
    }

    /// Whether both have the same types, in whichever files those are defined.
    pub(super) fn has_types_of(&self, other: &Avro) -> bool {
        self.root == other.root && self.definitions.iter().eq(&other.definitions)
    }

    fn add(&mut self, schema: &Schema) -> Result<Type, String> {
        Ok(match schema {
            Schema::Null => Type::Null,
            Schema::Boolean => Type::Boolean,
            Schema::Int | Schema::Date | Schema::TimeMillis => Type::Int,
            Schema::Long | Schema::TimeMicros => Type::Long,
            Schema::TimestampMillis | Schema::TimestampMicros | Schema::TimestampNanos => Type::Long,
            Schema::LocalTimestampMillis | Schema::LocalTimestampMicros | Schema::LocalTimestampNanos => Type::Long,
            Schema::Float => Type::Float,
            Schema::Double => Type::Double,
            Schema::Bytes | Schema::BigDecimal | Schema::Uuid(UuidSchema::Bytes) => Type::Bytes,
            Schema::String | Schema::Uuid(UuidSchema::String) => Type::String,
            Schema::Decimal(decimal) => {
                let of = match &decimal.inner {
                    InnerDecimalSchema::Bytes => Type::Bytes,
                    InnerDecimalSchema::Fixed(fixed) => self.add(&Schema::Fixed(fixed.clone()))?,
                };
                Type::Decimal { precision: decimal.precision.get(), scale: decimal.scale, of: of.into() }
            }
            Schema::Array(array) => Type::Array(self.add(&array.items)?.into()),
            Schema::Map(map) => Type::Map(self.add(&map.types)?.into()),
            Schema::Union(union) => {
                Type::Union(union.variants().iter().map(|branch| self.add(branch)).collect::<Result<_, _>>()?)
            }
            Schema::Ref { name } => Type::Named(name.fullname(None)),
            Schema::Fixed(fixed) | Schema::Duration(fixed) | Schema::Uuid(UuidSchema::Fixed(fixed)) => {
                self.define(fixed.name.fullname(None), fixed.attributes.get(ALIASES), Shape::Fixed(fixed.size))
            }
            Schema::Enum(one) => {
                let shape = Shape::Enum { symbols: one.symbols.clone(), has_default: one.default.is_some() };
                self.define(one.name.fullname(None), one.attributes.get(ALIASES), shape)
            }
            Schema::Record(record) => {
                let mut fields = Vec::new();
                for field in &record.fields {
                    let (name, attributes) = (field.name.clone(), &field.custom_attributes);
                    let (aliases, default) = (strings(attributes.get(ALIASES)), attributes.get(DEFAULT).cloned());
                    fields.push(Field { name, aliases, of: self.add(&field.schema)?, default });
                }
                self.define(record.name.fullname(None), record.attributes.get(ALIASES), Shape::Record(fields))
            }
        })
    }

    fn define(&mut self, name: String, aliases: Option<&Value>, shape: Shape) -> Type {
        self.definitions.insert(name.clone(), Definition { aliases: strings(aliases), shape });
        Type::Named(name)
    }

    fn definition(&self, name: &str) -> Result<&Definition, String> {
        self.definitions.get(name).ok_or_else(|| format!("the type {name} is not defined"))
    }

    fn is_record(&self, of: &Type) -> bool {
        matches!(of, Type::Named(name) if self.definition(name).is_ok_and(|one| matches!(one.shape, Shape::Record(_))))
    }
}

impl Type {
    fn name(&self) -> &str {
        match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int => "int",
            Type::Long => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::Bytes => "bytes",
            Type::String => "string",
            Type::Decimal { .. } => "decimal",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Named(name) => name,
        }
    }
}

fn strings(list: Option<&Value>) -> Vec<String> {
    list.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).map(Into::into).collect()
}

#[derive(Default)]
struct Names {
    defined: SortedSet<String>,
    used: SortedSet<String>,
}

impl Names {
    /// Collects the names of a schema, and renames the attributes that the parser is not to interpret.
    fn prepare(&mut self, schema: &mut Value, namespace: &str) -> Result<(), String> {
        let object = match schema {
            Value::String(name) if !PRIMITIVES.contains(&name.as_str()) => {
                self.used.insert(full_name(name, namespace).trim_start_matches('.').into());
                return Ok(());
            }
            Value::Array(branches) => return branches.iter_mut().try_for_each(|one| self.prepare(one, namespace)),
            Value::Object(object) => object,
            _ => return Ok(()),
        };
        let kind = object.get("type").and_then(Value::as_str).unwrap_or_default().to_owned();
        let part = match kind.as_str() {
            "record" => "fields",
            "enum" => "symbols",
            "fixed" => "size",
            "array" => "items",
            "map" => "values",
            _ => "type",
        };
        let text = |key: &str| object.get(key).and_then(Value::as_str);
        let name = full_name(text("name").unwrap_or_default(), text("namespace").unwrap_or(namespace));
        let missing =
            || format!("invalid Avro schema: {} has no {part:?}", if kind.is_empty() { "a type" } else { &kind });
        let inner = object.get_mut(part).ok_or_else(missing)?;
        if matches!(part, "items" | "values" | "type") {
            return self.prepare(inner, namespace);
        }
        for field in inner.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
            for (from, to) in [("default", DEFAULT), ("aliases", ALIASES)] {
                field.remove(from).map(|value| field.insert(to.into(), value));
            }
            if let Some(of) = field.get_mut("type") {
                self.prepare(of, name.rsplit_once('.').map_or("", |(namespace, _)| namespace))?;
            }
        }
        object.remove("aliases").map(|value| object.insert(ALIASES.into(), value));
        self.defined.insert(name.trim_start_matches('.').into());
        Ok(())
    }
}
