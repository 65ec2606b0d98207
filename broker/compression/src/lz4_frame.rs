//! The part of the LZ4 frame format that Kafka's clients read: one complete frame of independent blocks, without a
//! dictionary. liblz4 accepts more, and writes linked blocks by default.

use std::io::{self, Read};

use bytes::buf::Reader;
use bytes::{Buf, Bytes};

const MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
const INDEPENDENT_BLOCKS: u8 = 1 << 5;
const DICTIONARY: u8 = 1;

/// The decompressed bytes of a frame. The decoder is dropped at the end.
pub(crate) struct Frame(Option<lz4::Decoder<Reader<Bytes>>>);

impl Frame {
    pub(crate) fn new(bytes: Bytes) -> io::Result<Frame> {
        let Some(&[flags, ..]) = bytes.strip_prefix(&MAGIC) else {
            return Err(io::Error::other("the records are not an lz4 frame"));
        };
        if flags & (INDEPENDENT_BLOCKS | DICTIONARY) != INDEPENDENT_BLOCKS {
            return Err(io::Error::other("an lz4 frame must have independent blocks and no dictionary"));
        }
        Ok(Frame(Some(lz4::Decoder::new(bytes.reader())?)))
    }
}

impl Read for Frame {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(decoder) = &mut self.0 else { return Ok(0) };
        let read = decoder.read(out)?;
        // The decoder reports the end of its input as the end of the stream, even in the middle of a frame.
        if let Some(decoder) = self.0.take_if(|_| read == 0 && !out.is_empty()) {
            let (rest, finished) = decoder.finish();
            finished.map_err(|_| io::Error::other("the lz4 frame is truncated"))?;
            if rest.get_ref().has_remaining() {
                return Err(io::Error::other("bytes follow the lz4 frame"));
            }
        }
        Ok(read)
    }
}
