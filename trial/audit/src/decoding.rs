//! The schemas of a session, by which its records are judged and shown as JSON.
//!
//! A record is decoded once, when it is kept. Its hash stays that of its bytes.

use bytes::Bytes;
use protocol::records::Record;
use schemas::{Codec, Decoded, KEY_HEADER, Registry, Schema, VALUE_HEADER};
use serde::{Deserialize, Serialize};

use crate::json_lines::InputRecord;
use crate::logs::Logs;
use crate::traffic::Hashed;

/// The registry of a session, and the schemas that the user has declared for topics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Schemas {
    /// Decodes the framed keys and values of any topic.
    pub registry: Registry,
    declared: Vec<Declared>,
    /// Why a feed has ended before its time.
    #[serde(skip)]
    pub feed_error: Option<String>,
}

/// The half of a record that a schema describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// What precedes the data of a declared schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Framing {
    /// Nothing.
    None,
    /// The header of Avro's single-object encoding.
    SingleObject,
    /// The registry's magic byte and a schema id.
    Registry,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Declared {
    topic: String,
    part: Part,
    codec: Codec,
    framing: Framing,
    /// What the feed writes before the data.
    header: Vec<u8>,
}

/// What decoding has made of a record.
#[derive(Clone, Debug)]
pub(crate) struct Decoding {
    /// The record as it was written.
    pub(crate) raw: Record,
    /// The type's name or the error, by [`Part`]. None for a null.
    results: [Option<Result<String, String>>; 2],
}

impl Part {
    pub(crate) const ALL: [Part; 2] = [Part::Key, Part::Value];

    /// As in the name of a subject.
    pub fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }

    pub(crate) fn of(self, record: &Record) -> Option<&Bytes> {
        match self {
            Part::Key => record.key.as_ref(),
            Part::Value => record.value.as_ref(),
        }
    }
}

impl Schemas {
    /// True if no record can be decoded.
    pub fn is_empty(&self) -> bool {
        self.declared.is_empty() && self.registry.is_empty()
    }

    /// With the registry's framing, it also registers the schema as `TOPIC-key` or `TOPIC-value`.
    ///
    /// # Errors
    /// If the schema is invalid, or cannot have this framing.
    pub fn declare(&mut self, topic: &str, part: Part, schema: &Schema, framing: Framing) -> Result<(), String> {
        let codec = Codec::new(schema)?;
        let header = match framing {
            Framing::None => Vec::new(),
            Framing::SingleObject => codec.single_object_header().ok_or("only Avro has single objects")?.into(),
            Framing::Registry => {
                codec.registry_header(self.registry.register(&format!("{topic}-{}", part.name()), schema)?)
            }
        };
        self.declared.push(Declared { topic: topic.into(), part, codec, framing, header });
        Ok(())
    }

    /// Encodes the JSON of a record that is to be fed. What was given in base64 stays as it is.
    ///
    /// # Errors
    /// The part and the field that do not fit the schema.
    pub fn encode(&self, topic: &str, mut record: InputRecord) -> Result<InputRecord, String> {
        for ((part, text), is_binary) in
            Part::ALL.into_iter().zip([&mut record.key, &mut record.value]).zip(record.is_binary)
        {
            if let (Some(declared), Some(text), false) = (self.declared(topic, part), text, is_binary) {
                let data = declared.codec.encode(text);
                let data = data.map_err(|cause| format!("its {} does not fit the schema: {cause}", part.name()))?;
                *text = [&declared.header[..], &data].concat().into();
            }
        }
        Ok(record)
    }

    pub(crate) fn declared_topics(&self) -> impl Iterator<Item = &str> {
        self.declared.iter().map(|declared| &*declared.topic)
    }

    pub(crate) fn is_declared(&self, topic: &str, part: Part) -> bool {
        self.declared(topic, part).is_some()
    }

    fn declared(&self, topic: &str, part: Part) -> Option<&Declared> {
        self.declared.iter().find(|declared| declared.topic == topic && declared.part == part)
    }

    /// Replaces the key and the value by their JSON, as far as they decode.
    pub(crate) fn decode(&self, topic: &str, hashed: &mut Hashed) {
        if self.is_empty() || hashed.decoding.is_some() {
            return;
        }
        let raw = hashed.record.clone();
        let results =
            [(Part::Key, &mut hashed.record.key), (Part::Value, &mut hashed.record.value)].map(|(part, text)| {
                let keep = |Decoded { text: json, type_name, .. }| {
                    *text = Some(json.into());
                    type_name
                };
                Some(self.decode_part(topic, part, &raw)?.map(keep))
            });
        hashed.decoding = Some(Box::new(Decoding { raw, results }));
    }

    /// The same for a record that is not kept.
    pub(crate) fn decoded(&self, topic: &str, record: &Record) -> Record {
        let mut hashed = Hashed { hash: 0, record: record.clone(), decoding: None };
        self.decode(topic, &mut hashed);
        hashed.record
    }

    fn decode_part(&self, topic: &str, part: Part, record: &Record) -> Option<Result<Decoded, String>> {
        let bytes = part.of(record)?;
        let name = if part == Part::Key { KEY_HEADER } else { VALUE_HEADER };
        let header =
            record.headers.iter().rfind(|header| header.key == name).and_then(|header| header.value.as_deref());
        // An application that copies the headers of its input can have a stale one beside a framed value.
        let framed = || {
            self.registry.decode(bytes, header).or_else(|cause| self.registry.decode(bytes, None).map_err(|_| cause))
        };
        Some(match self.declared(topic, part).filter(|declared| declared.framing != Framing::Registry) {
            Some(declared) => declared.codec.decode(bytes).map_err(|cause| match framed() {
                Ok(_) => "it has the registry's framing, but its schema is not declared 'in the registry'".into(),
                Err(_) => cause,
            }),
            None => framed(),
        })
    }
}

impl Hashed {
    /// The record as it was written.
    pub(crate) fn raw(&self) -> &Record {
        self.decoding.as_ref().map_or(&self.record, |decoding| &decoding.raw)
    }

    /// Why its value is still binary, if it is.
    pub(crate) fn obstacle_to_json(&self) -> Option<String> {
        let is_binary =
            self.record.value.as_ref()?.iter().any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace())
                || str::from_utf8(self.record.value.as_ref()?).is_err();
        is_binary.then(|| match self.decoded(Part::Value) {
            Some(Err(cause)) => format!("its value does not decode: {cause}"),
            _ => "its value is binary; declare its schema with --schema".into(),
        })
    }

    /// The name of its type, or why it does not decode. None for a null, and in a session without schemas.
    pub(crate) fn decoded(&self, part: Part) -> Option<Result<&str, &str>> {
        Some(self.decoding.as_ref()?.results[part as usize].as_ref()?.as_deref().map_err(String::as_str))
    }
}

impl Logs {
    /// Decodes every record, as the tap has done with those that were sent.
    pub fn decode(&mut self, schemas: &Schemas) {
        for (partition, log) in &mut self.partitions {
            log.records.values_mut().for_each(|hashed| schemas.decode(&partition.topic, hashed));
        }
    }
}
