//! Compatibility levels: which earlier versions a new one is compared with, and in which direction.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Compiled, Refusal, Registry, Version};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Level {
    None,
    /// The new schema reads the data of the latest one.
    #[default]
    Backward,
    /// The latest schema reads the data of the new one.
    Forward,
    Full,
    /// The same for all earlier versions.
    BackwardTransitive,
    ForwardTransitive,
    FullTransitive,
}

impl Registry {
    pub(super) fn level(&self, subject: &str) -> Level {
        self.contents.subject_compatibility.get(subject).copied().unwrap_or(self.contents.compatibility)
    }

    /// Why a schema may not follow these versions of a subject.
    pub(super) fn obstacle(
        &self,
        subject: &str,
        new: &Compiled,
        earlier: Vec<&Version>,
    ) -> Result<Option<String>, Refusal> {
        let level = self.level(subject);
        let (is_backward, is_forward, count) = match level {
            Level::None => (false, false, 0),
            Level::Backward => (true, false, 1),
            Level::Forward => (false, true, 1),
            Level::Full => (true, true, 1),
            Level::BackwardTransitive => (true, false, earlier.len()),
            Level::ForwardTransitive => (false, true, earlier.len()),
            Level::FullTransitive => (true, true, earlier.len()),
        };
        for Version { version, id, .. } in earlier.into_iter().rev().take(count) {
            let (_, old) = self.schema(*id)?;
            let backward = is_backward.then(|| (new, old, format!("it cannot read the data of version {version}")));
            let forward = is_forward.then(|| (old, new, format!("version {version} cannot read its data")));
            for (reader, writer, failure) in backward.into_iter().chain(forward) {
                let obstacle = reader.parsed.obstacle_to_reading(&writer.parsed).map_err(|change| {
                    let remedy = format!("to register it, set the compatibility of {subject} to NONE");
                    Refusal::unsupported(&format!("a compatibility check of this change ({change}); {remedy}"))
                })?;
                if let Some(obstacle) = obstacle {
                    let level = json!(level);
                    return Ok(Some(format!(
                        "the schema is incompatible with {subject} at {level}: {failure}: {obstacle}"
                    )));
                }
            }
        }
        Ok(None)
    }
}
