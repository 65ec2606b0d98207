//! Programs with the reference's replies, as JSON Lines: a line that names a program, then one for each request.
//!
//! ```text
//! {"program":"seed 7","format":1}
//! {"api":"DescribeGroups","version":5,"request":{"groups":["$group0"]},"response":{"groups":[...]}}
//! ```

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use thiserror::Error;

use super::symbols::Symbols;
use super::{CLIENT_ID, Program, Reply, Step};
use crate::wire::{encode_request, schema};

const FORMAT: u64 = 1;

/// A program, and what the reference did with each of its requests.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    pub name: String,
    pub program: Program,
    /// None unless every request has a saved response.
    pub expected: Option<Vec<Reply>>,
}

#[derive(Debug, Error)]
#[error("line {line}: {message}")]
pub struct FileError {
    pub line: usize,
    pub message: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Heading {
    program: String,
    format: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    api: String,
    version: i16,
    #[serde(skip_serializing_if = "Option::is_none")]
    actor: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(default = "usual_client_id", skip_serializing_if = "is_usual_client_id")]
    client_id: Value,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pipelined: bool,
    request: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    response: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waited: Option<usize>,
}

fn usual_client_id() -> Value {
    json!(CLIENT_ID)
}

fn is_usual_client_id(client_id: &Value) -> bool {
    client_id == CLIENT_ID
}

impl Case {
    pub fn to_text(&self) -> String {
        let heading = serde_json::to_string(&Heading { program: self.name.clone(), format: FORMAT });
        let steps = self.program.steps.iter().enumerate().map(|(index, step)| {
            let reply = self.expected.as_ref().map(|replies| &replies[index]);
            serde_json::to_string(&Line {
                api: step.api.name.to_owned(),
                version: step.version,
                actor: step.actor.clone(),
                user: step.user.clone(),
                client_id: step.client_id.clone(),
                pipelined: step.is_pipelined,
                request: step.request.clone(),
                response: reply.map(|reply| reply.body.clone()),
                waited: reply.map(|reply| reply.waited).filter(|waited| *waited > 0),
            })
        });
        std::iter::once(heading).chain(steps).flatten().map(|line| line + "\n").collect()
    }
}

/// Reads the programs of a file.
///
/// # Errors
/// If a line is not valid, or its request cannot be encoded.
pub fn read_cases(text: &str) -> Result<Vec<Case>, FileError> {
    let mut cases = Vec::new();
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines());
    for (line, text) in lines.filter(|(_, text)| !text.trim().is_empty()) {
        read_line(text, &mut cases).map_err(|message| FileError { line, message })?;
    }
    match cases.iter().find(|case| case.program.steps.is_empty()) {
        Some(empty) => Err(format!("program \"{}\" has no requests", empty.name)),
        None if cases.is_empty() => Err("the file has no programs".to_owned()),
        None => Ok(cases),
    }
    .map_err(|message| FileError { line: text.lines().count().max(1), message })
}

fn read_line(text: &str, cases: &mut Vec<Case>) -> Result<(), String> {
    let value: Value = serde_json::from_str(text).map_err(|error| format!("not JSON at column {}", error.column()))?;
    if value.get("program").is_some() {
        if value["format"] != FORMAT {
            return Err(format!("the format is {}, and this release reads only format {FORMAT}", value["format"]));
        }
        let heading = Heading::deserialize(value).map_err(|error| error.to_string())?;
        cases.push(Case { name: heading.program, program: Program::default(), expected: Some(Vec::new()) });
        return Ok(());
    }
    let case = cases.last_mut().ok_or(r#"the first line must name a program: {"program":"NAME","format":1}"#)?;
    let Line { api, version, actor, user, client_id, pipelined, request, response, waited } =
        Line::deserialize(value).map_err(|error| error.to_string())?;
    let api = schema::api(&api).ok_or_else(|| format!("unknown API {api}; use a name such as OffsetFetch"))?;
    if user.as_ref().is_some_and(|user| !user.starts_with('$')) {
        return Err("a user must be a name of the program, such as $user0".into());
    }
    let step = Step { api, version, actor, user, client_id, is_pipelined: pipelined, request };
    let symbols = Symbols::default();
    encode_request(api, version, 0, symbols.resolve(&step.client_id)?.as_str(), &symbols.request(&step)?)?;
    case.program.steps.push(step);
    match (&mut case.expected, response) {
        (Some(replies), Some(body)) => replies.push(Reply { body, waited: waited.unwrap_or(0) }),
        _ => case.expected = None,
    }
    Ok(())
}
