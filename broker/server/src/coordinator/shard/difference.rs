//! Finds where a coordinator's state differs from a replay of its log. Only simulated runs compare the two.

use host::Host;
use model::{StateDifference, StateField, StateFields};

use super::{Coordinator, Interruption};
use crate::coordinator::role::Role;

/// The first field that differs, and its value in memory.
pub(super) fn first<R: Role>(role: &R, replayed: &R) -> Option<(StateField, Option<String>)> {
    let (in_memory, in_log): (StateFields, StateFields) = (role.fields(), replayed.fields());
    let mut fields = in_memory.keys().chain(in_log.keys());
    let field = fields.find(|field| role.is_logged(field) && in_memory.get(*field) != in_log.get(*field))?;
    Some((field.clone(), in_memory.get(field).cloned()))
}

impl<H: Host, R: Role> Coordinator<H, R> {
    /// Replays the log again, and follows one field from batch to batch.
    pub(super) async fn trace_field(
        &self,
        field: StateField,
        in_memory: Option<String>,
    ) -> Result<StateDifference, Interruption> {
        let mut difference = StateDifference { field, in_memory, in_log: None, diverged_at: None, changed_at: None };
        self.read_intact_log(&mut |role: &R, offset| {
            let value = role.fields().remove(&difference.field);
            if value != difference.in_log {
                if difference.in_log == difference.in_memory {
                    difference.diverged_at = Some(offset);
                }
                (difference.in_log, difference.changed_at) = (value, Some(offset));
            }
        })
        .await?;
        Ok(difference)
    }
}
