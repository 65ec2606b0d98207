//! Damage that nobody has found yet when another copy is about to be deleted, and damage that leaves little evidence.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Election, Resource, TopicPartition};
use host::{Disk, Host};
use model::remote::StoreSettings;
use model::{BrokerId, Offset};
use server::inventory;
use sim::{Options, SimDisk};

use super::cluster::{Client, Cluster};
use super::files::{self, Damage};
use super::{SETTLE, fill, value};

const TOPIC: &str = "orders";
const LOG: &str = "data/orders-0";
const FIRST_SEGMENT: &str = "data/orders-0/00000000000000000000.log";
const END: i64 = 18;

/// Runs `test` on a cluster whose topic has three segments.
fn run<F: Future<Output = ()> + Send + 'static>(size: usize, test: impl Fn(Cluster) -> F + Send + Sync + 'static) {
    let run = sim::run_strict(Options::new(1), async move |world| {
        let cluster = Cluster::new(world, size).with_tiered_storage();
        (0..size).for_each(|index| cluster.start(index));
        cluster.world.sleep(SETTLE).await;
        let filled = cluster.client(async |client| {
            client.create(TOPIC, "delete").await;
            fill(&client, TOPIC, 0..END).await;
        });
        filled.await.unwrap();
        cluster.world.sleep(SETTLE).await;
        test(cluster).await;
    });
    run.map(drop).unwrap_or_else(|failure| panic!("{failure}"));
}

fn disk(cluster: &Cluster, index: usize) -> SimDisk {
    cluster.nodes[index].disk().look()
}

/// Changes the value of the first record. The restart empties the broker's cache, and does not read that segment.
async fn damage_first_record(cluster: &Cluster, index: usize) {
    cluster.stop(index).await;
    Damage::Flip(100).apply(&disk(cluster, index), FIRST_SEGMENT);
    cluster.start(index);
    cluster.world.sleep(SETTLE).await;
}

async fn start(cluster: &Cluster, index: usize) {
    cluster.start(index);
    cluster.world.sleep(2 * SETTLE).await;
}

async fn configure(cluster: &Cluster, settings: &'static [(&str, &str)]) {
    let settings = settings.iter().map(|(key, value)| (key.to_string(), Some(value.to_string()))).collect();
    let altered = cluster.client(async move |client| {
        client.admin.alter_settings(&Resource::Topic(TOPIC.into()), &settings).await.unwrap();
    });
    altered.await.unwrap();
    cluster.world.sleep(2 * SETTLE).await;
}

async fn reassign(cluster: &Cluster, brokers: &'static [i32]) {
    let target = (TopicPartition::new(TOPIC, 0), Some(brokers.iter().copied().map(BrokerId).collect()));
    cluster.client(async move |client| client.admin.reassign(&[target]).await.unwrap()).await.unwrap();
    cluster.world.sleep(2 * SETTLE).await;
}

async fn read(cluster: &Cluster, end: i64) -> BTreeMap<Offset, String> {
    cluster.client(async move |client| client.read(TOPIC, Offset(end)).await).await.unwrap()
}

fn records(offsets: std::ops::Range<i64>) -> BTreeMap<Offset, String> {
    offsets.map(|offset| (Offset(offset), value(TOPIC, offset))).collect()
}

/// The files of a node that have the first record intact.
fn copies_of_first_record(cluster: &Cluster, index: usize) -> Vec<String> {
    let value = value(TOPIC, 0);
    // It is the key too.
    let has_it = |bytes: &[u8]| 2 <= bytes.windows(value.len()).filter(|window| *window == value.as_bytes()).count();
    let files = files::read(&disk(cluster, index), "data").into_iter();
    files.filter(|(path, bytes)| path.ends_with(".log") && has_it(bytes)).map(|(path, _)| path).collect()
}

#[test]
fn a_removed_replica_repairs_the_one_that_stays_before_it_is_deleted() {
    run(3, async |cluster| {
        damage_first_record(&cluster, 0).await;
        reassign(&cluster, &[1]).await;
        assert_eq!(read(&cluster, END).await, records(0..END));
        assert_eq!([1, 2].map(|index| copies_of_first_record(&cluster, index).len()), [0, 0]);
    });
}

#[test]
fn a_replica_that_was_removed_while_it_was_down_keeps_what_the_other_has_lost() {
    for policy in [&[("cleanup.policy", "delete")], &[("cleanup.policy", "compact")]] {
        run(3, move |cluster| async move {
            reassign(&cluster, &[1, 2]).await;
            damage_first_record(&cluster, 0).await;
            cluster.stop(1).await;
            reassign(&cluster, &[1]).await;
            assert_eq!(read(&cluster, END).await, records(1..END));
            configure(&cluster, policy).await;
            start(&cluster, 1).await;
            assert_eq!(copies_of_first_record(&cluster, 1), [FIRST_SEGMENT.replace("data/", "data/set-aside/1/")]);
        });
    }
}

