//! JSON Schema, validated by `boon`. A value is its own JSON.

mod compatibility;

use boon::{Compiler, Draft, SchemaIndex, Schemas, ValidationError};
use model::sorted::SortedMap;
use serde_json::Value;

pub(super) use compatibility::obstacle_to_reading;

use super::walk::Misfit;
use super::{depth, parse_json, too_deep};
use crate::limits::{SCHEMA_DEPTH_MAX, VALUE_BYTES_MAX};
use crate::schema::File;

/// Relative references start here. Nothing is loaded from it.
const BASE: &str = "trial:///";
/// The validator recurses for each level of a value, and for each schema that applies to that level through another.
const VALIDATION_DEPTH_MAX: usize = 200;
/// The schemas that apply to one level of a value. A few references can double their number many times.
const APPLIED_MAX: usize = 10_000;
/// Most client libraries take `format` as an annotation, so a value that violates it is no error.
const FORMATS: &str = "regex ipv4 ipv6 hostname idn-hostname email idn-email date time date-time duration period \
                       json-pointer relative-json-pointer uuid uri iri uri-reference iri-reference uri-template";

pub(crate) struct JsonSchema {
    pub(super) root: Value,
    imported: Vec<(String, Value)>,
    compiled: Schemas,
    index: SchemaIndex,
    /// The longest chain of schemas that apply to one level of a value.
    chain: usize,
}

pub(super) fn imports(text: &str) -> Result<Vec<String>, String> {
    let json = parse_json(text)?;
    let own: Vec<&str> = objects(&json).into_iter().filter_map(|object| object["$id"].as_str()).collect();
    let targets = objects(&json).into_iter().filter_map(|object| object["$ref"].as_str()?.split('#').next());
    let is_built_in = |name: &str| name.contains("://json-schema.org/");
    Ok(targets.filter(|name| !name.is_empty() && !own.contains(name) && !is_built_in(name)).map(Into::into).collect())
}

impl JsonSchema {
    pub(super) fn new(imported: &[File], root: &File) -> Result<JsonSchema, String> {
        let parse = |file: &File| Ok((file.name.clone(), parse_json(&file.text)?));
        let imported: Vec<(String, Value)> = imported.iter().map(parse).collect::<Result<_, String>>()?;
        let root = parse_json(&root.text)?;
        let mut chains = Chains { imported: &imported, known: SortedMap::new() };
        let mut chain = 1;
        for document in imported.iter().map(|(_, json)| json).chain([&root]) {
            for schema in objects(document) {
                chain = chain.max(chains.measure(schema, document, 0)?.0);
            }
        }
        let mut compiler = Compiler::new();
        compiler.set_default_draft(Draft::V7);
        compiler.use_loader(Box::new(Imported(imported.clone())));
        FORMATS.split(' ').for_each(|name| compiler.register_format(boon::Format { name, func: |_| Ok(()) }));
        let (mut compiled, location) = (Schemas::new(), format!("{BASE}trial-root.json"));
        let invalid = |error: boon::CompileError| {
            let cause = match &error {
                boon::CompileError::ValidationError { src, .. } => describe(src),
                other => format!("{other:#}").replace(&location, "").replace(BASE, ""),
            };
            format!("invalid JSON Schema: {cause}")
        };
        compiler.add_resource(&location, root.clone()).map_err(invalid)?;
        let index = compiler.compile(&location, &mut compiled).map_err(invalid)?;
        Ok(JsonSchema { root, imported, compiled, index, chain })
    }

    pub(super) fn decode(&self, bytes: &[u8]) -> Result<Value, String> {
        if bytes.len() > VALUE_BYTES_MAX {
            return Err(format!("a value may take at most {} MiB as JSON", VALUE_BYTES_MAX >> 20));
        }
        let json = serde_json::from_slice(bytes).map_err(|error| format!("it is not JSON: {error}"))?;
        self.validate(&json).map(|()| json)
    }

    pub(super) fn validate(&self, json: &Value) -> Result<(), String> {
        let depth_max = VALIDATION_DEPTH_MAX / self.chain - 1;
        if depth(json) > depth_max {
            return Err(format!("a value of this schema may be nested at most {depth_max} levels deep"));
        }
        self.compiled.validate(json, self.index).map_err(|error| describe(&error))
    }
}

