//! Tiered storage on a real broker, with a directory as its object store.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Instant;

use super::*;
use crate::dynamic_settings::{BROKER, set};
use crate::support::{printed, refused, run, single_with};

const RECORDS: i64 = 240;
const LOCAL: &[(&str, &str)] = &[("retention.ms", "-1"), ("segment.bytes", "1024")];
const TIERED: &str = "remote.storage.enable=true local.retention.bytes=1";

struct Node {
    /// Dropped before `home`, or it would write to the directory while that is removed.
    process: Running,
    home: TempDir,
    address: String,
    client: Client,
}

impl Node {
    async fn start(home: TempDir, store: &str, topic_id: Uuid) -> Node {
        Node::start_with(home, store, topic_id, &[]).await
    }

    async fn start_with(home: TempDir, store: &str, topic_id: Uuid, more_keys: &[&str]) -> Node {
        let url = format!("remote.log.storage.url={}", home.path().join(store).display());
        let keys = ["remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=20", &url];
        let overrides: Vec<&str> = keys.iter().chain(more_keys).flat_map(|key| ["--override", key]).collect();
        let (process, address) = single_with(home.path().join("data").to_str().unwrap(), &overrides);
        Node { client: Client::connect(&home, &address, topic_id).await, home, process, address }
    }

    /// A node whose topic has its records, and is not tiered yet.
    async fn new() -> Node {
        let mut node = Node::start(tempfile::tempdir().unwrap(), "store", Uuid::nil()).await;
        let configs = LOCAL.iter().map(|(name, value)| {
            CreatableTopicConfig::default().with_name(string(name)).with_value(Some(string(value)))
        });
        let topic = CreatableTopic::default().with_num_partitions(1).with_replication_factor(1);
        node.client.create(topic.with_configs(configs.collect())).await;
        node.produce().await;
        node
    }

    async fn tiered() -> Node {
        let mut node = Node::new().await;
        node.tier().await;
        node
    }

    /// Its records are all remote, with two in each chunk and eight in each object.
    async fn with_large_records(count: i64, keys: &[&str]) -> Node {
        let mut node = Node::start_with(tempfile::tempdir().unwrap(), "store", Uuid::nil(), keys).await;
        node.client.create(CreatableTopic::default().with_num_partitions(1).with_replication_factor(1)).await;
        for _ in 0..count {
            assert_eq!(node.client.produce(0, batch(1_000_000)).await.error_code, NO_ERROR);
        }
        printed(node.alter("retention.ms=-1 remote.storage.enable=true local.retention.ms=1"));
        node.until_local_start_passes(count - 1).await;
        node
    }

    async fn restart(self, store: &str) -> Node {
        self.process.kill();
        Node::start(self.home, store, self.client.topic_id).await
    }

    /// Timestamps rise and fall, and the largest is in the middle.
    async fn produce(&mut self) {
        for base in (0..RECORDS).step_by(4) {
            let times = [0, 1, 2, 3].map(|delta| 1_000 - (base + delta - 100).abs() + (base + delta) * 7 % 5);
            assert_eq!(
                self.client.produce(0, batch_at(&times, Compression::None, ProducerFields::default())).await.error_code,
                NO_ERROR
            );
        }
    }

    async fn tier(&mut self) {
        printed(self.alter(TIERED));
        self.until_local_start_passes(RECORDS - 100).await;
    }

