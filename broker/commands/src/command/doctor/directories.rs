//! The checks of a stopped node's data directories, and the facts that they are made on.

mod gather;
#[cfg(test)]
mod tests;

use host::Space;
use model::sorted::SortedMap;
use model::{BrokerId, ClusterId, TopicId};
use server::inventory::{Entry, Forecast, Identity, Metadata};

pub(super) use self::gather::gather;
use super::finding::{Finding, Report, joined, low_space};

#[derive(Default)]
pub(super) struct Facts {
    /// The configuration file, if there is one, and the ids that it sets.
    file: Option<String>,
    node: Option<BrokerId>,
    cluster: Option<ClusterId>,
    /// Directories that a running node has locked.
    in_use: Vec<String>,
    directories: Vec<Directory>,
    metadata_directory: String,
    metadata: Metadata,
}

struct Directory {
    path: String,
    /// It is one of `log.dirs`, not only `metadata.log.dir`.
    is_log_directory: bool,
    /// Why it cannot be listed.
    failure: Option<String>,
    identity: Result<Option<Identity>, String>,
    is_stopped_cleanly: bool,
    space: Option<Space>,
    subdirectories: Vec<Subdirectory>,
    /// Each entry with the reason.
    set_aside: Vec<String>,
    forecast: Forecast,
}

struct Subdirectory {
    name: String,
    entry: Entry,
    flaws: Vec<(Harm, String)>,
}

/// What a flaw in a log's files costs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Harm {
    /// Records that were synced.
    Records,
    /// The end of the log, beyond its recovery point. A crash leaves that.
    Tail,
    /// An index or a checkpoint, which the batches can replace.
    Derived,
}

impl Directory {
    fn has_metadata_log(&self) -> bool {
        self.subdirectories.iter().any(|one| one.entry == Entry::MetadataLog)
    }

    fn has_partitions(&self) -> bool {
        self.subdirectories.iter().any(|one| matches!(one.entry, Entry::Partition { .. } | Entry::Unclaimed))
    }
}

impl Facts {
    fn identities(&self) -> impl Iterator<Item = (&str, &Identity)> {
        self.directories.iter().filter_map(|one| Some((one.path.as_str(), one.identity.as_ref().ok()?.as_ref()?)))
    }

    /// The node that wrote the directories.
    fn owner(&self) -> Option<BrokerId> {
        self.identities().next().map(|(_, identity)| identity.node).or(self.node)
    }

    /// Every subdirectory, with its path.
    fn subdirectories(&self) -> impl Iterator<Item = (String, &Subdirectory)> {
        self.directories.iter().flat_map(|parent| {
            parent.subdirectories.iter().map(move |one| (format!("{}/{}", parent.path, one.name), one))
        })
    }

    /// A copy of a partition under another name, such as `old-orders-0`, is not the partition.
    fn is_foreign(&self, one: &Subdirectory) -> bool {
        let Entry::Partition { topic, index } = one.entry else { return one.entry == Entry::Foreign };
        self.metadata.topics.get(&topic).is_some_and(|topic| format!("{}-{index}", topic.name) != one.name)
    }
}

pub(super) fn check(facts: &Facts) -> Report {
    let running = Finding::warning(
        "node-running",
        "a node is running in these directories, so their files were not checked",
        "stop the node first, or check its cluster with `broker doctor --bootstrap ADDRESS`",
    );
    if let Some(running) = running.about(facts.in_use.iter().cloned()) {
        return Report::new("nothing".into(), vec![running]);
    }
    let found = identities(facts)
        .into_iter()
        .chain(placement(facts))
        .chain(damage(facts))
        .chain(incomplete(facts))
        .chain(leftovers(facts));
    let spaces = facts.directories.iter().map(|one| low_space(&one.path, one.space?));
    let partitions = facts.subdirectories().filter(|(_, one)| matches!(one.entry, Entry::Partition { .. })).count();
    let paths = joined(facts.directories.iter().map(|one| &one.path));
    Report::new(format!("{paths}: {partitions} partition(s)"), found.chain(spaces).flatten().collect())
}