#[test]
fn the_offline_check_lists_a_removed_log_that_waits_for_its_leader() {
    run(3, async |cluster| {
        reassign(&cluster, &[1, 2]).await;
        cluster.stop(1).await;
        reassign(&cluster, &[1]).await;
        cluster.stop(0).await;
        start(&cluster, 1).await;
        let waiting = || inventory::forecast(&disk(&cluster, 1), "data", "data").removed_logs;
        assert!(matches!(&waiting()[..], [path] if path.starts_with(LOG)), "{:?}", waiting());
        start(&cluster, 0).await;
        cluster.world.sleep(Duration::from_secs(60)).await;
        assert_eq!(waiting(), [""; 0]);
    });
}

#[test]
fn a_leader_is_not_asked_to_verify_before_it_would_ask_the_removed_replica_for_copies() {
    run(3, async |cluster| {
        reassign(&cluster, &[1, 2]).await;
        damage_first_record(&cluster, 0).await;
        cluster.stop(1).await;
        reassign(&cluster, &[1]).await;
        start(&cluster, 1).await;
        assert_eq!(read(&cluster, END).await, records(0..END));
    });
}

#[test]
fn a_move_to_a_broker_with_an_old_damaged_log_loses_nothing() {
    run(3, async |cluster| {
        reassign(&cluster, &[1, 2]).await;
        cluster.stop(1).await;
        Damage::Flip(100).apply(&disk(&cluster, 1), FIRST_SEGMENT);
        reassign(&cluster, &[1]).await;
        reassign(&cluster, &[2]).await;
        start(&cluster, 1).await;
        assert_eq!(read(&cluster, END).await, records(0..END));
    });
}

#[test]
fn a_removed_replica_keeps_what_an_unclean_leader_lacks_and_not_what_it_never_had() {
    run(3, async |cluster| {
        reassign(&cluster, &[1, 2]).await;
        cluster.stop(1).await;
        reassign(&cluster, &[1]).await;
        cluster.stop(0).await;
        Damage::RemoveAll.apply(&disk(&cluster, 0), LOG);
        cluster.start(0);
        start(&cluster, 1).await;
        let elected = cluster.client(async |client| {
            client.admin.elect_leaders(Election::Unclean, &[TopicPartition::new(TOPIC, 0)]).await.unwrap();
        });
        elected.await.unwrap();
        cluster.world.sleep(SETTLE).await;
        assert_eq!(copies_of_first_record(&cluster, 1), [FIRST_SEGMENT.replace("data/", "data/set-aside/1/")]);
    });
    run(3, async |cluster| {
        reassign(&cluster, &[1]).await;
        damage_first_record(&cluster, 0).await;
        assert_eq!(read(&cluster, END).await, records(1..END));
        reassign(&cluster, &[1, 2]).await;
        reassign(&cluster, &[1]).await;
        assert!(files::read(&disk(&cluster, 1), "data").keys().all(|path| !path.contains("orders")));
    });
}

#[test]
fn a_segment_that_was_removed_under_the_leader_is_no_copy() {
    run(3, async |cluster| {
        reassign(&cluster, &[1, 2]).await;
        Damage::Remove.apply(&disk(&cluster, 0), FIRST_SEGMENT);
        reassign(&cluster, &[1]).await;
        assert_eq!(copies_of_first_record(&cluster, 1).len(), 1);
    });
}

/// The name of the first object of the only partition in the store.
async fn first_object(client: &Client) -> String {
    let store = client.host.open_store(&StoreSettings::default()).unwrap();
    let mut path = "damage".to_owned();
    for _topic_and_partition in 0..2 {
        let below = store.directories(path.clone()).await.unwrap();
        path = format!("{path}/{}", below.iter().find(|name| !["id", "brokers"].contains(&name.as_str())).unwrap());
    }
    format!("{path}/{}", store.list(path.clone(), String::new(), 1).await.unwrap()[0].0)
}

/// Returns its name.
async fn damage_first_object(cluster: &Cluster) -> String {
    let damaged = cluster.client(async |client| {
        let (store, name) = (client.host.open_store(&StoreSettings::default()).unwrap(), first_object(&client).await);
        let size = name.trim_end_matches(".segment").rsplit('_').next().unwrap().parse().unwrap();
        let mut bytes = store.get(name.clone(), 0, vec![size]).await.unwrap()[0].to_vec();
        bytes[size - 10] ^= 1;
        store.put(name.clone(), vec![bytes.into()]).await.unwrap();
        name
    });
    damaged.await.unwrap()
}

#[test]
fn a_returning_broker_sets_aside_what_the_store_has_lost_meanwhile() {
    for is_removed in [false, true] {
        run(3, move |cluster| async move {
            configure(&cluster, &[("remote.storage.enable", "true")]).await;
            cluster.stop(2).await;
            configure(&cluster, &[("local.retention.ms", "1000")]).await;
            damage_first_object(&cluster).await;
            if is_removed {
                reassign(&cluster, &[1, 2]).await;
            }
            start(&cluster, 2).await;
            assert_eq!(copies_of_first_record(&cluster, 2), [FIRST_SEGMENT.replace("data/", "data/set-aside/1/")]);
        });
    }
}

