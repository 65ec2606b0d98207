//! The incidents that a sweep tries on a scenario without faults.

use std::time::Duration;

use scenarios::{Setting, Span, Spec, When};

/// Groups have formed by then.
const WARM_UP: Duration = Duration::from_secs(10);
/// Longer than Kafka's default timeouts, so that the figures show whether the cluster recovers by itself.
const OUTAGE: Duration = Duration::from_secs(55);
/// Of a node that is restarted, or of the whole cluster.
const DOWNTIME: Duration = Duration::from_secs(5);
/// How long a broker needs to stop and to catch up, and how long the workload goes on after an incident.
const RECOVERY: Duration = Duration::from_secs(5);

/// Each one's name, and the settings that add it.
pub(super) fn of(scenario: &Spec) -> Vec<(String, Vec<Setting>)> {
    let brokers = scenario.cluster.brokers;
    let at = WARM_UP + scenario.workloads().filter_map(|workload| Some(workload.starts?.to)).max().unwrap_or_default();
    let incident = |name: &str, kind: &str, lasts: Duration, whole: Duration| {
        let fault = format!("faults=[{{ at = \"{}\", {kind}, for = \"{}\" }}]", Span(at), Span(lasts));
        (name.to_owned(), parsed(std::iter::once(fault).chain(lasting(scenario, at + whole + RECOVERY))))
    };
    let machines = (1..=brokers).map(|id| format!("broker {id}"));
    let racks = scenario.occupied_racks().into_iter().map(|rack| format!("rack {rack}"));
    let outages = machines.chain(racks).map(|target| {
        let name = format!("{target} loses power");
        incident(&name, &format!("power_loss = {}", toml::Value::from(target)), OUTAGE, OUTAGE)
    });
    let others = [
        incident("all nodes lose power", r#"power_loss = "all nodes""#, DOWNTIME, OUTAGE),
        incident("a broker crashes", r#"crash = "random broker""#, OUTAGE, OUTAGE),
        incident("rolling restart", r#"roll = { of = "all brokers" }"#, DOWNTIME, (DOWNTIME + RECOVERY) * brokers),
        incident("a disk is slow", r#"slow_disk = { of = "random broker", times = 250 }"#, 4 * DOWNTIME, 4 * DOWNTIME),
    ];
    std::iter::once(("none".to_owned(), Vec::new())).chain(outages).chain(others).collect()
}

/// The settings that make room for faults which would otherwise end early, with the workload.
pub(super) fn room_for_faults(scenario: &Spec) -> Vec<Setting> {
    let ends = scenario.all_faults().into_iter().filter_map(|fault| match fault.when {
        When::At(at) if scenario.phases.is_empty() => Some(at.to + fault.lasts?.to),
        _ => None,
    });
    parsed(
        ends.max().filter(|end| scenario.length() < *end).into_iter().flat_map(|end| lasting(scenario, end + RECOVERY)),
    )
}

fn parsed(settings: impl Iterator<Item = String>) -> Vec<Setting> {
    settings.map(|text| text.parse().unwrap_or_else(|error| unreachable!("{text}: {error}"))).collect()
}

/// The settings that keep the run and its clients going until `end`. An outage is measured only while clients try.
fn lasting(scenario: &Spec, end: Duration) -> Vec<String> {
    let short = scenario.workloads().filter(|workload| workload.lasts.is_some_and(|lasts| lasts.from < end));
    let longer = short.filter_map(|workload| {
        let number: usize = workload.name.rsplit(' ').next()?.parse().ok()?;
        Some(format!("{}s.{}.for={}", workload.kind, number - 1, Span(end)))
    });
    longer.chain((scenario.length() < end).then(|| format!("cluster.duration={}", Span(end)))).collect()
}
