//! The flexible encoding (KIP-482), for messages that `proto-kafka` lacks and for the records of coordinators.
//!
//! A length is a varint of the length plus one, so that zero means null, and each structure ends with tagged fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::streams::TaskSet;
use model::varint::put_unsigned;
use proto_kafka::ProtoError;
use proto_kafka::protocol::StrBytes;
use proto_kafka::protocol::buf::ByteBuf;
use uuid::Uuid;

type Decoded<T> = Result<T, ProtoError>;

/// As in Kafka, which refuses longer strings in any encoding.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// The end of a structure without tagged fields.
pub const NO_TAGS: u8 = 0;

/// A value of a field.
pub trait Field: Sized {
    fn put(&self, out: &mut Vec<u8>);

    fn get(from: &mut impl ByteBuf) -> Decoded<Self>;
}

/// Reads the next field. Its type decides how many bytes that takes.
pub fn get<T: Field>(from: &mut impl ByteBuf) -> Result<T, String> {
    T::get(from).map_err(|error| error.to_string())
}

/// Implements [`Field`] for structs, given their fields in the order of the wire, and for their `Option`s.
macro_rules! layouts {
    ($($type:ty { $($field:ident),+ })+) => {$(
        impl Field for $type {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)+
                out.push(0);
            }

            fn get(from: &mut impl ByteBuf) -> Result<Self, ProtoError> {
                let value = Self { $($field: Field::get(from)?),+ };
                $crate::flexible::for_each_tag(from, |_, _| ()).map(|()| value)
            }
        }

        impl Field for Option<$type> {
            fn put(&self, out: &mut Vec<u8>) {
                (if self.is_some() { 1_i8 } else { -1 }).put(out);
                self.iter().for_each(|value| value.put(out));
            }

            fn get(from: &mut impl ByteBuf) -> Result<Self, ProtoError> {
                (0 <= i8::get(from)?).then(|| Field::get(from)).transpose()
            }
        }
    )+};
}

pub(crate) use layouts;

macro_rules! numbers {
    ($($type:ty: $get:ident),+) => {$(
        impl Field for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.extend(self.to_be_bytes());
            }

            fn get(from: &mut impl ByteBuf) -> Decoded<$type> {
                from.$get().map_err(|_| ProtoError::NotEnoughBytes)
            }
        }
    )+};
}

numbers!(u8: try_get_u8, i8: try_get_i8, i16: try_get_i16, u16: try_get_u16, i32: try_get_i32, i64: try_get_i64);
numbers!(u64: try_get_u64);

impl Field for Uuid {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend(self.as_bytes());
    }

    fn get(from: &mut impl ByteBuf) -> Decoded<Uuid> {
        Ok(Uuid::from_u64_pair(Field::get(from)?, Field::get(from)?))
    }
}

/// Milliseconds, in four bytes.
impl Field for Duration {
    fn put(&self, out: &mut Vec<u8>) {
        i32::try_from(self.as_millis()).unwrap_or(i32::MAX).put(out);
    }

    fn get(from: &mut impl ByteBuf) -> Decoded<Duration> {
        Ok(Duration::from_millis(u64::try_from(i32::get(from)?).unwrap_or(0)))
    }
}

impl Field for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn get(from: &mut impl ByteBuf) -> Decoded<bool> {
        Ok(u8::get(from)? != 0)
    }
}

/// A value that starts with its length plus one, so that zero means null.
pub(crate) trait Counted: Sized {
    fn put_counted(&self, out: &mut Vec<u8>);

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<Self>;
}

macro_rules! counted {
    ($([$($parameter:ident)?] $type:ty),+) => {$(
        impl$(<$parameter: Field>)? Field for $type {
            fn put(&self, out: &mut Vec<u8>) {
                self.put_counted(out);
            }

            fn get(from: &mut impl ByteBuf) -> Decoded<Self> {
                Option::<Self>::get(from)?.ok_or(ProtoError::NegativeLength { field: "length", value: -1 })
            }
        }

        impl$(<$parameter: Field>)? Field for Option<$type> {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    Some(value) => value.put_counted(out),
                    None => out.push(0),
                }
            }

            fn get(from: &mut impl ByteBuf) -> Decoded<Self> {
                varint(from)?.checked_sub(1).map(|length| Counted::get_counted(from, length)).transpose()
            }
        }
    )+};
}

counted!([] Arc<str>, [] Bytes, [] StrBytes, [] TaskSet, [T] Vec<T>);

impl Counted for Bytes {
    fn put_counted(&self, out: &mut Vec<u8>) {
        put_length(out, self.len());
        out.extend_from_slice(self);
    }

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<Bytes> {
        from.try_get_bytes(length).map_err(|_| ProtoError::NotEnoughBytes)
    }
}

