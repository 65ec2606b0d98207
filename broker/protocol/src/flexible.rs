//! The flexible encoding (KIP-482), for messages that `proto-kafka` lacks. Tagged fields are skipped.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::streams::TaskSet;
use proto_kafka::ProtoError;
use proto_kafka::protocol::buf::ByteBuf;

use crate::fetch_plain::put_length;

type Decoded<T> = Result<T, ProtoError>;

/// As in Kafka, which refuses longer strings in any encoding.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// A value of a field.
pub(crate) trait Field: Sized {
    fn put(&self, out: &mut Vec<u8>);

    fn get(from: &mut impl ByteBuf) -> Decoded<Self>;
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
                $crate::flexible::skip_tags(from).map(|()| value)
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

counted!([] Arc<str>, [] TaskSet, [T] Vec<T>);

impl Counted for Arc<str> {
    fn put_counted(&self, out: &mut Vec<u8>) {
        put_length(out, self.len());
        out.extend(self.as_bytes());
    }

    fn get_counted(from: &mut impl ByteBuf, length: usize) -> Decoded<Arc<str>> {
        if STRING_BYTES_MAX < length {
            return Err(ProtoError::StringTooLong { field: "a string", len: length });
        }
        let bytes = from.try_get_bytes(length).map_err(|_| ProtoError::NotEnoughBytes)?;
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
            skip_tags(from)?;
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

pub(crate) fn skip_tags(from: &mut impl ByteBuf) -> Decoded<()> {
    for _ in 0..varint(from)? {
        let (_tag, size) = (varint(from)?, varint(from)?);
        from.try_get_bytes(size).map_err(|_| ProtoError::NotEnoughBytes)?;
    }
    Ok(())
}
