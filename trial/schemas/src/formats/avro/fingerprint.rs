//! The header of Avro's single-object encoding: `C3 01`, and the CRC-64-AVRO of the Parsing Canonical Form.

use model::sorted::SortedSet;

use super::{Avro, Shape, Type};
use crate::limits::VALUE_DEPTH_MAX;

const EMPTY: u64 = 0xc15d_213a_a4d7_a795;

impl Avro {
    /// None if the types refer to each other in too long a chain.
    pub(super) fn header_with_fingerprint(&self) -> Option<[u8; 10]> {
        let form = self.canonical_form(&self.root, &mut SortedSet::new(), 0)?;
        let shift = |crc: u64, _| (crc >> 1) ^ if crc & 1 == 1 { EMPTY } else { 0 };
        let crc = form.bytes().fold(EMPTY, |crc, byte| (0..8).fold(crc ^ u64::from(byte), shift));
        [&[0xc3, 0x01], &crc.to_le_bytes()[..]].concat().try_into().ok()
    }

    fn canonical_form<'a>(&'a self, of: &'a Type, written: &mut SortedSet<&'a str>, depth: usize) -> Option<String> {
        if depth > VALUE_DEPTH_MAX {
            return None;
        }
        let is_new = matches!(of, Type::Named(name) if written.insert(name));
        let mut form = |of| self.canonical_form(of, written, depth + 1);
        Some(match of {
            Type::Decimal { of, .. } => form(of)?,
            Type::Array(item) => format!(r#"{{"type":"array","items":{}}}"#, form(item)?),
            Type::Map(item) => format!(r#"{{"type":"map","values":{}}}"#, form(item)?),
            Type::Union(branches) => format!("[{}]", branches.iter().map(form).collect::<Option<Vec<_>>>()?.join(",")),
            Type::Named(name) if is_new => match &self.definitions.get(name)?.shape {
                Shape::Fixed(size) => format!(r#"{{"name":"{name}","type":"fixed","size":{size}}}"#),
                Shape::Enum { symbols, .. } => {
                    format!(r#"{{"name":"{name}","type":"enum","symbols":{}}}"#, serde_json::json!(symbols))
                }
                Shape::Record(fields) => {
                    let all = fields
                        .iter()
                        .map(|one| Some(format!(r#"{{"name":"{}","type":{}}}"#, one.name, form(&one.of)?)));
                    let fields = all.collect::<Option<Vec<_>>>()?.join(",");
                    format!(r#"{{"name":"{name}","type":"record","fields":[{fields}]}}"#)
                }
            },
            other => format!("\"{}\"", other.name()),
        })
    }
}
