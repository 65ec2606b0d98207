//! Varints: seven bits in each byte, the lowest first. Records have signed ones, in zigzag encoding (KIP-98), and the
//! flexible encoding has unsigned ones (KIP-482).

use bytes::Buf;

#[inline]
pub fn put_unsigned(out: &mut Vec<u8>, mut number: u64) {
    while 0x80 <= number {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
pub fn put(out: &mut Vec<u8>, number: i64) {
    put_unsigned(out, ((number << 1) ^ (number >> 63)) as u64);
}

/// None if it is truncated, or longer than five bytes.
#[inline]
pub fn take_unsigned(from: &mut impl Buf) -> Option<u32> {
    take_bits(from, u32::BITS).map(|number| number as u32)
}

/// None if it is truncated, or longer than ten bytes.
#[inline]
pub fn take(from: &mut impl Buf) -> Option<i64> {
    take_bits(from, u64::BITS).map(|zigzag| (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
}

#[inline]
fn take_bits(from: &mut impl Buf, bits: u32) -> Option<u64> {
    let (mut number, mut shift) = (0, 0);
    while shift < bits {
        let byte = from.try_get_u8().ok()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
    None
}
