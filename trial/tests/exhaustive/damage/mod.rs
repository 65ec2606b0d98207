//! Damages every file of a stopped node in every way, starts the cluster, and checks the [`rules`].

mod cluster;
mod files;
mod last_copies;
mod messages;
mod rules;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{Election, TopicPartition};
use evidence::What;
use host::Host;
use model::{Offset, Timestamp};
use server::inventory::{self, Forecast};
use sim::{DirectoryCopy, Options, WORLD_EPOCH};

use self::cluster::{Client, Cluster};
use self::files::{Damage, Files};
use self::messages::Messages;

/// The first is written until the stop. The second is compacted, and idle since the last start.
const TOPICS: [&str; 2] = ["orders", "balances"];
/// The records before it are deleted.
const START: Offset = Offset(9);
const SETTLE: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    Clean,
    Kill,
    PowerLoss,
}

/// A cluster of which all nodes have stopped.
struct Stopped {
    disks: Vec<DirectoryCopy>,
    /// The node to be damaged: the last leader of `orders`.
    victim: usize,
    is_last_in_sync: bool,
    lost_power: bool,
    files: Files,
    /// What was acknowledged, by topic.
    batches: BTreeMap<&'static str, BTreeMap<Offset, Vec<u8>>>,
}

#[derive(Clone, Debug)]
struct Case {
    path: String,
    damage: Damage,
}

/// What happened to the victim.
struct Restart {
    damaged: Files,
    forecast: Forecast,
    is_metadata_suspect: bool,
    refusal: Option<String>,
    /// For each topic; after this start, and after one more power loss.
    served: [Option<Vec<Served>>; 2],
    messages: String,
    files: Files,
}

struct Served {
    /// It needed an unclean election.
    was_offline: bool,
    values: BTreeMap<Offset, String>,
    /// The offset of the next record.
    end: Offset,
}

fn value(topic: &str, offset: i64) -> String {
    format!("{topic} {offset:.<60}")
}

/// Writes six records to each segment.
async fn fill(client: &Client, topic: &str, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        if offset % 6 == 0 {
            client.host.sleep(SETTLE).await;
        }
        assert_eq!(client.write(topic, value(topic, offset)).await, Offset(offset));
    }
}

async fn prepare(cluster: Cluster, stop: Stop) -> Stopped {
    let all = 0..cluster.nodes.len();
    all.clone().for_each(|index| cluster.start(index));
    cluster.world.sleep(SETTLE).await;
    let first_run = cluster.client(async |client| {
        client.create("orders", "delete").await;
        client.create("balances", "compact").await;
        client.create("obsolete", "delete").await;
        fill(&client, "balances", 0..12).await;
        fill(&client, "orders", 0..12).await;
        client.admin.delete_records(&TopicPartition::new("orders", 0), Some(START)).await.unwrap();
    });
    first_run.await.unwrap();
    for index in all.clone() {
        cluster.stop(index).await;
        cluster.start(index);
        cluster.world.sleep(SETTLE).await;
    }
    let second_run = cluster.client(async |client| {
        fill(&client, "orders", 12..36).await;
        client.state("orders").await.leader.unwrap()
    });
    let victim = second_run.await.unwrap().0 as usize - 1;
    let disk = cluster.nodes[victim].disk().look();
    let batches = TOPICS.map(|topic| {
        let mut segments = files::read(&disk, &format!("data/{topic}-0"));
        segments.retain(|path, _| path.ends_with(".log"));
        let batches = segments.values().flat_map(|bytes| model::batches(bytes).map(Result::unwrap));
        let batches = batches.map(|(header, bytes)| (header.base_offset, bytes.to_vec()));
        (topic, batches.filter(|(offset, _)| topic != "orders" || START <= *offset).collect())
    });
    for index in all.filter(|index| *index != victim).chain([victim]) {
        match stop {
            Stop::Clean => cluster.stop(index).await,
            Stop::Kill => cluster.nodes[index].crash(),
            Stop::PowerLoss => cluster.nodes[index].power_loss(),
        }
    }
    let disks = cluster.nodes.iter().map(|node| node.disk().copy_directory("data")).collect();
    let (is_last_in_sync, lost_power) = (stop == Stop::Clean, stop == Stop::PowerLoss);
    Stopped { disks, victim, is_last_in_sync, lost_power, files: files::read(&disk, "data"), batches: batches.into() }
}

/// Does what the broker's messages ask for, writes a record to each topic, and reads it from its start.
async fn use_topics(client: Client) -> Vec<Served> {
    let mut served = Vec::new();
    for topic in TOPICS {
        let was_offline = client.state(topic).await.leader.is_none();
        if was_offline {
            client.admin.elect_leaders(Election::Unclean, &[TopicPartition::new(topic, 0)]).await.unwrap();
        }
        let end = client.write(topic, "later".into()).await;
        served.push(Served { was_offline, values: client.read(topic, end).await, end });
        client.until_in_sync(topic).await;
    }
    let _is_gone_the_second_time = client.admin.delete_topic("obsolete").await;
    served
}

