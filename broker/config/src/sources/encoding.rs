//! From the bytes of a file to its text, in the encodings and line ends that editors save.

/// Decodes UTF-16 or UTF-8, with or without a byte-order mark, and anything else as Latin-1, which is what Kafka
/// reads. Every line of the result ends with a line feed.
///
/// # Errors
/// Why the bytes are not text.
pub fn decode(bytes: &[u8]) -> Result<String, &'static str> {
    let text = match bytes {
        // Without a mark, the first character is ASCII, so one of its two bytes is zero.
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => {
            let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
            match str::from_utf8(bytes) {
                Ok(text) => text.to_owned(),
                Err(_) => bytes.iter().copied().map(char::from).collect(),
            }
        }
    };
    if text.contains('\0') {
        return Err("it contains NUL bytes; save it as UTF-8 text");
    }
    // Files that were concatenated have a mark in the middle. DOS editors end a file with ctrl-z.
    Ok(text.trim_end_matches('\x1a').replace('\u{feff}', "").replace("\r\n", "\n").replace('\r', "\n"))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, &'static str> {
    const INVALID: &str = "it begins as UTF-16 and does not continue so; save it as UTF-8 text";
    let (pairs, []) = bytes.as_chunks::<2>() else { return Err(INVALID) };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().map_err(|_| INVALID)
}
