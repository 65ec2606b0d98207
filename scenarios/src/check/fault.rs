//! Sense in faults: whom they mean, and when.

use super::{
    Checked, between, in_time, known_partition, known_phase, never_nothing, no_topic, some_time, up_to, words, wrong,
};
use crate::expect::{Goal, Reach};
use crate::fault::{
    Clock, ClockFault, Condition, DiskFault, FaultAction, FaultKind, FaultSpec, Moment, NetworkFault, NodeFault,
    Reconfigure, Sectors, Trigger, When,
};
use crate::parse::Step;
use crate::spec::Spec;
use crate::words::{LogDir, Place, Selector, nearest};
use crate::workload::{COUNT_MAX, Workload};

pub(super) fn fault(scenario: &Spec, place: usize, fault: &FaultSpec) -> Checked {
    let here = |key: &str| path!["faults", place, key];
    let phase = known_phase(scenario, here("during"), fault.during.as_deref())?;
    match fault.when {
        When::At(at) => in_time(scenario, here("at"), phase, "the fault begins", at.to)?,
        When::Every { every, between } => {
            never_nothing(here("every"), every)?;
            if let Some(between) = between {
                in_time(scenario, here("between"), phase, "faults begin", between.to)?;
            }
        }
    }
    some_time(here("for"), fault.lasts)?;
    if fault.kind.is_instant() && fault.lasts.is_some() {
        let message = format!("`{}` is instantaneous and has no duration", fault.kind.key());
        return wrong(here("for"), message, "remove `for`, or use `every` to repeat the fault");
    }
    let key = fault.kind.key();
    for (inner, one) in fault.kind.selectors() {
        let mut path = here(key);
        path.extend(inner.map(Step::from));
        selector(scenario, path, one)?;
    }
    if let Some(one) = &fault.trigger {
        trigger(scenario, place, one, fault.moment)?;
    }
    if fault.spare_quorum && !matches!(fault.kind.base(), Some(FaultKind::Disk(DiskFault::Wiped(_)))) {
        return wrong(here("spare_quorum"), "`spare_quorum` goes with `wiped_disk`", "remove `spare_quorum`");
    }
    let has_disk = match &fault.kind {
        FaultAction::Base(FaultKind::Node(fault)) => have_disks(scenario, fault.of()),
        FaultAction::Base(FaultKind::Disk(_) | FaultKind::Operator(_))
        | FaultAction::DamagedFile(_)
        | FaultAction::FrozenDisk(_) => true,
        FaultAction::Base(FaultKind::Network(_) | FaultKind::Clock(_))
        | FaultAction::Aimed(_)
        | FaultAction::LateRequests(_)
        | FaultAction::ObjectStore(_)
        | FaultAction::Scale(_)
        | FaultAction::Send(_) => false,
    };
    if fault.moment == Some(Moment::WritesInFlight) && !has_disk {
        let message = format!("this `{key}` affects no disk, so it cannot wait for writes in flight");
        return wrong(here("when"), message, "remove `when`, or target a broker or its disk");
    }
    if fault.moment == Some(Moment::NodeIsStarting) && !has_disk {
        let message = format!("this `{key}` affects no disk, so it cannot wait for a node to start");
        return wrong(here("when"), message, "remove `when`, or target a broker or its disk");
    }
    match &fault.kind {
        FaultAction::Base(FaultKind::Node(fault)) => node(scenario, here(key), fault),
        FaultAction::Base(FaultKind::Network(fault)) => network(scenario, here(key), fault),
        FaultAction::Base(FaultKind::Disk(fault)) => disk(scenario, here(key), fault),
        FaultAction::FrozenDisk(frozen) if frozen.of.means_clients() => {
            wrong(here(key), "this fault needs the log directories of a broker", "name a broker, or use stalled_disk")
        }
        FaultAction::FrozenDisk(frozen) => frozen
            .log_dir
            .iter()
            .try_for_each(|one| log_dir(scenario, path!["faults", place, key, "log_dir"], one, false)),
        FaultAction::DamagedFile(damaged) if damaged.of.means_clients() => no_disk(here(key), &damaged.of),
        FaultAction::DamagedFile(_) if fault.lasts.is_none() => {
            wrong(here(key), "`damaged_file` needs to know when the node starts again", "add for = \"1s\"")
        }
        FaultAction::LateRequests(late) if late.from.as_ref().is_some_and(|from| !from.means_clients()) => {
            wrong(here(key), "only the requests of clients can be late", "name a client, or remove `from`")
        }
        FaultAction::LateRequests(late) if late.by.0.is_zero() => {
            wrong(here(key), "the requests are late by no time", "write, for example, by = \"4s\"")
        }
        FaultAction::ObjectStore(_) if !scenario.cluster.has_tiered_storage() => {
            let help = "add \"remote.log.storage.system.enable\" = true to [cluster.config]";
            wrong(here(key), "the cluster has no object store", help)
        }
        FaultAction::Aimed(_) if scenario.applications.is_empty() => {
            wrong(here(key), "`aimed` needs an application", "add an [[applications]] table for your own code")
        }
        FaultAction::Aimed(_) if fault.lasts.is_some() => {
            wrong(here("for"), "`aimed` has its length in its words", "write aimed = \"pause application for 5s\"")
        }
        FaultAction::Aimed(_)
        | FaultAction::DamagedFile(_)
        | FaultAction::LateRequests(_)
        | FaultAction::ObjectStore(_) => Ok(()),
        FaultAction::Send(of) if of.to_string().split(" and ").all(|part| part.contains("producer")) => Ok(()),
        FaultAction::Send(_) => wrong(here(key), "only a producer can send a record", "write send = \"producer 1\""),
        FaultAction::Scale(scale) => match scale.of {
            Selector::Consumer(number) if scenario.consumers[number as usize - 1].group.is_some() => {
                between(path!["faults", place, key, "to"], "to", scale.to, 0, COUNT_MAX)
            }
            _ => {
                let help = "name one table of consumers with a `group`, such as \"consumer 1\"";
                wrong(path!["faults", place, key, "of"], format!("{} cannot be scaled", scale.of), help)
            }
        },
        FaultAction::Base(FaultKind::Clock(fault)) => clock(here(key), fault),
        FaultAction::Base(FaultKind::Operator(fault)) => super::operator::operator(scenario, here(key), fault),
    }
}

