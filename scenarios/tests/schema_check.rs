//! Validates a scenario against the JSON Schema of scenario files.

use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::Value;

const LOCATION: &str = "file:///scenario.schema.json";

/// Compiled once, because the tests validate hundreds of scenarios.
static COMPILED: LazyLock<(Schemas, SchemaIndex)> = LazyLock::new(|| {
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    compiler.add_resource(LOCATION, scenarios::schema()).unwrap();
    let index = compiler.compile(LOCATION, &mut schemas);
    (schemas, index.unwrap_or_else(|error| panic!("the schema is invalid: {error:#}")))
});

pub(crate) fn check(scenario: &Value) -> Result<(), String> {
    let (schemas, index) = &*COMPILED;
    schemas.validate(scenario, *index).map_err(|error| format!("{error:#}"))
}
