//! Schemas and their values.

use ::schemas::{Codec, Format, Registry, Schema};
use serde_json::json;

/// A schema on all lines but the last, and on that one a value: once as JSON, and once as its encoding.
pub(crate) fn schemas(data: &[u8]) {
    let data = data.trim_ascii_end();
    let (text, value) = data.split_at(data.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
    let text = String::from_utf8_lossy(text);
    for format in [Format::Avro, Format::Protobuf, Format::Json] {
        let Ok(codec) = Codec::new(&Schema::new(format, &text)) else { continue };
        let _read = codec.decode(value);
        if let Ok(bytes) = codec.encode(value) {
            assert!(codec.decode(&bytes).is_ok(), "what is encoded can be decoded");
        }
        let (mut registry, body) = (Registry::default(), json!({"schemaType": format, "schema": text}).to_string());
        assert_eq!(registry.handle("POST", "/subjects/s/versions", body.as_bytes()).status, 200);
        registry.handle("POST", "/compatibility/subjects/s/versions/1", body.as_bytes());
        registry.handle("GET", "/schemas/ids/1?format=serialized", b"");
    }
}
