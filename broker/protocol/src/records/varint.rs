//! Zigzag varints, as records use them.

use bytes::Bytes;
pub(super) use model::varint::put;

use super::decode::DecodeError;

pub(super) fn size(value: i64) -> usize {
    let zigzag = ((value << 1) ^ (value >> 63)) as u64;
    let bits = (u64::BITS - (zigzag | 1).leading_zeros()) as usize;
    bits.div_ceil(7)
}

/// Takes a number off the front.
pub(super) fn take(bytes: &mut Bytes) -> Result<i64, DecodeError> {
    model::varint::take(bytes).ok_or(DecodeError::Record("unterminated varint"))
}

/// Takes bytes with their length in front; a length of -1 is none.
pub(super) fn take_bytes(bytes: &mut Bytes) -> Result<Option<Bytes>, DecodeError> {
    let length = take(bytes)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| DecodeError::Record("negative length"))?;
    if bytes.len() < length {
        return Err(DecodeError::Record("a length exceeds the remaining bytes"));
    }
    Ok(Some(bytes.split_to(length)))
}

pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: Option<&Bytes>) {
    let Some(bytes) = bytes else {
        return put(out, -1);
    };
    put(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

pub(super) fn bytes_size(bytes: Option<&Bytes>) -> usize {
    bytes.map_or(1, |bytes| size(bytes.len() as i64) + bytes.len())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_varint_round_trips_and_has_the_predicted_size(value in any::<i64>(), shift in 0_u32..64) {
            let value = value >> shift;
            let mut out = Vec::new();
            put(&mut out, value);
            prop_assert_eq!(out.len(), size(value));
            prop_assert_eq!(take(&mut out.into()).unwrap(), value);
        }
    }

    #[test]
    fn an_unterminated_varint_of_ten_bytes_is_refused() {
        assert!(take(&mut Bytes::from_static(&[0xff; 11])).is_err());
        assert!(take(&mut Bytes::from_static(&[0x80])).is_err());
    }
}