fn identities(facts: &Facts) -> [Option<Finding>; 4] {
    let listed = || facts.directories.iter().filter(|one| one.failure.is_none());
    let has_data = |one: &Directory| one.has_partitions() || one.has_metadata_log();
    let unusable = facts.directories.iter().filter_map(|one| Some(format!("{}: {}", one.path, one.failure.as_ref()?)));
    let empty = listed().filter(|one| one.identity == Ok(None) && !has_data(one)).map(|one| one.path.clone());
    let unnamed = listed().filter_map(|one| match &one.identity {
        Err(error) => Some(error.clone()),
        Ok(None) if has_data(one) => Some(format!("{} has logs, but no meta.properties", one.path)),
        Ok(_) => None,
    });

    let mut contradictions = Vec::new();
    let mut seen = SortedMap::new();
    let first = facts.identities().next();
    let source =
        |is_set: bool| if is_set { facts.file.as_deref() } else { first.map(|(path, _)| path) }.unwrap_or_default();
    let cluster = facts.cluster.as_ref().or(first.map(|(_, identity)| &identity.cluster));
    for (path, identity) in facts.identities() {
        if let Some(expected) = cluster.filter(|expected| **expected != identity.cluster) {
            let source = source(facts.cluster.is_some());
            contradictions.push(format!("{path} has cluster.id {}, and {source} has {expected}", identity.cluster));
        }
        if let Some(expected) = facts.node.or(facts.owner()).filter(|expected| *expected != identity.node) {
            let source = source(facts.node.is_some());
            contradictions.push(format!("{path} has node.id {}, and {source} has {expected}", identity.node));
        }
        if let Some(other) = identity.directory.and_then(|id| seen.insert(id, path)) {
            contradictions.push(format!("{path} has the directory.id of {other}: one is a copy"));
        }
    }
    [
        Finding::critical(
            "unusable-directory",
            "data directories are missing or cannot be read",
            "mount the disk, or correct log.dirs or the permissions. A node that has never run creates its directories",
        )
        .about(unusable),
        Finding::warning(
            "empty-directory",
            "directories contain no node data: they are new, or their disks are not mounted",
            "if the node has used them before, mount the disks or correct the paths before you start it",
        )
        .about(empty),
        Finding::critical(
            "bad-meta-properties",
            "meta.properties is missing or damaged, so the node and cluster that own the logs are unknown",
            "a start restores the file from meta-checkpoint; without that, restore it from a backup of this directory. \
             Never copy it from another directory",
        )
        .about(unnamed),
        Finding::critical(
            "conflicting-meta-properties",
            "the directories do not all belong to this node, which will refuse to start",
            "mount each disk on its own node, or correct log.dirs, node.id or cluster.id",
        )
        .about(contradictions),
    ]
}