/// One cause, the same in every run: the deepest, and of those the first in the alphabet.
fn describe(error: &ValidationError<'_, '_>) -> String {
    let (mut pending, mut leaves) = (vec![error], Vec::new());
    while let Some(error) = pending.pop() {
        pending.extend(&error.causes);
        if error.causes.is_empty() {
            let path = error.instance_location.to_string();
            let cause = Misfit::from(error.kind.to_string().chars().take(200).collect::<String>());
            let misfit = path.rsplit('/').filter(|name| !name.is_empty()).fold(cause, Misfit::within);
            leaves.push((std::cmp::Reverse(misfit.depth()), misfit.message()));
        }
    }
    leaves.into_iter().min().map(|(_, message)| message).unwrap_or_default()
}

/// All objects of a document, whether they are schemas or not.
fn objects(json: &Value) -> Vec<&Value> {
    let (mut pending, mut objects) = (vec![json], Vec::new());
    while let Some(json) = pending.pop() {
        pending.extend(json.as_array().into_iter().flatten());
        pending.extend(json.as_object().into_iter().flat_map(|object| object.values()));
        objects.extend(json.is_object().then_some(json));
    }
    objects
}

/// Loads only what the schema has brought along. A reference is relative to an `$id`, so only its end is compared.
struct Imported(Vec<(String, Value)>);

fn find<'a>(imported: &'a [(String, Value)], url: &str) -> Option<&'a Value> {
    let ends = |name: &str| url == name || url.ends_with(&format!("/{}", name.trim_start_matches(['.', '/'])));
    let found = imported.iter().filter(|(name, json)| ends(name) || json["$id"] == url);
    found.max_by_key(|(name, _)| name.len()).map(|(_, json)| json)
}

impl boon::UrlLoader for Imported {
    fn load(&self, url: &str) -> Result<Value, Box<dyn std::error::Error>> {
        find(&self.0, url).cloned().ok_or("it is not among the schema's references".into())
    }
}

/// Measures how schemas apply others to the same level of a value.
struct Chains<'a> {
    imported: &'a [(String, Value)],
    /// By a schema's address in memory.
    known: SortedMap<*const Value, (usize, usize)>,
}

impl<'a> Chains<'a> {
    /// The longest chain, and the number of schemas. A cycle is too deep.
    fn measure(&mut self, schema: &'a Value, document: &'a Value, depth: usize) -> Result<(usize, usize), String> {
        if let Some(known) = self.known.get(&std::ptr::from_ref(schema)) {
            return Ok(*known);
        }
        if depth > SCHEMA_DEPTH_MAX {
            return Err(too_deep());
        }
        let single = ["not", "if", "then", "else"].into_iter().filter_map(|keyword| schema.get(keyword));
        let lists = ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|keyword| schema[keyword].as_array());
        let maps = ["dependencies", "dependentSchemas"].into_iter().filter_map(|keyword| schema[keyword].as_object());
        let inner = single.chain(lists.flatten()).chain(maps.flat_map(|map| map.values()));
        let references = ["$ref", "$dynamicRef", "$recursiveRef"].into_iter().filter_map(|key| schema[key].as_str());
        let targets: Vec<_> = references.filter_map(|reference| self.resolve(reference, document)).collect();
        let (mut chain, mut count) = (1, 1);
        for (schema, document) in inner.map(|schema| (schema, document)).chain(targets) {
            let (length, applied) = self.measure(schema, document, depth + 1)?;
            (chain, count) = (chain.max(length + 1), count + applied);
        }
        if chain > SCHEMA_DEPTH_MAX {
            return Err(too_deep());
        }
        if count > APPLIED_MAX {
            return Err(format!("at most {APPLIED_MAX} schemas may apply to one value"));
        }
        self.known.insert(schema, (chain, count));
        Ok((chain, count))
    }

    /// The schema that a reference leads to, and its document.
    fn resolve(&self, reference: &str, document: &'a Value) -> Option<(&'a Value, &'a Value)> {
        let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let embedded = || objects(document).into_iter().find(|one| one["$id"] == name || one["id"] == name);
        let document = if name.is_empty() { document } else { find(self.imported, name).or_else(embedded)? };
        let is_anchor = |one: &&Value| {
            one["$anchor"] == fragment || one["$dynamicAnchor"] == fragment || one["$id"] == format!("#{fragment}")
        };
        let pointer = crate::registry::percent_decoded(fragment)?;
        Some((document.pointer(&pointer).or_else(|| objects(document).into_iter().find(is_anchor))?, document))
    }
}