fn trigger(scenario: &Spec, place: usize, trigger: &Trigger, moment: Option<Moment>) -> Checked {
    let here = |key: &str| path!["faults", place, key];
    let brokers = scenario.cluster.brokers;
    match &trigger.after {
        Condition::Reached(Goal::Seen(
            event @ (Reach::AllRead | Reach::AckedRecordLost | Reach::SendFailed | Reach::ConsumerSlept),
        )) => {
            let message = format!("\"{event}\" is known only at the end of a run");
            wrong(here("after"), message, "wait for another event, a coverage point or a state")
        }
        Condition::Reached(_) if trigger.same_node && moment.is_some() => {
            wrong(here("when"), "a fault cannot have both `same_node` and `when`", "use `delay` instead of `when`")
        }
        Condition::Reached(_) => Ok(()),
        Condition::InSync(..) | Condition::NoLeader(_) if trigger.same_node => {
            wrong(here("same_node"), "the state of a partition does not belong to one node", "remove `same_node`")
        }
        Condition::InSync(_, count) if !(1..=brokers as usize).contains(count) => {
            let message = format!("no in-sync set of this cluster can have {count} replicas");
            wrong(here("after"), message, format!("write {}", up_to(brokers)))
        }
        Condition::InSync(partition, _) | Condition::NoLeader(partition) => match scenario.topic(&partition.topic) {
            Some(topic) => known_partition(here("after"), topic, partition.index),
            None => no_topic(scenario, here("after"), &partition.topic),
        },
    }
}