/// Compares the partitions on disk with the metadata.
fn placement(facts: &Facts) -> [Option<Finding>; 6] {
    let Metadata { is_empty, topics, .. } = &facts.metadata;
    let mut held = SortedMap::<(TopicId, i32), Vec<String>>::new();
    let mut unclaimed = SortedMap::new();
    for (path, one) in facts.subdirectories().filter(|(_, one)| !facts.is_foreign(one)) {
        match one.entry {
            Entry::Partition { topic, index } => held.entry((topic, index)).or_default().push(path),
            Entry::Unclaimed => _ = unclaimed.insert(&one.name, path),
            Entry::MetadataLog | Entry::Retired | Entry::Foreign => {}
        }
    }
    let unknown =
        || held.iter().filter(|((topic, _), _)| !topics.contains_key(topic)).flat_map(|(_, paths)| paths.clone());
    let owner = facts.owner();
    let mut missing = Vec::new();
    for (&id, topic) in topics {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let name = format!("{}-{index}", topic.name);
            let is_here = held.contains_key(&(id, index)) || unclaimed.contains_key(&name);
            if !is_here && owner.is_some_and(|owner| partition.replicas.contains(&owner)) {
                let others = joined(partition.in_sync.iter().filter(|id| Some(**id) != owner));
                missing.push(match others.as_str() {
                    "" => format!("{name}: no other replica was in sync"),
                    others => format!("{name}: also in sync on {others}"),
                });
            }
        }
    }
    let mount = if facts.file.is_some() {
        "mount the missing disk, or correct log.dirs and metadata.log.dir, before you start the node"
    } else {
        "list all of the node's directories in --data. If you did, mount the missing disk before you start the node"
    };
    let stray = facts.directories.iter().filter(|one| one.has_metadata_log() && one.path != facts.metadata_directory);
    let expected = &facts.metadata_directory;
    [
        Finding::critical(
            "missing-metadata",
            format!("there are partitions, but {expected} has no metadata that describes them"),
            mount,
        )
        .about(unknown().filter(|_| *is_empty)),
        Finding::warning(
            "unknown-partitions",
            "the topics of these partitions are not in the node's metadata: they were deleted, or the metadata is \
             older than the partitions",
            "if they were not deleted, check that all directories come from the same cluster and the same backup",
        )
        .about(unknown().filter(|_| !*is_empty)),
        Finding::critical(
            "missing-partitions",
            "replicas that are assigned to this node are missing from its directories",
            format!(
                "{mount}. If the disk is lost, the node copies the partitions from other in-sync replicas; without \
                 one, a partition needs `broker elect TOPIC --unclean`"
            ),
        )
        .about(missing),
        Finding::critical(
            "duplicate-partitions",
            "partitions are in two directories",
            "if the node has run without one of the directories, a start sets the outdated log aside. Otherwise the \
             node will refuse to start: compare them with `broker log dump`, and move the one with the lower log end \
             offset out of the data directories",
        )
        .about(held.values().filter(|paths| 1 < paths.len()).map(|paths| paths.join(" and "))),
        Finding::critical(
            "bad-partition-metadata",
            "partition.metadata is missing or damaged, so the topic id of these logs is unknown",
            "start the node: it copies such a log from another in-sync replica, \
             or else assigns it to the topic of that name",
        )
        .about(unclaimed.into_values()),
        Finding::critical(
            "misplaced-metadata",
            format!("the node expects its metadata in {expected}, but there is a metadata log in another directory"),
            "put the right directory first in log.dirs, or set metadata.log.dir to it",
        )
        .about(stray.map(|one| one.path.clone())),
    ]
}

