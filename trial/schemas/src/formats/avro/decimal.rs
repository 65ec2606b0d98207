//! Avro's decimals as text, such as "12.50". A JSON number would be read as a double, and lose digits.

/// An `i128` holds them. A decimal of a higher precision is shown as its bytes.
pub(super) const PRECISION_MAX: usize = 38;

/// From big-endian two's complement. None if that has more than 128 bits.
pub(super) fn text(bytes: &[u8], scale: usize) -> Option<String> {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
    let unscaled = bytes.iter().try_fold(sign, |high: i128, low| Some(high.checked_mul(256)? | i128::from(*low)))?;
    let digits = format!("{:0>1$}", unscaled.unsigned_abs(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    Some(format!("{}{whole}{}{fraction}", if unscaled < 0 { "-" } else { "" }, if scale == 0 { "" } else { "." }))
}

/// To big-endian two's complement, as short as possible. None unless the text is a number that fits exactly.
pub(super) fn bytes(text: &str, precision: usize, scale: usize) -> Option<Vec<u8>> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let unscaled: i128 = format!("{whole}{fraction:0<scale$}").parse().ok()?;
    let is_number = whole.ends_with(|last: char| last.is_ascii_digit());
    if !is_number || fraction.len() > scale || unscaled.unsigned_abs().to_string().len() > precision {
        return None;
    }
    let sign_bits = if unscaled < 0 { unscaled.leading_ones() } else { unscaled.leading_zeros() };
    Some(unscaled.to_be_bytes()[(sign_bits as usize - 1) / 8..].into())
}