fn node(scenario: &Spec, mut path: Vec<Step>, fault: &NodeFault) -> Checked {
    match fault {
        NodeFault::PowerLoss(clients) if !have_disks(scenario, clients) => no_disk(path, clients),
        NodeFault::Restart(of) => can_shut_down(scenario, path, of),
        NodeFault::Reconfigure(Reconfigure { of, .. }) if of.means_clients() => {
            path.push("of".into());
            wrong(path, format!("{of} has no configuration"), "name a broker")
        }
        NodeFault::Reconfigure(Reconfigure { with, .. }) => {
            path.push("with".into());
            if with.is_empty() {
                return wrong(path, "`with` is empty", "set at least one key, or use `restart`");
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn disk(scenario: &Spec, path: Vec<Step>, fault: &DiskFault) -> Checked {
    if !have_disks(scenario, fault.of()) {
        return no_disk(path, fault.of());
    }
    let needs_logs = fault.log_dir().is_some()
        || !matches!(
            fault,
            DiskFault::Full(_)
                | DiskFault::Quota(_)
                | DiskFault::NoInodes(_)
                | DiskFault::Error(_)
                | DiskFault::Stalled(_)
                | DiskFault::Slow(_)
        );
    if needs_logs && fault.of().means_clients() {
        let help = "use full_disk, disk_quota, no_inodes, disk_error, stalled_disk or slow_disk, without `log_dir`";
        return wrong(path, "this fault needs the log directories of a broker", help);
    }
    let here = |key: &str| [&path[..], &[key.into()]].concat();
    if let Some(named) = fault.log_dir() {
        log_dir(scenario, here("log_dir"), named, matches!(fault, DiskFault::Wiped(_)))?;
    }
    match fault {
        DiskFault::Slow(slow) => between(here("times"), "times", slow.times, 2, 100_000),
        DiskFault::Rot(Sectors { sectors, .. }) | DiskFault::Unreadable(Sectors { sectors, .. }) => {
            between(here("sectors"), "sectors", *sectors, 1, 1_000)
        }
        DiskFault::Full(_)
        | DiskFault::Quota(_)
        | DiskFault::NoInodes(_)
        | DiskFault::Error(_)
        | DiskFault::Dead(_)
        | DiskFault::Stalled(_)
        | DiskFault::LostWrites(_)
        | DiskFault::MisdirectedWrites(_)
        | DiskFault::Wiped(_) => Ok(()),
    }
}

fn log_dir(scenario: &Spec, path: Vec<Step>, log_dir: &LogDir, is_wiped: bool) -> Checked {
    let most = scenario.cluster.log_dirs;
    match log_dir {
        LogDir::Number(1) if is_wiped => {
            let help = "remove `log_dir` to wipe the whole disk, or name another directory";
            wrong(path, "the first log directory holds the metadata and cannot be wiped alone", help)
        }
        LogDir::Number(number) if most < *number => {
            let help = format!("write {}, or give brokers more with log_dirs in [cluster]", up_to(most));
            wrong(path, format!("there is no log directory {number}"), help)
        }
        LogDir::Number(_) => Ok(()),
        LogDir::Of(partition) => match scenario.topic(&partition.topic) {
            Some(topic) => known_partition(path, topic, partition.index),
            None => no_topic(scenario, path, &partition.topic),
        },
    }
}

fn clock(path: Vec<Step>, fault: &ClockFault) -> Checked {
    match fault {
        ClockFault::Wrong(Clock { offset: None, drift: None, .. }) => wrong(
            path,
            "the clock fault has no offset and no drift",
            "write an offset such as \"+3s\", a drift such as \"+200ppm\", or both",
        ),
        ClockFault::Wrong(_) => Ok(()),
    }
}

fn workload(scenario: &Spec, selector: &Selector) -> Option<Workload> {
    let name = selector.to_string();
    scenario.workloads().find(|workload| {
        workload.name == name
            || (1..=scenario.instances_max(workload)).any(|number| name == format!("{}.{number}", workload.name))
    })
}

fn have_disks(scenario: &Spec, selector: &Selector) -> bool {
    let has_disk = |one: &Selector| !one.means_clients() || workload(scenario, one).is_some_and(|one| one.has_disk);
    selector.parts().iter().all(has_disk)
}

pub(super) fn can_shut_down(scenario: &Spec, path: Vec<Step>, selector: &Selector) -> Checked {
    let closes =
        |one| workload(scenario, one).is_some_and(|workload| ["producer", "consumer"].contains(&workload.kind));
    match selector.parts().iter().find(|one| !have_disks(scenario, one) && !closes(one)) {
        Some(one) => wrong(
            path,
            format!("{one} cannot be restarted"),
            "name a producer or a consumer, or use `crash` or `pause`",
        ),
        None => Ok(()),
    }
}

fn no_disk(path: Vec<Step>, clients: &Selector) -> Checked {
    wrong(path, format!("{clients} has no disk"), "name a broker, or use `crash` or `pause` for a client")
}

fn network(scenario: &Spec, mut path: Vec<Step>, fault: &NetworkFault) -> Checked {
    let nodes = scenario.cluster.brokers + scenario.cluster.controllers;
    match fault {
        NetworkFault::Partition(cut) | NetworkFault::Hold(cut)
            if cut.from.is_none() && matches!(cut.split, Selector::AllBrokers | Selector::AllNodes) =>
        {
            path.push("split".into());
            let help = "select only some of them, or name the other side with `from`";
            wrong(path, format!("splitting off {} leaves no node on the other side", cut.split), help)
        }
        NetworkFault::Bridge(clients) | NetworkFault::Ring(clients) if clients.means_clients() => {
            wrong(path, format!("{clients} is not a broker or controller"), "name brokers, or the controller")
        }
        NetworkFault::Bridge(_) if nodes < BRIDGE_MIN => wrong(
            path,
            format!("a bridge needs at least 3 nodes, but the cluster has {nodes}"),
            "write brokers = 3 or more",
        ),
        NetworkFault::Ring(_) if nodes < RING_MIN => {
            let message = format!("a ring of {nodes} nodes cuts no link");
            wrong(path, message, "write brokers = 4 or more, or use `partition` with `from` to cut one link")
        }
        NetworkFault::Flap(flap) => {
            let inner = |key: &str| path.iter().cloned().chain([key.into()]).collect();
            never_nothing(inner("up"), flap.up)?;
            never_nothing(inner("down"), flap.down)
        }
        NetworkFault::Swizzle(swizzle) => {
            path.push("step".into());
            never_nothing(path, swizzle.step)
        }
        _ => Ok(()),
    }
}

/// One in the middle, and one on each side.
const BRIDGE_MIN: u32 = 3;

/// In a smaller one the neighbours are all.
const RING_MIN: u32 = 4;

pub(super) fn selector(scenario: &Spec, path: Vec<Step>, selector: &Selector) -> Checked {
    selector.parts().iter().try_for_each(|one| one_selector(scenario, path.clone(), one))
}

fn one_selector(scenario: &Spec, path: Vec<Step>, selector: &Selector) -> Checked {
    if let Some(partition) = selector.partition() {
        let Some(topic) = scenario.topic(&partition.topic) else {
            return no_topic(scenario, path, &partition.topic);
        };
        return known_partition(path, topic, partition.index);
    }
    match selector.place() {
        Some(Place::Rack(rack)) => return crate::racks::occupied_rack(scenario, path, rack),
        Some(Place::Controller(node)) => return super::may_vote(scenario, path, node),
        Some(Place::AllControllers) | None => {}
    }
    let there = |noun: &str, number: u32, there: u32| {
        if (1..=there).contains(&number) {
            return Ok(());
        }
        let help = if there == 0 {
            format!("add a {noun}, or select something else")
        } else {
            format!("write {noun} {}", up_to(there))
        };
        wrong(path.clone(), format!("there is no {noun} {number}"), help)
    };
    // A number names a table, with all its instances.
    let tables = |kind| scenario.workloads().filter(|workload| workload.kind == kind).count() as u32;
    match selector {
        Selector::Broker(number) => there("broker", *number, scenario.cluster.brokers),
        Selector::AnyBrokers(count) if !(1..=scenario.cluster.brokers).contains(count) => {
            let (message, most) = (format!("cannot select {count} brokers"), scenario.cluster.brokers);
            wrong(path, message, format!("write \"any 1 brokers\" to \"any {most} brokers\", or add brokers"))
        }
        Selector::Producer(number) => there("producer", *number, tables("producer")),
        Selector::Consumer(number) => there("consumer", *number, tables("consumer")),
        Selector::Worker(number) => there("worker", *number, tables("worker")),
        Selector::Pipeline(number) => there("pipeline", *number, tables("pipeline")),
        _ if selector.named_workload().is_some() && workload(scenario, selector).is_none() => {
            let name = selector.to_string();
            let table = name.split_once('.').and_then(|(table, _)| workload(scenario, &table.parse().ok()?));
            if let Some(Workload { name: table, count, .. }) = table {
                let help = format!("instances are numbered from 1, and {table} has count = {count}");
                return wrong(path, format!("there is no {name}"), help);
            }
            let names: Vec<String> = scenario.workloads().map(|workload| workload.name).collect();
            let kind = name.split(' ').next().unwrap_or_default();
            let meant = nearest(&name, names.iter().map(String::as_str))
                .map(|meant| format!("did you mean \"{meant}\"? If not, "));
            wrong(
                path,
                format!("there is no {name}"),
                format!("{}declare it under [[{kind}s]]", meant.unwrap_or_default()),
            )
        }
        Selector::TransactionCoordinatorOf(name) if !scenario.pipelines.iter().any(|one| one.name == *name) => {
            let names = || scenario.pipelines.iter().map(|one| one.name.as_str());
            let help = match nearest(name, names()) {
                Some(meant) => format!("did you mean \"{meant}\"?"),
                None if scenario.pipelines.is_empty() => format!("add a [[pipelines]] with name = \"{name}\""),
                None => format!("the pipelines are: {}", words(names())),
            };
            wrong(path, format!("there is no pipeline \"{name}\""), help)
        }
        Selector::RandomMinority | Selector::RandomMajority if scenario.cluster.brokers < 3 => {
            let message = format!("a cluster of {} brokers has no minority", scenario.cluster.brokers);
            wrong(path, message, "write brokers = 3 or more, or name a broker")
        }
        _ => Ok(()),
    }
}