impl Counted for StrBytes {
    fn put_counted(&self, out: &mut Vec<u8>) {
        put_length(out, self.len());
        out.extend(self.as_bytes());
    }

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<StrBytes> {
        Ok(Bytes::get_counted(from, length)?.try_into()?)
    }
}

impl Counted for Arc<str> {
    fn put_counted(&self, out: &mut Vec<u8>) {
        put_length(out, self.len());
        out.extend(self.as_bytes());
    }

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<Arc<str>> {
        if STRING_BYTES_MAX < length {
            return Err(ProtoError::StringTooLong { field: "a string", len: length });
        }
        let bytes = Bytes::get_counted(from, length)?;
        // All empty strings share one allocation.
        Ok(if bytes.is_empty() { Arc::default() } else { str::from_utf8(&bytes)?.into() })
    }
}

impl<T: Field> Counted for Vec<T> {
    fn put_counted(&self, out: &mut Vec<u8>) {
        put_length(out, self.len());
        self.iter().for_each(|item| item.put(out));
    }

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<Vec<T>> {
        check_entries(from, length)?;
        let mut items = Vec::with_capacity(length);
        for _ in 0..length {
            items.push(T::get(from)?);
        }
        Ok(items)
    }
}

/// A list of names with their partitions. Entries with the same name are merged.
impl Counted for TaskSet {
    fn put_counted(&self, out: &mut Vec<u8>) {
        put_length(out, self.0.len());
        for (name, partitions) in &self.0 {
            name.put(out);
            put_length(out, partitions.len());
            partitions.iter().for_each(|partition| partition.put(out));
            out.push(0);
        }
    }

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<TaskSet> {
        check_entries(from, length)?;
        let mut tasks = TaskSet::default();
        for _ in 0..length {
            let own: &mut BTreeSet<i32> = tasks.0.entry(Field::get(from)?).or_default();
            own.extend(Vec::<i32>::get(from)?);
            for_each_tag(from, |_, _| ())?;
        }
        Ok(tasks)
    }
}

/// `remaining` also reflects the limits of a [`Bounded`](crate::bounded::Bounded) buffer.
fn check_entries(from: &impl ByteBuf, len: usize) -> Decoded<()> {
    let remaining = from.remaining();
    if len <= remaining { Ok(()) } else { Err(ProtoError::ArrayTooLong { field: "an array", len, remaining }) }
}

fn varint(from: &mut impl ByteBuf) -> Decoded<usize> {
    let number = model::varint::take_unsigned(from).map(|number| number as usize);
    number.ok_or(if from.has_remaining() { ProtoError::VarintTooLong } else { ProtoError::NotEnoughBytes })
}

pub fn put_length(out: &mut Vec<u8>, length: usize) {
    put_unsigned(out, length as u64 + 1);
}

/// Returns `None` for null.
pub fn length(from: &mut impl ByteBuf) -> Result<Option<usize>, String> {
    Ok(varint(from).map_err(|error| error.to_string())?.checked_sub(1))
}

/// A nullable list. It allocates only for the items that it has read.
pub fn list<B: ByteBuf, T>(from: &mut B, item: impl Fn(&mut B) -> Result<T, String>) -> Result<Option<Vec<T>>, String> {
    length(from)?.map(|length| (0..length).map(|_| item(from)).collect()).transpose()
}

/// Ends a structure. The tags must ascend.
pub fn put_tags(out: &mut Vec<u8>, fields: &[(u32, Vec<u8>)]) {
    put_unsigned(out, fields.len() as u64);
    for (tag, field) in fields {
        put_unsigned(out, (*tag).into());
        put_unsigned(out, field.len() as u64);
        out.extend(field);
    }
}

pub fn tags(from: &mut impl ByteBuf) -> Result<BTreeMap<u32, Bytes>, String> {
    let mut tags = BTreeMap::new();
    for_each_tag(from, |tag, field| _ = tags.insert(tag, field)).map(|()| tags).map_err(|error| error.to_string())
}

pub fn skip_tags(from: &mut impl ByteBuf) -> Result<(), String> {
    for_each_tag(from, |_, _| ()).map_err(|error| error.to_string())
}

pub(crate) fn for_each_tag(from: &mut impl ByteBuf, mut visit: impl FnMut(u32, Bytes)) -> Decoded<()> {
    for _ in 0..varint(from)? {
        let (tag, size) = (varint(from)?, varint(from)?);
        visit(tag as u32, Bytes::get_counted(from, size)?);
    }
    Ok(())
}
