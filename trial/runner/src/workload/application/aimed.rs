//! Which faults of `trial test` can hit simulated applications.

use scenarios::{FaultAction, Spec};

use crate::aimed::words::{self, Action, Order};

/// The names of all instances, such as `billing.2`. The words of a fault number them in this order, from 1.
pub(crate) fn instances(scenario: &Spec) -> Vec<String> {
    let each = scenario.applications.iter().flat_map(|one| (1..=one.count).map(move |number| (one, number)));
    each.map(|(one, number)| if one.count == 1 { one.name.clone() } else { format!("{}.{number}", one.name) }).collect()
}

pub(crate) fn parse_aimed(words: &str, instances: &[String]) -> Result<Order, String> {
    let order = words::parse(words, None)?;
    let is_known = |name: &str| instances.iter().any(|one| one == name || one.split('.').next() == Some(name));
    match &order.action {
        _ if order.trigger.as_ref().is_some_and(|(_, trigger)| trigger.dependency().is_some()) => {
            Err("only `trial test` has dependencies".into())
        }
        Action::HoldAndRestart { .. } | Action::Dependency(..) | Action::ResetIdle => {
            Err("only `trial test` has it".into())
        }
        Action::Application(_, Some(name)) if !is_known(name) => {
            Err(format!("there is no application {name:?}; choose from: {}", instances.join(", ")))
        }
        Action::Application(fault, _) if Some(instances.len() as u32) < fault.copy() => {
            Err(format!("there is no such instance; choose from: {}", instances.join(", ")))
        }
        Action::Application(..) | Action::HoldAndKill { .. } | Action::Intercept(_) | Action::Cluster { .. } => {
            Ok(order)
        }
        Action::MoveLeader { .. }
        | Action::JumpClock { .. }
        | Action::Suspend(_)
        | Action::Access { .. }
        | Action::End(_) => Err("only a served cluster has it; use the keys of scenario files, such as `clock`".into()),
    }
}

/// # Errors
/// For the first `aimed` fault whose words are wrong, even if it would never be due.
pub(super) fn check(scenario: &Spec) -> Result<(), String> {
    scenario.all_faults().iter().try_for_each(|fault| match &fault.kind {
        FaultAction::Aimed(aimed) => parse_aimed(&aimed.words, &instances(scenario))
            .map(drop)
            .map_err(|why| format!("the fault '{aimed}' is invalid: {why}")),
        _ => Ok(()),
    })
}
