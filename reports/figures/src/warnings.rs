//! What may make a comparison misleading.

use crate::machine::BUSY;
use crate::measurements::{ACHIEVED_LOAD, ACHIEVED_PERCENT_MIN, CAUTION, DURABILITY, Measurements, System};
use crate::panels::names;

fn workload(system: &System) -> impl Iterator<Item = &String> {
    system.method.iter().filter(|line| ![DURABILITY, BUSY, CAUTION].iter().any(|start| line.starts_with(start)))
}

fn durability(system: &System) -> Option<&str> {
    system.method.iter().find_map(|line| line.strip_prefix(DURABILITY))
}

/// One sentence for all systems if they are alike, and else none: a warning has them.
pub(crate) fn shared_durability(measurements: &Measurements) -> Option<String> {
    let first = durability(measurements.systems.first()?)?;
    measurements.systems.iter().all(|other| durability(other) == Some(first)).then(|| format!("{DURABILITY}{first}"))
}

fn durability_warnings(measurements: &Measurements) -> Vec<String> {
    let systems = &measurements.systems;
    if shared_durability(measurements).is_some() || systems.iter().all(|system| durability(system).is_none()) {
        return Vec::new();
    }
    let each = |(system, name)| format!("{name}: {}", durability(system).unwrap_or("not recorded."));
    let all: Vec<String> = systems.iter().zip(names(measurements)).map(each).collect();
    vec![format!("The clusters may not give the same guarantees. {}", all.join(" "))]
}

pub(crate) fn workload_warnings(measurements: &Measurements) -> Vec<String> {
    let ([one, others @ ..], names) = (measurements.systems.as_slice(), names(measurements)) else { return Vec::new() };
    let only = |name: &str, own: &System, other: &System| {
        let own: Vec<&str> = workload(own).filter(|line| !other.method.contains(line)).map(String::as_str).collect();
        if own.is_empty() { String::new() } else { format!(" Only {name}: {}", own.join(" ")) }
    };
    let different = others.iter().zip(&names[1..]).filter(|(other, _)| !workload(other).eq(workload(one)));
    let warning = |(other, name): (&System, &String)| {
        let (first, second) = (only(&names[0], one, other), only(name, other, one));
        format!("The workloads differ, so the figures may not be comparable.{first}{second}")
    };
    different.map(warning).collect()
}

fn backlog_warnings(measurements: &Measurements) -> Vec<String> {
    let mut warnings = Vec::new();
    for (system, name) in measurements.systems.iter().zip(names(measurements)) {
        for figure in system.figures.iter().filter(|figure| figure.name == ACHIEVED_LOAD) {
            let behind = figure.rounds.iter().filter(|percent| **percent < ACHIEVED_PERCENT_MIN).count();
            if 0 < behind {
                let load = if figure.section.is_empty() { "the offered load" } else { &figure.section };
                warnings.push(format!(
                    "{name} did not keep up with {load} in {behind} of {} rounds, so those latencies may include a \
                     growing backlog.",
                    figure.rounds.len()
                ));
            }
        }
    }
    warnings
}

fn unit_warnings(measurements: &Measurements) -> Vec<String> {
    let ([one, others @ ..], names) = (measurements.systems.as_slice(), names(measurements)) else { return Vec::new() };
    let mut warnings = Vec::new();
    for (other, name) in others.iter().zip(&names[1..]) {
        for figure in &one.figures {
            let key = (&figure.section, &figure.name, &figure.case);
            let same = other.figures.iter().filter(|each| (&each.section, &each.name, &each.case) == key);
            let units: Vec<&str> = same.map(|each| each.unit.as_str()).collect();
            if !units.is_empty() && !units.contains(&figure.unit.as_str()) {
                let (title, units) = (figure.title(), units.join(" and "));
                warnings.push(format!(
                    "\"{title}\" is not compared: {} has it in {}, and {name} in {units}.",
                    names[0], figure.unit
                ));
            }
        }
    }
    warnings
}

/// What may make the figures misleading: a backlog, or another durability, workload, unit, machine or time.
pub(crate) fn warnings(measurements: &Measurements) -> Vec<String> {
    let [one, others @ ..] = measurements.systems.as_slice() else { return Vec::new() };
    let mut warnings = [durability_warnings, backlog_warnings, workload_warnings, unit_warnings]
        .map(|find| find(measurements))
        .concat();
    for (system, name) in measurements.systems.iter().zip(names(measurements)) {
        let lines = system.method.iter();
        let lines = lines.filter_map(|line| line.strip_prefix(CAUTION).or(line.starts_with(BUSY).then_some(line)));
        warnings.extend(lines.map(|line| format!("{name}: {line}")));
    }
    // `broker bench` adds whose machine it is.
    let machine = |system: &crate::System| system.machine.replace(" (the client's)", "");
    if others.iter().any(|other| machine(other) != machine(one)) {
        warnings.push("The systems were measured on different machines.".into());
    }
    if others.iter().any(|other| other.date != one.date) {
        warnings.push(
            "The systems were measured at different times, so other load on the machine can look like a difference. \
             Alternate the rounds to rule that out."
                .into(),
        );
    }
    warnings
}
