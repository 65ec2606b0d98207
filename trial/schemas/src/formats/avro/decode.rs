//! Avro's binary encoding to JSON.

use serde_json::{Map, Value};

use super::{Avro, Shape, TYPE_FIELD, Type, decimal};
use crate::formats::walk::{Budget, Misfit, from_bytes, from_double, from_float};
use crate::framing::read_long;

const ENDS_EARLY: &str = "the data ends too early";

struct Decoder<'a> {
    avro: &'a Avro,
    rest: &'a [u8],
    budget: Budget,
}

impl Avro {
    pub(in crate::formats) fn decode(&self, bytes: &[u8]) -> Result<(Value, String), String> {
        let mut decoder = Decoder { avro: self, rest: bytes, budget: Budget::default() };
        let value = decoder.value(&self.root, 0).map_err(Misfit::message)?;
        match decoder.rest.len() {
            0 => Ok((value, if self.is_record(&self.root) { self.root.name().into() } else { String::new() })),
            left => Err(format!("the {} ends after {} of {} bytes", self.root.name(), bytes.len() - left, bytes.len())),
        }
    }
}

impl<'a> Decoder<'a> {
    fn value(&mut self, of: &Type, depth: usize) -> Result<Value, Misfit> {
        self.budget.visit(depth)?;
        Ok(match of {
            Type::Null => Value::Null,
            Type::Boolean => match self.array()? {
                [byte @ (0 | 1)] => (byte == 1).into(),
                [byte] => return Err(format!("{byte} is not a boolean").into()),
            },
            Type::Int => i32::try_from(self.long()?).map_err(|_| "an int has more than 32 bits")?.into(),
            Type::Long => self.long()?.into(),
            Type::Float => from_float(f32::from_le_bytes(self.array()?)),
            Type::Double => from_double(f64::from_le_bytes(self.array()?)),
            Type::Bytes => from_bytes(self.bytes()?),
            Type::String => self.string()?.into(),
            Type::Decimal { precision, scale, of } => self.decimal(*precision, *scale, of)?,
            Type::Array(item) => self.items(item, depth)?,
            Type::Map(item) => self.entries(item, depth)?,
            Type::Union(branches) => self.branch(branches, depth)?,
            Type::Named(name) => self.named(name, depth)?,
        })
    }

    fn decimal(&mut self, precision: usize, scale: usize, of: &Type) -> Result<Value, Misfit> {
        let bytes = match self.avro.definitions.get(of.name()).map(|definition| &definition.shape) {
            Some(Shape::Fixed(size)) => self.take(*size)?,
            _ => self.bytes()?,
        };
        let text = (precision <= decimal::PRECISION_MAX).then(|| decimal::text(bytes, scale)).flatten();
        Ok(text.map_or_else(|| from_bytes(bytes), Value::String))
    }

    fn items(&mut self, item: &Type, depth: usize) -> Result<Value, Misfit> {
        let mut items = Vec::new();
        while let count @ 1.. = self.block()? {
            for _ in 0..count {
                items.push(self.value(item, depth + 1).map_err(|misfit| misfit.within(items.len()))?);
            }
        }
        Ok(items.into())
    }

    fn entries(&mut self, item: &Type, depth: usize) -> Result<Value, Misfit> {
        let mut entries = Map::new();
        while let count @ 1.. = self.block()? {
            for _ in 0..count {
                let key = self.string()?;
                entries.insert(key.into(), self.value(item, depth + 1).map_err(|misfit| misfit.within(key))?);
            }
        }
        Ok(entries.into())
    }

    fn branch(&mut self, branches: &[Type], depth: usize) -> Result<Value, Misfit> {
        let branch = self.choice(branches, "branch of the union")?;
        let mut value = self.value(branch, depth)?;
        if self.avro.is_record(branch) && branches.iter().filter(|one| self.avro.is_record(one)).count() > 1 {
            self.budget.spend(branch.name().len())?;
            value[TYPE_FIELD] = branch.name().into();
        }
        Ok(value)
    }

    fn named(&mut self, name: &str, depth: usize) -> Result<Value, Misfit> {
        match &self.avro.definition(name)?.shape {
            Shape::Fixed(size) => self.take(*size).map(from_bytes),
            Shape::Enum { symbols, .. } => {
                let symbol = self.choice(symbols, "symbol of the enum")?;
                self.budget.spend(symbol.len())?;
                Ok(symbol.as_str().into())
            }
            Shape::Record(fields) => {
                let mut record = Map::new();
                for field in fields {
                    self.budget.spend(field.name.len())?;
                    let value = self.value(&field.of, depth + 1).map_err(|misfit| misfit.within(&field.name))?;
                    record.insert(field.name.clone(), value);
                }
                Ok(record.into())
            }
        }
    }

    fn choice<'b, T>(&mut self, all: &'b [T], what: &str) -> Result<&'b T, Misfit> {
        let index = self.long()?;
        let chosen = usize::try_from(index).ok().and_then(|index| all.get(index));
        chosen.ok_or_else(|| format!("no {what} has the index {index}").into())
    }

    /// The number of items in the next block. A negative one is followed by the block's size.
    fn block(&mut self) -> Result<u64, Misfit> {
        let count = self.long()?;
        if count < 0 {
            self.long()?;
        }
        Ok(count.unsigned_abs())
    }

    fn string(&mut self) -> Result<&'a str, Misfit> {
        str::from_utf8(self.bytes()?).map_err(|_| "a string is not UTF-8".into())
    }

    fn bytes(&mut self) -> Result<&'a [u8], Misfit> {
        let length = self.long()?;
        self.take(usize::try_from(length).map_err(|_| format!("the length {length} is negative"))?)
    }

    fn long(&mut self) -> Result<i64, Misfit> {
        let cause = if self.rest.len() < 10 { ENDS_EARLY } else { "a number has more than 64 bits" };
        read_long(&mut self.rest).ok_or_else(|| cause.into())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Misfit> {
        self.take(N)?.try_into().map_err(|_| ENDS_EARLY.into())
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Misfit> {
        let bytes = self.rest.split_off(..length).ok_or(ENDS_EARLY)?;
        self.budget.spend(length)?;
        Ok(bytes)
    }
}