async fn restart(cluster: Cluster, stopped: Arc<Stopped>, case: Case) -> Restart {
    let messages = Messages::default();
    let _collecting = tracing::subscriber::set_default(messages.clone());
    cluster.nodes.iter().zip(&stopped.disks).for_each(|(node, copy)| node.disk().replace_directory("data", copy));
    let victim = &cluster.nodes[stopped.victim];
    let disk = victim.disk().look();
    case.damage.apply(&disk, &case.path);
    victim.disk().replace_directory("data", &victim.disk().copy_directory("data"));
    let damaged = files::read(&disk, "data");
    let (forecast, metadata) = (inventory::forecast(&disk, "data", "data"), inventory::metadata(&disk, "data"));
    let log = storage::stocktaking::take_stock(&disk, "data/__cluster_metadata-0").ok().flatten();
    let is_metadata_suspect = metadata.is_empty
        || !metadata.faults.is_empty()
        || log.is_some_and(|log| !log.flaws.is_empty())
        || forecast.losses.contains_key("__cluster_metadata-0");

    (0..cluster.nodes.len()).for_each(|index| cluster.start(index));
    cluster.world.sleep(SETTLE).await;
    let mut served = [None, None];
    if victim.is_running() {
        served[0] = cluster.client(use_topics).await;
        victim.power_loss();
        cluster.start(stopped.victim);
        cluster.world.sleep(SETTLE).await;
        served[1] = cluster.client(use_topics).await;
    }
    let messages = messages.0.lock().clone();
    Restart {
        damaged,
        forecast,
        is_metadata_suspect,
        refusal: None,
        served,
        messages,
        files: files::read(&disk, "data"),
    }
}

fn cases(stopped: &Stopped) -> Vec<Case> {
    let mut cases = vec![Case { path: "data".into(), damage: Damage::RemoveTemporary }];
    for path in stopped.disks[stopped.victim].directories() {
        cases.push(Case { path: path.clone(), damage: Damage::AddForeign });
        cases.extend((path != "data").then(|| Case { path: path.clone(), damage: Damage::RemoveAll }));
    }
    // The other partitions have few kinds of files that `orders` lacks.
    let is_repeated = |path: &str| path.contains("obsolete") || path.contains("balances") && !path.contains("cleaner");
    for (path, bytes) in stopped.files.iter().filter(|(path, _)| !is_repeated(path)) {
        cases.extend(Damage::of_file(path, bytes).into_iter().map(|damage| Case { path: path.clone(), damage }));
        if stopped.is_last_in_sync && path.contains("orders") && path.ends_with(".log") && !bytes.is_empty() {
            let unmarked = [Damage::FlipUnmarked(bytes.len() - 10), Damage::EmptyUnmarked];
            cases.extend(unmarked.map(|damage| Case { path: path.clone(), damage }));
        }
    }
    cases
}

fn check(stopped: &Arc<Stopped>, case: &Case, seed: u64) -> Result<(), String> {
    let options = Options { epoch: Timestamp(WORLD_EPOCH.0 + 600_000), ..Options::new(seed) };
    let (shared, own) = (stopped.clone(), case.clone());
    let run = sim::run_strict(options, move |world| restart(Cluster::new(world, shared.disks.len()), shared, own));
    let outcome = run.map_err(|failure| failure.to_string())?;
    let refusal = outcome.entries.into_iter().find_map(|entry| match entry.what {
        What::NodeStopped { error } => error,
        _ => None,
    });
    let restart = Restart { refusal, ..outcome.value };
    rules::judge(stopped, case, &restart).map_err(|broken| format!("{broken}\n{:.2000}", restart.messages))
}

fn damage_everything(size: usize, stop: Stop) {
    let run = |seed| sim::run_strict(Options::new(seed), move |world| prepare(Cluster::new(world, size), stop));
    // A power loss may keep every unsynced byte, and would then test nothing that a kill does not.
    let needs_journal = |stopped: &Stopped| {
        let last = stopped.batches["orders"].values().last().unwrap();
        !stopped.files.iter().any(|(path, bytes)| path.ends_with(".log") && bytes.ends_with(last))
    };
    let mut runs = (1..50).map(|seed| run(seed).unwrap_or_else(|failure| panic!("{failure}")).value);
    let stopped = Arc::new(runs.find(|stopped| !stopped.lost_power || needs_journal(stopped)).unwrap());
    let of_stop = if stop == Stop::Clean { ".kafka_cleanshutdown" } else { "1.frames" };
    for kind in
        [of_stop, ".index", ".snapshot", ".checkpoint", "cleaner-offset-checkpoint", "high-watermark-checkpoint"]
    {
        assert!(stopped.files.keys().any(|path| path.ends_with(kind)), "no {kind} in {:#?}", stopped.files.keys());
    }
    let cases = cases(&stopped);
    let failed = |(seed, case)| check(&stopped, case, seed).err().map(|broken| format!("{case:?}: {broken}"));
    let failures: Vec<String> = (1..).zip(&cases).filter_map(failed).collect();
    assert!(failures.is_empty(), "{} of {} cases failed:\n{}", failures.len(), cases.len(), failures.join("\n"));
}

#[test]
fn one_node_survives_damage_after_a_clean_stop() {
    damage_everything(1, Stop::Clean);
}

#[test]
fn one_node_survives_damage_after_a_kill() {
    damage_everything(1, Stop::Kill);
}

#[test]
fn one_node_survives_damage_after_a_power_loss() {
    damage_everything(1, Stop::PowerLoss);
}

#[test]
fn three_nodes_survive_damage_after_a_clean_stop() {
    damage_everything(3, Stop::Clean);
}

#[test]
fn three_nodes_survive_damage_after_a_kill() {
    damage_everything(3, Stop::Kill);
}

#[test]
fn three_nodes_survive_damage_after_a_power_loss() {
    damage_everything(3, Stop::PowerLoss);
}
