//! Whether one JSON Schema accepts all values of another.
//!
//! That cannot be decided for every keyword. A change of one that has no rule here is an error, never a pass.

use model::sorted::SortedSet;
use serde_json::Value;

use super::JsonSchema;

const ANNOTATIONS: [&str; 9] =
    ["title", "description", "default", "examples", "$comment", "deprecated", "readOnly", "writeOnly", "$id"];
const LOWER_BOUNDS: [&str; 5] = ["minimum", "exclusiveMinimum", "minLength", "minItems", "minProperties"];
const UPPER_BOUNDS: [&str; 5] = ["maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties"];
/// These change the meaning of `properties` and `items`.
const ENTANGLED: [&str; 4] = ["patternProperties", "unevaluatedProperties", "prefixItems", "unevaluatedItems"];
const ANYTHING: &Value = &Value::Bool(true);

pub(in crate::formats) fn obstacle_to_reading(
    reader: &JsonSchema,
    writer: &JsonSchema,
) -> Result<Option<String>, String> {
    if writer.imported.iter().any(|(name, old)| reader.imported.iter().any(|new| new.0 == *name && new.1 != *old)) {
        return Err("a referenced schema has changed".into());
    }
    // `obstacle` takes equal references for equal schemas, so the reader's targets must accept the writer's.
    let objects = super::objects(&reader.root);
    let has_negation = objects.iter().any(|schema| schema.get("not").or(schema.get("if")).is_some());
    let references: SortedSet<&str> = objects.iter().filter_map(|schema| schema["$ref"].as_str()).collect();
    for reference in references {
        let Some(pointer) = reference.strip_prefix('#') else { continue };
        let has_changed = match (reader.root.pointer(pointer), writer.root.pointer(pointer)) {
            (Some(new), Some(old)) if !has_negation => match obstacle(new, old, reference)? {
                None => false,
                found => return Ok(found),
            },
            (Some(new), old) => old.is_some_and(|old| old != new),
            // An anchor can be anywhere.
            (None, _) => reader.root != writer.root,
        };
        if has_changed {
            return Err(format!("the target of the $ref {reference} has changed"));
        }
    }
    obstacle(&reader.root, &writer.root, "#")
}

fn obstacle(read: &Value, written: &Value, place: &str) -> Result<Option<String>, String> {
    if read == written || read == true || written == false {
        return Ok(None);
    }
    let Some(keywords) = read.as_object() else {
        return Ok(Some(format!("{place}: the writer allows it, and the reader does not")));
    };
    let has = |keyword: &str| read.get(keyword).is_some() || written.get(keyword).is_some();
    let is_indirect = ["$ref", "allOf", "anyOf", "oneOf"].iter().any(|keyword| written.get(keyword).is_some());
    if let Some(keyword) = ENTANGLED.into_iter().find(|keyword| has(keyword)) {
        return Err(format!("{place} has changed, and uses {keyword}"));
    }
    for (keyword, new) in keywords {
        let old = &written[keyword];
        let is_wider = match keyword.as_str() {
            "properties" | "additionalProperties" | "definitions" | "$defs" => true,
            keyword if new == old || ANNOTATIONS.contains(&keyword) => true,
            "items" if !new.is_array() && !old.is_array() => true,
            _ if is_indirect => return Err(format!("{place}: {keyword} has changed beside a $ref or a combination")),
            "type" => {
                let accepts = |one: &Value| list(new).any(|new| new == one || new == "number" && one == "integer");
                !old.is_null() && list(old).all(accepts)
            }
            "enum" => old.is_array() && list(old).all(|one| list(new).any(|new| new == one)),
            "required" => list(new).all(|one| list(old).any(|old| old == one)),
            keyword if LOWER_BOUNDS.contains(&keyword) && new.is_number() => {
                old.is_number() && new.as_f64() <= old.as_f64()
            }
            keyword if UPPER_BOUNDS.contains(&keyword) && new.is_number() => {
                old.is_number() && old.as_f64() <= new.as_f64()
            }
            _ => return Err(format!("{place}: {keyword} has changed")),
        };
        if !is_wider {
            return Ok(Some(format!("{place}: the reader's {keyword} is narrower than the writer's")));
        }
    }
    let properties = [read, written].into_iter().filter_map(|schema| schema["properties"].as_object());
    let names: SortedSet<&String> = properties.flat_map(|properties| properties.keys()).collect();
    let mut parts: Vec<_> = names
        .into_iter()
        .map(|name| (format!("properties/{name}"), [read, written].map(|one| property(one, name))))
        .collect();
    for keyword in ["additionalProperties", "items"] {
        parts.push((keyword.into(), [read, written].map(|schema| schema.get(keyword).unwrap_or(ANYTHING))));
    }
    for (name, [read, written]) in parts {
        if let Some(obstacle) = obstacle(read, written, &format!("{place}/{name}"))? {
            return Ok(Some(obstacle));
        }
    }
    Ok(None)
}

fn property<'a>(schema: &'a Value, name: &str) -> &'a Value {
    schema["properties"].get(name).or(schema.get("additionalProperties")).unwrap_or(ANYTHING)
}

/// The items of an array, or else the value itself.
fn list(json: &Value) -> impl Iterator<Item = &Value> {
    json.as_array().map_or(std::slice::from_ref(json), Vec::as_slice).iter()
}
