//! The nodes of an imported cluster, by their own ids. Each assumption gets a note.

use std::collections::{BTreeMap, BTreeSet};

use super::{ImportError, Input, some_of};
use crate::check::{BROKERS_MAX, CONTROLLERS_MAX};

const USUAL_COUNT: usize = 3;
/// Of brokers that are known only by their number. A reduction keeps far fewer.
const COUNTED_MAX: usize = 1_000;

pub(super) struct Topology {
    /// Those that are also controllers come first, as a scenario needs it.
    pub(super) brokers: Vec<u32>,
    /// How many are.
    pub(super) combined: usize,
    /// Dedicated ones. The id may be unknown.
    pub(super) controllers: Vec<Option<u32>>,
    /// Empty, or it has every broker.
    pub(super) racks: BTreeMap<u32, String>,
}

impl Topology {
    pub(super) fn new(input: &mut Input<'_>, given_racks: &BTreeMap<u32, String>) -> Result<Topology, ImportError> {
        let Input { servers, topics, notes, nodes, partial, .. } = input;
        let mut files = BTreeMap::new();
        for (id, name) in servers.iter().filter_map(|server| Some((server.id?, server.name))) {
            if let Some(other) = files.insert(id, name) {
                return Err(ImportError::new(
                    format!("{other} and {name} both have node id {id}"),
                    "give each node's file once",
                ));
            }
        }
        let mut voters: BTreeSet<u32> = servers.iter().flat_map(|server| server.voters.iter().copied()).collect();
        voters.extend(servers.iter().filter(|server| server.is_controller).filter_map(|server| server.id));
        let mut brokers: BTreeSet<u32> =
            topics.values().flat_map(|topic| topic.partitions.values().flatten().copied()).collect();
        brokers.extend(servers.iter().filter(|server| server.is_broker).filter_map(|server| server.id));
        brokers.extend(nodes.listed.keys());
        let unknown = some_of(given_racks.keys().filter(|id| !voters.contains(id) && !brokers.contains(id)), 8);
        if !unknown.is_empty() && !topics.is_empty() {
            notes.push(format!("CHECK: only --rack names these ids, so they are brokers without replicas: {unknown}."));
        }
        brokers.extend(given_racks.keys().filter(|id| !voters.contains(id)));
        let is_combined = nodes.is_combined
            || servers.iter().any(|server| server.is_broker && server.is_controller)
            || !voters.is_disjoint(&brokers);
        let quorum_size = servers
            .iter()
            .map(|server| server.quorum_size)
            .fold(voters.len().max(nodes.controllers as usize), usize::max);
        if CONTROLLERS_MAX < quorum_size as u32 {
            let message = format!("the files name {quorum_size} controllers; a scenario has at most {CONTROLLERS_MAX}");
            return Err(ImportError::new(message, "give the files of one cluster"));
        }
        if is_combined {
            let dedicated = servers.iter().filter(|server| !server.is_broker).map(|server| server.name);
            notes.extend(
                dedicated.map(|file| {
                    format!("CHECK: {file} is simulated as a broker and controller, like the other voters.")
                }),
            );
            brokers.extend(&voters);
        }
        let counted = if 0 < nodes.brokers { nodes.brokers } else { nodes.brokers_without_pools } as usize;
        let mut needed = counted;
        if topics.is_empty() && counted == 0 && nodes.listed.is_empty() {
            let factors =
                servers.iter().flat_map(|server| &server.config).filter(|(key, _)| key.ends_with("replication.factor"));
            let factors =
                factors.filter_map(|(_, factor)| factor.to_string().parse().ok()).chain(partial.replicas_max());
            needed = factors.max().map_or(USUAL_COUNT, |most| most.clamp(1, BROKERS_MAX) as usize);
            notes.push(
                "CHECK: without the output of kafka-topics --describe, the brokers and the topic are guesses.".into(),
            );
        }
        // Strimzi and the charts count from 0.
        let unused = (u32::from(counted == 0)..).filter(|id| !brokers.contains(id) && !voters.contains(id));
        brokers.extend(Vec::from_iter(unused.take(needed.min(COUNTED_MAX).saturating_sub(brokers.len()))));
        if servers.iter().any(|server| server.has_zookeeper) {
            notes.push(
                "CHECK: the cluster uses ZooKeeper. It is simulated with KRaft, whose failover times differ.".into(),
            );
        } else if quorum_size == 0 {
            notes.push(format!("CHECK: no file names the controllers, so {USUAL_COUNT} are assumed."));
        } else if nodes.controllers == 0
            && servers.iter().all(|server| server.voters.is_empty() && server.quorum_size == 0)
        {
            notes.push(format!("CHECK: no file lists the controllers, so only the {quorum_size} with a file count."));
        }
        let quorum_size = if quorum_size == 0 { USUAL_COUNT } else { quorum_size };

        let mut racks: BTreeMap<u32, String> =
            servers.iter().filter_map(|server| server.id.zip(server.rack.clone())).collect();
        racks.extend(nodes.listed.iter().filter_map(|(id, rack)| Some((*id, rack.clone()?))));
        for (id, rack) in given_racks {
            if racks.insert(*id, rack.clone()).is_some_and(|own| own != *rack) {
                notes.push(format!("CHECK: --rack overrides the broker.rack of node {id}."));
            }
        }
        let unplaced = some_of(brokers.iter().filter(|id| !racks.contains_key(id)), 8);
        if !unplaced.is_empty() && (!racks.is_empty() || servers.iter().any(|server| server.rack.is_some())) {
            racks.clear();
            notes.push(format!(
                "CHECK: racks are left out, because those of these brokers are unknown: {unplaced}. Give each broker's \
                 file, or flags such as --rack a=1,4."
            ));
        }
        let mut brokers = Vec::from_iter(brokers);
        brokers.sort_by_key(|id| !voters.contains(id));
        let (combined, dedicated) = if is_combined { (quorum_size.min(brokers.len()), 0) } else { (0, quorum_size) };
        let controllers = voters.into_iter().map(Some).chain(std::iter::repeat(None)).take(dedicated).collect();
        Ok(Topology { brokers, combined, controllers, racks })
    }

    pub(super) fn rack(&self, node: u32) -> Option<&str> {
        self.racks.get(&node).map(String::as_str)
    }
}