    async fn until_local_start_passes(&mut self, offset: i64) {
        let deadline = Instant::now() + TIMEOUT;
        while self.client.list_offset(11, -4).await.1 <= offset {
            assert!(Instant::now() < deadline);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn run(&self, command: &str) -> Output {
        run(&command.split_whitespace().chain(["--bootstrap", &self.address]).collect::<Vec<_>>())
    }

    fn alter(&self, settings: &str) -> Output {
        self.run(&format!("topic alter {TOPIC} --config {}", settings.replace(' ', " --config ")))
    }

    /// The offsets from `from` on, and the error that ended the read.
    async fn read(&mut self, from: i64) -> (Vec<i64>, i16) {
        let mut offsets: Vec<i64> = Vec::new();
        loop {
            let next = offsets.last().map_or(from, |last| last + 1);
            let request = self.client.fetch_request(&[(0, next, 300)]).with_min_bytes(1).with_max_wait_ms(10_000);
            let partition = self.client.fetch(request).await.remove(0);
            offsets.extend(offsets_in(&partition).into_iter().filter(|offset| next <= *offset));
            if partition.error_code != NO_ERROR || offsets.last() == Some(&(partition.high_watermark - 1)) {
                return (offsets, partition.error_code);
            }
        }
    }

    async fn lookups(&mut self) -> Vec<(i16, i64, i64, i32)> {
        let mut found = Vec::new();
        for time in [-3, -2, -1].into_iter().chain((850..1_010).step_by(3)) {
            found.push(self.client.list_offset(11, time).await);
        }
        found
    }

    fn segments(&self) -> Vec<PathBuf> {
        files(&self.home.path().join("store"))
            .into_iter()
            .filter(|path| path.extension() == Some("segment".as_ref()))
            .collect()
    }

    #[track_caller]
    fn until_doctor_says(&self, words: &str) {
        until(|| String::from_utf8_lossy(&self.run("doctor").stdout).contains(words));
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(directory) else { return vec![directory.into()] };
    let mut all: Vec<PathBuf> = entries.flatten().flat_map(|entry| files(&entry.path())).collect();
    all.sort();
    all
}

fn copy_files(from: &Path, to: &Path) {
    for file in files(from) {
        let copy = to.join(file.strip_prefix(from).unwrap());
        std::fs::create_dir_all(copy.parent().unwrap()).unwrap();
        std::fs::copy(file, copy).unwrap();
    }
}

#[track_caller]
fn until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn all(offsets: std::ops::Range<i64>) -> (Vec<i64>, i16) {
    (offsets.collect(), NO_ERROR)
}

#[tokio::test]
async fn records_and_lookups_by_time_are_the_same_in_both_tiers_and_after_a_restart() {
    // The second start offset is within a batch, and after the largest timestamp.
    for start in [0, 106] {
        let mut node = Node::new().await;
        node.client.delete_records(start, 60_000).await;
        let local = node.lookups().await;
        node.tier().await;
        let [last_tiered, pending] = [node.client.list_offset(11, -5).await.1, node.client.list_offset(11, -6).await.1];
        assert!(RECORDS - 100 <= last_tiered && last_tiered < pending && pending <= RECORDS);
        assert_eq!(node.lookups().await, local);
        let mut node = node.restart("store").await;
        assert_eq!(node.read(start).await, all(start..RECORDS));
        assert_eq!(node.lookups().await[..2], local[..2]);
    }
}

#[tokio::test]
async fn a_damaged_or_missing_object_is_reported_and_never_skipped() {
    type Damage = fn(&Path);
    let damages: [(Damage, &str); 3] = [
        (
            |path| {
                std::fs::write(path, std::fs::read(path).unwrap().iter().map(|byte| byte ^ 1).collect::<Vec<_>>())
                    .unwrap()
            },
            "is damaged",
        ),
        (|path| std::fs::write(path, "").unwrap(), "no intact object"),
        (|path| std::fs::remove_file(path).unwrap(), "no intact object"),
    ];
    for (damage, words) in damages {
        let mut node = Node::tiered().await;
        let second = node.segments().remove(1);
        let (intact, name) = (std::fs::read(&second).unwrap(), second.file_name().unwrap().to_str().unwrap());
        let [end, base] = [0, 1].map(|field| name.split('_').nth(field).unwrap().parse::<i64>().unwrap());
        damage(&second);
        assert_eq!(node.read(0).await, ((0..base).collect(), ErrorCode::KafkaStorageError.code()));
        assert_eq!(node.read(end).await, all(end..RECORDS));
        node.until_doctor_says(words);
        std::fs::write(&second, intact).unwrap();
        assert_eq!(node.restart("store").await.read(0).await, all(0..RECORDS));
    }
}

#[tokio::test]
async fn a_damaged_chunk_hides_no_other_chunk_of_the_same_request() {
    let mut node = Node::with_large_records(20, &[]).await;
    let second = node.segments().remove(1);
    let mut bytes = std::fs::read(&second).unwrap();
    // In the third chunk, which has the offsets 12 and 13.
    bytes[4_500_000] ^= 1;
    std::fs::write(&second, bytes).unwrap();
    assert_eq!(node.read(0).await, ((0..12).collect(), ErrorCode::KafkaStorageError.code()));
    assert_eq!(node.read(14).await, all(14..20));
    node.until_doctor_says("is damaged");
}

#[tokio::test]
async fn remote_reads_wait_for_their_throttle_until_it_is_raised() {
    const KEY: &str = "remote.log.manager.fetch.max.bytes.per.second";
    let mut node = Node::with_large_records(4, &[&format!("{KEY}=1")]).await;
    // The first chunk is paid for afterwards.
    for (offset, wait_ms, expected) in [(0, 10_000, vec![0]), (2, 1_000, vec![])] {
        let request = node.client.fetch_request(&[(0, offset, 1)]).with_min_bytes(1).with_max_wait_ms(wait_ms);
        let partition = node.client.fetch(request).await.remove(0);
        assert_eq!((offsets_in(&partition), partition.error_code), (expected, NO_ERROR));
    }
    assert_eq!(set(&mut node.client.channel, BROKER, KEY, "1000000000").await, NO_ERROR);
    assert_eq!(node.read(2).await, all(2..4));
}

#[tokio::test]
async fn with_a_wrong_or_unusable_store_writes_go_on_and_nothing_is_deleted() {
    let mut node = Node::tiered().await;
    std::fs::write(node.home.path().join("file"), "").unwrap();
    for (store, words) in [("empty", "all brokers use the same store"), ("file/store", "the object store failed")] {
        node = node.restart(store).await;
        let local_start = node.client.list_offset(11, -4).await.1;
        node.produce().await;
        node.until_doctor_says(words);
        assert_eq!(node.client.list_offset(11, -4).await.1, local_start);
        assert_eq!(node.read(local_start).await.1, NO_ERROR);
        assert_eq!(node.read(0).await, (vec![], ErrorCode::KafkaStorageError.code()));
    }
    let mut node = node.restart("store").await;
    node.until_local_start_passes(2 * RECORDS).await;
    assert_eq!(node.read(0).await, all(0..3 * RECORDS));
}

#[tokio::test]
async fn deletions_remove_the_objects_of_the_topic_and_no_others() {
    let mut node = Node::tiered().await;
    let (first, store) = (node.segments().remove(0), node.home.path().join("store"));
    let below_cluster: PathBuf = first.strip_prefix(&store).unwrap().components().skip(1).collect();
    let foreign = [store.join("another-cluster").join(below_cluster), first.with_file_name("notes.txt")];
    std::fs::create_dir_all(foreign[0].parent().unwrap()).unwrap();
    foreign.iter().for_each(|path| _ = std::fs::copy(&first, path).unwrap());

    assert_eq!(node.client.delete_records(102, 60_000).await, (NO_ERROR, 102));
    assert_eq!(node.read(101).await, (vec![], ErrorCode::OffsetOutOfRange.code()));
    assert_eq!(node.read(102).await, all(102..RECORDS));
    until(|| !first.exists());
    printed(node.run(&format!("topic delete {TOPIC}")));
    until(|| node.segments() == foreign[..1]);
    assert!(foreign[1].exists());
}

#[tokio::test]
async fn the_retention_of_a_clone_deletes_nothing_and_both_report_it() {
    let Node { home, process, client, .. } = Node::tiered().await;
    process.stop();
    let (copy, store) = (tempfile::tempdir().unwrap(), home.path().join("store"));
    copy_files(&home.path().join("data"), &copy.path().join("data"));
    let slow = ["remote.log.manager.task.interval.ms=1000"];
    let mut original = Node::start_with(home, "store", client.topic_id, &slow).await;
    original.produce().await;
    original.until_local_start_passes(2 * RECORDS - 100).await;
    let mut clone = Node::start(copy, store.to_str().unwrap(), client.topic_id).await;
    assert_eq!(clone.client.delete_records(RECORDS, 60_000).await.0, NO_ERROR);
    clone.until_doctor_says("stop the clone");
    clone.until_doctor_says("unexplained-objects");
    original.until_doctor_says("stop the clone");
    assert_eq!(original.read(0).await, all(0..2 * RECORDS));
}

#[tokio::test]
async fn records_that_a_restore_has_undone_are_reported_and_can_be_replayed() {
    for is_tiered_in_backup in [false, true] {
        let Node { home, process, client, .. } =
            if is_tiered_in_backup { Node::tiered().await } else { Node::new().await };
        process.stop();
        let [data, backup, store] = ["data", "backup", "store"].map(|name| home.path().join(name));
        copy_files(&data, &backup);
        let mut node = Node::start(home, "store", client.topic_id).await;
        node.produce().await;
        printed(node.alter("remote.storage.enable=true local.retention.ms=1"));
        node.until_local_start_passes(2 * RECORDS - 1).await;
        node.process.stop();
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(backup, &data).unwrap();
        let mut node = Node::start(node.home, "store", client.topic_id).await;
        node.until_doctor_says("unexplained-objects");
        let report = String::from_utf8(node.run("doctor").stdout).unwrap();
        let selection = report.lines().find_map(|line| line.split_once("object(s) in ")).unwrap().1;
        let [directory, "--offsets", offsets, "--epochs", epochs] = selection.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{report}")
        };
        assert!(offsets.ends_with("..480"), "{report}");

        let replay = format!("set-aside replay {} --to {TOPIC}", store.join(directory).display());
        let said = printed(node.run(&format!("{replay} --epochs {epochs} --offsets 242..")));
        assert!(said.starts_with("wrote 238 records"), "{said}");
        assert_eq!(node.read(0).await, all(0..478));
        if is_tiered_in_backup {
            printed(node.alter("local.retention.ms=1"));
            node.until_local_start_passes(477).await;
            assert!(refused(node.run(&replay), 2).contains("two histories at offset 240"));
        } else {
            assert_eq!(node.client.delete_records(100, 60_000).await.0, NO_ERROR);
            node.until_doctor_says("consumers start at offset 100");
            std::fs::write(&node.segments()[0], "").unwrap();
            assert!(refused(node.run(&replay), 1).contains("the object is damaged"));
            let skipping = node.run(&format!("{replay} --skip-damaged --dry-run"));
            assert!(String::from_utf8_lossy(&skipping.stderr).contains("no intact object has the offsets 0.."));
        }
    }
}

#[tokio::test]
async fn a_missing_object_is_not_replaced_with_the_placeholders_of_a_repair() {
    let mut node = Node::new().await;
    printed(node.alter("remote.storage.enable=true"));
    let deadline = Instant::now() + TIMEOUT;
    while node.client.list_offset(11, -5).await.1 <= 0 {
        assert!(Instant::now() < deadline);
    }
    let object = node.segments().remove(0);
    let segment = node.home.path().join(format!("data/{TOPIC}-0/{:020}.log", 0));
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[70] ^= 1;
    std::fs::write(segment, bytes).unwrap();
    let mut node = node.restart("store").await;
    while node.read(0).await != all(0..RECORDS) {
        assert!(Instant::now() < deadline);
    }
    std::fs::remove_file(object).unwrap();
    node.until_doctor_says("no intact object for the offsets 0..");
}

/// Release 0.1.3 has written 30 records, of which only the store has the first 20. The store has no id.
#[tokio::test]
async fn a_store_of_an_earlier_release_is_adopted_and_an_empty_one_is_not() {
    let home = tempfile::tempdir().unwrap();
    copy_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/tiered-7"), home.path());
    let node = Node::start(home, "empty", Uuid::nil()).await;
    node.until_doctor_says("check that it is mounted");
    let node = node.restart("store").await;
    let before = node.segments().len();
    printed(node.alter("local.retention.ms=1"));
    until(|| before < node.segments().len());
    let expected: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    assert!(printed(node.run(&format!("consume {TOPIC} --from earliest"))).lines().eq(&expected));
}

/// Release 0.1.4 has written 30 records, which only the store has. The store and the metadata have the store's id.
#[tokio::test]
async fn the_store_id_of_an_earlier_release_is_still_required() {
    const ID: &str = "128bd863ec69f92aaf0a9b4b4cf694ff/id/f34f0fd52746a79b";
    let home = tempfile::tempdir().unwrap();
    copy_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/tiered-7-with-id"), home.path());
    let other = home.path().join("other");
    copy_files(&home.path().join("store"), &other);
    std::fs::rename(other.join(ID), other.join(ID).with_file_name("0123456789abcdef")).unwrap();
    let node = Node::start(home, "other", Uuid::nil()).await;
    node.until_doctor_says(&format!("the object store lacks {ID}"));
    let node = node.restart("store").await;
    let expected: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    assert!(printed(node.run(&format!("consume {TOPIC} --from earliest"))).lines().eq(&expected));
}

#[tokio::test]
async fn a_downgrade_is_refused_and_a_short_disabling_deletes_the_remote_records() {
    let node = Node::tiered().await;
    let first = node.segments().remove(0);
    assert!(refused(node.run("features downgrade --to 4"), 1).contains("the tiered topic"));
    printed(node.alter("remote.storage.enable=false remote.log.delete.on.disable=true"));
    printed(node.alter("remote.storage.enable=true"));
    until(|| !first.exists());
}

#[tokio::test]
async fn restored_metadata_finds_the_uploads_that_it_has_forgotten() {
    let Node { home, process, client, .. } = Node::tiered().await;
    let names = ["__cluster_metadata-0", "quorum-checkpoint", "metadata-mark"];
    let data = home.path().join("data");
    process.stop();
    let backup: Vec<_> = names
        .iter()
        .flat_map(|name| files(&data.join(name)))
        .map(|path| (std::fs::read(&path).unwrap(), path))
        .collect();
    let mut node = Node::start(home, "store", client.topic_id).await;
    node.produce().await;
    node.until_local_start_passes(2 * RECORDS - 100).await;
    node.process.stop();

    files(&data.join(names[0])).iter().for_each(|path| std::fs::remove_file(path).unwrap());
    backup.iter().for_each(|(bytes, path)| std::fs::write(path, bytes).unwrap());
    printed(run(&["restore", "--data", data.to_str().unwrap()]));
    // The right store, but without the objects: their absence must not move the log start.
    let hidden = files(&node.home.path().join("store")).into_iter().filter(|path| path.extension().is_some());
    let hidden: Vec<_> = hidden.map(|path| (path.with_extension("hidden"), path)).collect();
    hidden.iter().for_each(|(other, path)| std::fs::rename(path, other).unwrap());
    let mut node = Node::start(node.home, "store", client.topic_id).await;
    node.until_doctor_says("uploaded after the restored backup");
    hidden.iter().for_each(|(other, path)| std::fs::rename(other, path).unwrap());
    let deadline = Instant::now() + TIMEOUT;
    while node.client.list_offset(11, -5).await.1 < 2 * RECORDS - 100 {
        assert!(Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(node.read(0).await, all(0..2 * RECORDS));
}

#[tokio::test]
async fn settings_that_would_lose_records_are_refused() {
    let mut node = Node::tiered().await;
    for (settings, words) in [
        ("cleanup.policy=compact", "a compacted topic cannot use tiered storage"),
        ("retention.bytes=5 local.retention.bytes=6", "cannot keep more than retention.bytes"),
        ("remote.log.copy.disable=true", "must be -2 or equal retention.bytes"),
        ("remote.storage.enable=false", "remote.log.delete.on.disable=true"),
    ] {
        assert!(refused(node.alter(settings), 1).contains(words), "{settings}");
    }
    printed(node.alter("remote.storage.enable=false remote.log.delete.on.disable=true"));
    until(|| node.segments().is_empty());
    assert_eq!(node.client.list_offset(11, -2).await, node.client.list_offset(11, -4).await);
}
