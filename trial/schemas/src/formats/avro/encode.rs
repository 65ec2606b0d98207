//! JSON to Avro's binary encoding.

use serde_json::{Map, Value};

use super::{Avro, Field, Shape, TYPE_FIELD, Type, decimal};
use crate::formats::walk::{Budget, Misfit, to_bytes, to_double, to_float};
use crate::framing::write_long;

struct Encoder<'a> {
    avro: &'a Avro,
    out: Vec<u8>,
    budget: Budget,
    /// A default has its bytes as the code points of a string, not in base64.
    is_in_default: bool,
}

impl Avro {
    pub(in crate::formats) fn encode(&self, json: &Value) -> Result<Vec<u8>, String> {
        let mut encoder = Encoder { avro: self, out: Vec::new(), budget: Budget::default(), is_in_default: false };
        encoder.value(&self.root, json, 0).map_err(Misfit::message)?;
        Ok(encoder.out)
    }
}

impl Encoder<'_> {
    fn value(&mut self, of: &Type, json: &Value, depth: usize) -> Result<(), Misfit> {
        self.budget.visit(depth)?;
        let misfit = || Misfit::expected(of.name(), json);
        match (of, json) {
            (Type::Null, Value::Null) => Ok(()),
            (Type::Boolean, Value::Bool(truth)) => self.write(&[u8::from(*truth)]),
            (Type::Int, _) => self.long(json.as_i64().filter(|one| i32::try_from(*one).is_ok()).ok_or_else(misfit)?),
            (Type::Long, _) => self.long(json.as_i64().ok_or_else(misfit)?),
            (Type::Float, _) => self.write(&to_float(json)?.to_le_bytes()),
            (Type::Double, _) => self.write(&to_double(json)?.to_le_bytes()),
            (Type::Bytes, _) => self.with_length(&self.bytes(json)?),
            (Type::String, Value::String(text)) => self.with_length(text.as_bytes()),
            (Type::Decimal { precision, of, .. }, _) if self.is_in_default || *precision > decimal::PRECISION_MAX => {
                self.value(of, json, depth)
            }
            (Type::Decimal { precision, scale, of }, _) => self.decimal(*precision, *scale, of, json),
            (Type::Array(item), Value::Array(items)) => self.items(item, items, depth),
            (Type::Map(item), Value::Object(entries)) => self.entries(item, entries, depth),
            (Type::Union(branches), _) => self.branch(branches, json, depth),
            (Type::Named(name), _) => self.named(name, json, depth),
            (Type::Null | Type::Boolean | Type::String | Type::Array(_) | Type::Map(_), _) => Err(misfit()),
        }
    }

    fn decimal(&mut self, precision: usize, scale: usize, of: &Type, json: &Value) -> Result<(), Misfit> {
        let misfit = || Misfit::expected(&format!("a decimal of {precision} digits, {scale} after the point"), json);
        let text = json.as_str().map_or_else(|| json.to_string(), Into::into);
        let bytes = decimal::bytes(&text, precision, scale).ok_or_else(misfit)?;
        let Some(Shape::Fixed(size)) = self.avro.definitions.get(of.name()).map(|one| &one.shape) else {
            return self.with_length(&bytes);
        };
        let padding = size.checked_sub(bytes.len()).ok_or_else(misfit)?;
        self.budget.spend(padding)?;
        self.write(&[vec![if bytes[0] >= 0x80 { 0xff } else { 0 }; padding], bytes].concat())
    }

    fn items(&mut self, item: &Type, items: &[Value], depth: usize) -> Result<(), Misfit> {
        self.long(items.len() as i64)?;
        for (index, json) in items.iter().enumerate() {
            self.value(item, json, depth + 1).map_err(|misfit| misfit.within(index))?;
        }
        if items.is_empty() { Ok(()) } else { self.long(0) }
    }

    fn entries(&mut self, item: &Type, entries: &Map<String, Value>, depth: usize) -> Result<(), Misfit> {
        self.long(entries.len() as i64)?;
        for (key, json) in entries {
            self.with_length(key.as_bytes())?;
            self.value(item, json, depth + 1).map_err(|misfit| misfit.within(key))?;
        }
        if entries.is_empty() { Ok(()) } else { self.long(0) }
    }

    /// Takes the first branch that fits, but a float last, so that no digit is lost.
    fn branch(&mut self, branches: &[Type], json: &Value, depth: usize) -> Result<(), Misfit> {
        let mut candidates: Vec<_> = (0..).zip(branches).collect();
        candidates.sort_by_key(|(_, of)| (matches!(of, Type::Float), matches!(of, Type::Double)));
        let (start, mut deepest) = (self.out.len(), None::<Misfit>);
        for (index, branch) in candidates {
            self.long(index)?;
            let Err(misfit) = self.value(branch, json, depth) else { return Ok(()) };
            self.out.truncate(start);
            // A spent budget ends the search.
            self.budget.spend(0)?;
            if misfit.depth() > deepest.as_ref().map_or(0, Misfit::depth) {
                deepest = Some(misfit);
            }
        }
        let names = || branches.iter().map(Type::name).collect::<Vec<_>>().join(" or ");
        Err(deepest.unwrap_or_else(|| Misfit::expected(&names(), json)))
    }

    fn named(&mut self, name: &str, json: &Value, depth: usize) -> Result<(), Misfit> {
        match (&self.avro.definition(name)?.shape, json) {
            (Shape::Fixed(size), _) => match self.bytes(json)? {
                bytes if bytes.len() == *size => self.write(&bytes),
                bytes => Err(format!("expected {size} bytes, found {}", bytes.len()).into()),
            },
            (Shape::Enum { symbols, .. }, _) => match symbols.iter().position(|symbol| json == symbol) {
                Some(index) => self.long(index as i64),
                None => Err(Misfit::expected(&format!("a symbol of {name}"), json)),
            },
            (Shape::Record(fields), Value::Object(record)) if record.get(TYPE_FIELD).is_none_or(|one| one == name) => {
                let is_known = |key: &String| key == TYPE_FIELD || fields.iter().any(|field| field.name == *key);
                if let Some(key) = record.keys().find(|key| !is_known(key)) {
                    return Err(Misfit::from(format!("{name} has no such field")).within(key));
                }
                fields.iter().try_for_each(|field| {
                    self.field(field, record.get(&field.name), depth + 1).map_err(|misfit| misfit.within(&field.name))
                })
            }
            (Shape::Record(_), _) => Err(Misfit::expected(&format!("a record {name}"), json)),
        }
    }

    fn field(&mut self, field: &Field, json: Option<&Value>, depth: usize) -> Result<(), Misfit> {
        let is_optional = matches!(&field.of, Type::Union(all) if all.iter().any(|one| matches!(one, Type::Null)));
        match (json, &field.default) {
            (Some(json), _) => self.value(&field.of, json, depth),
            (None, Some(default)) => {
                let was_in_default = std::mem::replace(&mut self.is_in_default, true);
                let result = self.value(&field.of, default, depth);
                self.is_in_default = was_in_default;
                result
            }
            (None, None) if is_optional => self.value(&field.of, &Value::Null, depth),
            (None, None) => Err("it is missing, and has no default".into()),
        }
    }

    fn bytes(&self, json: &Value) -> Result<Vec<u8>, Misfit> {
        if !self.is_in_default {
            return to_bytes(json);
        }
        let bytes = json.as_str().and_then(|text| text.chars().map(|letter| u8::try_from(letter).ok()).collect());
        bytes.ok_or_else(|| Misfit::expected("bytes as the default", json))
    }

    fn with_length(&mut self, bytes: &[u8]) -> Result<(), Misfit> {
        self.long(bytes.len() as i64)?;
        self.write(bytes)
    }

    fn long(&mut self, number: i64) -> Result<(), Misfit> {
        write_long(number, &mut self.out);
        self.budget.spend(1)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Misfit> {
        self.out.extend(bytes);
        self.budget.spend(bytes.len())
    }
}