#[test]
fn local_retention_keeps_the_segment_of_a_damaged_object_until_that_is_uploaded_again() {
    run(3, async |cluster| {
        configure(&cluster, &[("remote.storage.enable", "true")]).await;
        let name = damage_first_object(&cluster).await;
        configure(&cluster, &[("local.retention.ms", "1000")]).await;
        assert_eq!(copies_of_first_record(&cluster, 0), [FIRST_SEGMENT]);

        let deleted = cluster.client(async move |client| {
            client.host.open_store(&StoreSettings::default()).unwrap().delete(vec![name]).await.unwrap();
        });
        deleted.await.unwrap();
        cluster.world.sleep(2 * SETTLE).await;
        assert_eq!(copies_of_first_record(&cluster, 0), [""; 0]);
        assert_eq!(read(&cluster, END).await, records(0..END));
    });
}

const DISABLED: &[(&str, &str)] = &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")];

#[test]
fn disabling_tiered_storage_repairs_the_local_log_from_the_store_first() {
    run(1, async |cluster| {
        configure(&cluster, &[("remote.storage.enable", "true")]).await;
        damage_first_record(&cluster, 0).await;
        configure(&cluster, DISABLED).await;
        assert_eq!(read(&cluster, END).await, records(0..END));
    });
}

#[test]
fn disabling_tiered_storage_sets_aside_what_a_repair_has_given_up() {
    run(1, async |cluster| {
        configure(&cluster, &[("remote.storage.enable", "true")]).await;
        damage_first_record(&cluster, 0).await;
        assert_eq!(read(&cluster, END).await, records(0..END));
        assert_eq!(copies_of_first_record(&cluster, 0), [""; 0]);
        configure(&cluster, DISABLED).await;
        assert_eq!(copies_of_first_record(&cluster, 0), [FIRST_SEGMENT.replace("data/", "data/set-aside/2/")]);
    });
}

#[test]
fn a_last_segment_that_is_removed_after_a_crash_is_predicted_in_full_and_its_offsets_are_not_reused() {
    for has_recovery_point in [true, false] {
        run(1, move |cluster| async move {
            // The clean shutdown leaves a producer snapshot in the middle of the segment.
            cluster.client(async |client| fill(&client, TOPIC, END..END + 2).await).await.unwrap();
            cluster.stop(0).await;
            cluster.start(0);
            configure(&cluster, &[("segment.ms", "3600000")]).await;
            cluster.client(async |client| fill(&client, TOPIC, END + 2..END + 5).await).await.unwrap();
            cluster.world.sleep(SETTLE).await;
            cluster.nodes[0].crash();

            let disk = disk(&cluster, 0);
            let is_removed = |path: &&String| {
                path.contains(&format!("{END:020}.")) || !has_recovery_point && path.ends_with("point-checkpoint")
            };
            files::read(&disk, LOG).keys().filter(is_removed).for_each(|path| disk.remove(path).unwrap());
            let losses = inventory::forecast(&disk, "data", "data").losses.remove("orders-0").unwrap();
            assert_eq!(Vec::from_iter(losses.into_iter().map(|loss| loss.offsets)), [Offset(END)..Offset(END + 5)]);

            cluster.start(0);
            cluster.world.sleep(SETTLE).await;
            let next = cluster.client(async |client| client.write(TOPIC, "later".into()).await).await;
            assert_eq!(next, Some(Offset(END + 5)));
        });
    }
}

#[test]
fn deleted_records_stay_deleted_if_every_replica_loses_its_log_start_checkpoint() {
    for is_clean in [true, false] {
        run(3, move |cluster| async move {
            let deleted = cluster.client(async |client| {
                client.admin.delete_records(&TopicPartition::new(TOPIC, 0), Some(Offset(3))).await.unwrap();
            });
            deleted.await.unwrap();
            for index in 0..3 {
                if is_clean {
                    cluster.stop(index).await
                } else {
                    cluster.nodes[index].crash()
                }
                Damage::Remove.apply(&disk(&cluster, index), &format!("{LOG}/log-start-offset-checkpoint"));
            }
            (0..3).for_each(|index| cluster.start(index));
            cluster.world.sleep(2 * SETTLE).await;
            assert_eq!(read(&cluster, END).await, records(3..END));
        });
    }
}

#[test]
fn deleted_segments_are_not_lost_with_the_log_start_checkpoint() {
    for start in [6, END] {
        run(1, move |cluster| async move {
            let deleted = cluster.client(async move |client| {
                client.admin.delete_records(&TopicPartition::new(TOPIC, 0), Some(Offset(start))).await.unwrap();
            });
            deleted.await.unwrap();
            cluster.nodes[0].crash();
            Damage::Remove.apply(&disk(&cluster, 0), &format!("{LOG}/log-start-offset-checkpoint"));
            assert_eq!(inventory::forecast(&disk(&cluster, 0), "data", "data").losses, BTreeMap::new());
        });
    }
}