fn damage(facts: &Facts) -> [Option<Finding>; 4] {
    let (mut logs, mut metadata, mut derived, mut unclean) =
        (Vec::new(), facts.metadata.faults.clone(), Vec::new(), Vec::new());
    let mut dumps = Vec::new();
    let is_broker = facts.owner().is_some_and(|owner| facts.metadata.brokers.contains(&owner));
    for directory in &facts.directories {
        // Only brokers leave the marker, and only in log.dirs. Without a file, metadata may be in its own directory.
        let may_be_metadata_only = facts.file.is_none() && 1 < facts.directories.len() && directory.has_metadata_log();
        let is_marked = is_broker
            && directory.is_log_directory
            && !may_be_metadata_only
            && matches!(directory.identity, Ok(Some(_)));
        let is_unclean = !directory.is_stopped_cleanly && (is_marked || directory.has_partitions());
        if is_unclean {
            unclean.push(directory.path.clone());
        }
        for one in directory.subdirectories.iter().filter(|one| !facts.is_foreign(one)) {
            for loss in directory.forecast.describe_losses(&one.name) {
                if one.entry == Entry::MetadataLog {
                    metadata.push(loss);
                } else {
                    logs.push(loss);
                    dumps.push(format!("broker log dump {}/{}", directory.path, one.name));
                }
            }
            // An index that differs from a damaged segment is a consequence.
            let is_intact = one.flaws.iter().all(|(harm, _)| *harm == Harm::Derived);
            for (harm, flaw) in one.flaws.iter().cloned() {
                match harm {
                    Harm::Tail if !directory.is_stopped_cleanly => unclean.push(flaw),
                    Harm::Records | Harm::Tail if one.entry == Entry::MetadataLog => metadata.push(flaw),
                    Harm::Records | Harm::Tail => {
                        logs.push(flaw);
                        dumps.push(format!("broker log dump {}/{}", directory.path, one.name));
                    }
                    Harm::Derived if is_intact && !is_unclean => derived.push(flaw),
                    Harm::Derived => {}
                }
            }
        }
    }
    dumps.dedup();
    [
        Finding::critical(
            "damaged-log",
            "logs are damaged: some of their records cannot be read on this node",
            "check the disk. A running node copies the log from another in-sync replica when it detects the damage; \
             if there is none, it serves the intact records, and only a backup or the object store has the others. \
             To see what is still readable, run",
        )
        .run(dumps)
        .about(logs),
        Finding::critical(
            "damaged-metadata",
            "the node's copy of the metadata is damaged",
            "check the disk. If a majority of the voters is intact, start the node and watch its log: the quorum has \
             the metadata. A start also replaces a damaged quorum-state. If fewer voters are intact, run \
             `broker quorum recover` on one of them. If none is, restore a backup, and run \
             `broker restore --config FILE`",
        )
        .about(metadata),
        Finding::warning(
            "damaged-index",
            "indexes or checkpoints do not match their logs; no records are lost",
            "check the disk. The node rebuilds these files from the log",
        )
        .about(derived),
        Finding::warning(
            "unclean-stop",
            "the node was not shut down cleanly, or this is a copy of a running node: its logs may end in incomplete \
             writes",
            "start the node to recover the logs. Stop it with SIGTERM before you copy its files",
        )
        .about(unclean),
    ]
}

fn incomplete(facts: &Facts) -> [Option<Finding>; 2] {
    let logs = facts
        .directories
        .iter()
        .flat_map(|one| one.forecast.incomplete.iter().map(|name| format!("{}/{name}", one.path)));
    [
        Finding::critical(
            "damaged-journal",
            "a journal is damaged or missing; after a power loss it has the only copy of the latest records",
            "if this is a copy, copy the directory again, with all its files and from one moment. Otherwise check the \
             disk. A start applies the intact entries",
        )
        .about(facts.directories.iter().filter_map(|one| one.forecast.journal_fault.clone())),
        Finding::critical(
            "incomplete-logs",
            "logs may lack acknowledged records, because their journal is damaged or broker-epoch-checkpoint shows a \
             rollback",
            "after a start they catch up with other in-sync replicas. A partition without one stays offline until \
             `broker elect TOPIC --unclean`",
        )
        .about(logs),
    ]
}

fn leftovers(facts: &Facts) -> [Option<Finding>; 3] {
    let paths = joined(facts.directories.iter().map(|one| &one.path));
    let node = facts.file.as_ref().map_or(format!("--data {paths}"), |file| format!("--config {file}"));
    [
        Finding::warning(
            "set-aside",
            "the node has repaired logs, lost records, or set logs aside that may have the only copy of some records",
            "recover what you need with `broker set-aside restore` or `broker set-aside replay`, then delete or \
             dismiss the entries",
        )
        .run([format!("broker set-aside list {node}")])
        .about(facts.directories.iter().flat_map(|one| one.set_aside.clone())),
        Finding::warning(
            "removed-replicas",
            "the logs of removed replicas wait until their leaders have verified their own copies; until then they \
             may have the only copy of some records",
            "do not delete them. Start the node: it deletes each log once the leader has its records, and sets it \
             aside otherwise",
        )
        .about(facts.directories.iter().flat_map(|one| one.forecast.removed_logs.clone())),
        Finding::warning(
            "foreign-directory",
            "subdirectories do not belong to the node: they use disk space that retention never frees",
            "move them out of the data directory",
        )
        .about(facts.subdirectories().filter(|(_, one)| facts.is_foreign(one)).map(|(path, _)| path)),
    ]
}
