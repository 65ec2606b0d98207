//! What every disk does, real or simulated.

use std::io::ErrorKind;

use host::{Disk, File, Host};

/// Everything in a file.
fn content(file: &impl File) -> Vec<u8> {
    let mut bytes = vec![0; file.length().unwrap() as usize];
    assert_eq!(file.read_at(0, &mut bytes).unwrap(), bytes.len());
    bytes
}

fn kind<T>(result: std::io::Result<T>) -> ErrorKind {
    result.err().unwrap().kind()
}

pub(crate) async fn written_bytes_are_read_back<H: Host>(host: H) {
    let file = host.disk().create("file").unwrap();
    file.write_at(0, b"hello").unwrap();
    file.write_at(5, b" world").unwrap();
    file.write_at(0, b"J").unwrap();
    assert_eq!(content(&file), b"Jello world");
    assert_eq!(content(&file.clone()), b"Jello world");
    assert_eq!(content(&host.disk().open("file").unwrap()), b"Jello world");
}

pub(crate) async fn a_read_past_the_end_is_short<H: Host>(host: H) {
    let file = host.disk().create("file").unwrap();
    file.write_at(0, b"hello").unwrap();
    let mut buffer = [7; 4];
    assert_eq!(file.read_at(3, &mut buffer).unwrap(), 2);
    assert_eq!(buffer, [b'l', b'o', 7, 7]);
    assert_eq!(file.read_at(5, &mut buffer).unwrap(), 0);
    assert_eq!(file.read_at(1 << 40, &mut buffer).unwrap(), 0);
}

pub(crate) async fn a_hole_reads_as_zeros<H: Host>(host: H) {
    let file = host.disk().create("file").unwrap();
    file.write_at(3, b"end").unwrap();
    assert_eq!(content(&file), b"\0\0\0end");
}

pub(crate) async fn a_file_is_cut_and_extended_with_zeros<H: Host>(host: H) {
    let file = host.disk().create("file").unwrap();
    file.write_at(0, b"hello").unwrap();
    file.set_length(2).unwrap();
    assert_eq!(content(&file), b"he");
    file.set_length(4).unwrap();
    assert_eq!(content(&file), b"he\0\0");
}

pub(crate) async fn a_sync_has_no_visible_effect<H: Host>(host: H) {
    let disk = host.disk();
    let file = disk.create("file").unwrap();
    file.write_at(0, b"hello").unwrap();
    file.sync().await.unwrap();
    disk.sync_directory("").await.unwrap();
    assert_eq!(content(&disk.open("file").unwrap()), b"hello");
}

pub(crate) async fn creating_a_file_twice_is_refused<H: Host>(host: H) {
    let disk = host.disk();
    disk.create("file").unwrap().write_at(0, b"kept").unwrap();
    assert_eq!(kind(disk.create("file")), ErrorKind::AlreadyExists);
    assert_eq!(content(&disk.open("file").unwrap()), b"kept");
}

pub(crate) async fn a_missing_path_is_not_found<H: Host>(host: H) {
    let disk = host.disk();
    assert_eq!(kind(disk.open("file")), ErrorKind::NotFound);
    assert_eq!(kind(disk.remove("file")), ErrorKind::NotFound);
    assert_eq!(kind(disk.rename("file", "other")), ErrorKind::NotFound);
    assert_eq!(kind(disk.list("directory")), ErrorKind::NotFound);
    assert_eq!(kind(disk.create("directory/file")), ErrorKind::NotFound);
    assert_eq!(kind(disk.sync_directory("directory").await), ErrorKind::NotFound);
    assert_eq!(kind(disk.remove_directory("directory")), ErrorKind::NotFound);
}

pub(crate) async fn a_rename_replaces<H: Host>(host: H) {
    let disk = host.disk();
    disk.create("old").unwrap().write_at(0, b"old").unwrap();
    disk.create("new").unwrap().write_at(0, b"new").unwrap();
    let held = disk.open("old").unwrap();
    disk.rename("new", "old").unwrap();
    assert_eq!(content(&disk.open("old").unwrap()), b"new");
    assert_eq!(kind(disk.open("new")), ErrorKind::NotFound);
    assert_eq!(content(&held), b"old", "an open file outlives its name");
}

pub(crate) async fn a_removed_file_is_gone_and_can_be_made_again<H: Host>(host: H) {
    let disk = host.disk();
    disk.create("file").unwrap().write_at(0, b"old").unwrap();
    disk.remove("file").unwrap();
    assert_eq!(kind(disk.open("file")), ErrorKind::NotFound);
    assert!(content(&disk.create("file").unwrap()).is_empty());
}

pub(crate) async fn a_list_has_the_names_in_order<H: Host>(host: H) {
    let disk = host.disk();
    disk.create_directory("logs/orders-0").unwrap();
    disk.create_directory("logs/orders-0").unwrap();
    for name in ["10", "9", "a", "A", "orders-00"] {
        disk.create(&format!("logs/{name}")).unwrap();
    }
    disk.create("logs/orders-0/inside").unwrap();
    assert_eq!(disk.list("logs").unwrap(), ["10", "9", "A", "a", "orders-0", "orders-00"]);
    assert_eq!(disk.list("logs/orders-0").unwrap(), ["inside"]);
    assert_eq!(disk.list("").unwrap(), ["logs"]);
}

pub(crate) async fn a_directory_is_removed_recursively<H: Host>(host: H) {
    let disk = host.disk();
    disk.create_directory("logs/orders-0/deep").unwrap();
    disk.create("logs/orders-0/deep/file").unwrap();
    disk.create("logs/orders-00").unwrap();
    disk.remove_directory("logs/orders-0").unwrap();
    assert_eq!(disk.list("logs").unwrap(), ["orders-00"]);
    assert_eq!(kind(disk.open("logs/orders-0/deep/file")), ErrorKind::NotFound);
}

pub(crate) async fn a_lock_is_exclusive<H: Host>(host: H) {
    let disk = host.disk();
    let guard = disk.lock(".lock").unwrap();
    assert_eq!(kind(disk.lock(".lock")), ErrorKind::WouldBlock);
    let _other = disk.lock(".other").unwrap();
    drop(guard);
    drop(disk.lock(".lock").unwrap());
}

pub(crate) async fn space_is_left<H: Host>(host: H) {
    assert!(0 < host.disk().space("").unwrap().free);
}

/// What a process does before it is killed: nothing of it is synced.
fn live<H: Host>(host: &H) {
    let disk = host.disk();
    std::mem::forget(disk.lock(".lock").unwrap());
    disk.create_directory("logs").unwrap();
    let file = disk.create("logs/old").unwrap();
    file.write_at(0, b"written and not synced").unwrap();
    disk.rename("logs/old", "logs/new").unwrap();
}

/// What the next process finds.
fn live_again<H: Host>(host: &H) {
    let disk = host.disk();
    let _lock = disk.lock(".lock").unwrap();
    assert_eq!(disk.list("logs").unwrap(), ["new"]);
    assert_eq!(content(&disk.open("logs/new").unwrap()), b"written and not synced");
}

mod crashes {
    use std::io::Read;
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use super::*;

    const ROOT: &str = "CONFORMANCE_DISK_ROOT";

    #[test]
    fn writes_survive_a_crash_of_a_simulated_process() {
        let outcome = sim::run_strict(sim::Options::new(1), |world| async move {
            let node = world.node("machine");
            node.start(|host| async move {
                if host.disk().list("").unwrap().is_empty() {
                    live(&host);
                    std::future::pending::<()>().await;
                }
                live_again(&host);
                Ok(())
            });
            world.sleep(Duration::from_millis(1)).await;
            node.restart();
            while node.is_running() {
                world.sleep(Duration::from_millis(1)).await;
            }
        });
        outcome.unwrap();
    }

    #[test]
    fn writes_survive_a_kill_of_a_real_process() {
        let directory = tempfile::tempdir().unwrap();
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "conformance::disk::crashes::the_process_that_is_killed", "--nocapture"])
            .env(ROOT, directory.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut said = Vec::new();
        let mut output = child.stdout.take().unwrap();
        while !said.ends_with(b"written\n") {
            let mut byte = [0];
            assert_eq!(output.read(&mut byte).unwrap(), 1, "{}", String::from_utf8_lossy(&said));
            said.push(byte[0]);
        }
        // SIGKILL
        child.kill().unwrap();
        child.wait().unwrap();
        in_a_runtime(|| live_again(&host::real::RealHost::new(directory.path()).unwrap()));
    }

    /// Does nothing unless the test above starts it.
    #[test]
    fn the_process_that_is_killed() {
        let Some(root) = std::env::var_os(ROOT) else { return };
        in_a_runtime(|| {
            live(&host::real::RealHost::new(root).unwrap());
            println!("written");
            loop {
                std::thread::park();
            }
        });
    }

    fn in_a_runtime(body: impl FnOnce()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { body() });
    }
}

/// Only the simulated machine can be switched off.
mod power {
    use std::time::Duration;

    use sim::{Operation, SimHost};

    use super::*;

    /// Runs `before` until it waits for ever, cuts the power, and runs `after`.
    fn with_power_loss<B, A>(seed: u64, before: fn(SimHost) -> B, after: fn(SimHost) -> A)
    where
        B: Future<Output = ()> + Send + 'static,
        A: Future<Output = ()> + Send + 'static,
    {
        let outcome = sim::run_strict(sim::Options::new(seed), move |world| async move {
            let node = world.node("machine");
            node.start(move |host| async move {
                before(host).await;
                std::future::pending().await
            });
            world.sleep(Duration::from_secs(1)).await;
            node.power_loss();
            node.start(move |host| async move {
                after(host).await;
                Ok(())
            });
            while node.is_running() {
                world.sleep(Duration::from_millis(1)).await;
            }
        });
        outcome.unwrap();
    }

    #[test]
    fn synced_data_survives_a_power_loss() {
        for seed in 0..20 {
            with_power_loss(
                seed,
                |host| async move {
                    let disk = host.disk();
                    disk.create_directory("logs").unwrap();
                    let file = disk.create("logs/file").unwrap();
                    file.write_at(0, &[1; 5000]).unwrap();
                    file.sync().await.unwrap();
                    disk.sync_directory("logs").await.unwrap();
                    disk.sync_directory("").await.unwrap();
                    file.write_at(5000, &[2; 5000]).unwrap();
                    disk.create("logs/unsafe").unwrap();
                },
                |host| async move {
                    let bytes = content(&host.disk().open("logs/file").unwrap());
                    assert_eq!(bytes[..5000], [1; 5000]);
                    assert!(bytes.len() <= 10_000);
                    assert!(bytes[5000..].iter().all(|&byte| byte == 0 || byte == 2));
                },
            );
        }
    }

    #[test]
    fn a_file_in_a_directory_that_was_not_synced_may_be_gone() {
        use std::sync::atomic::{AtomicUsize, Ordering};
        static THERE: AtomicUsize = AtomicUsize::new(0);
        for seed in 0..40 {
            with_power_loss(
                seed,
                |host| async move {
                    let file = host.disk().create("file").unwrap();
                    file.write_at(0, b"synced, but nobody knows where").unwrap();
                    file.sync().await.unwrap();
                },
                |host| async move {
                    THERE.fetch_add(host.disk().list("").unwrap().len(), Ordering::Relaxed);
                },
            );
        }
        assert!((1..40).contains(&THERE.load(Ordering::Relaxed)));
    }

    #[test]
    fn changes_of_a_directory_happen_in_their_order() {
        for seed in 0..40 {
            with_power_loss(
                seed,
                |host| async move {
                    let disk = host.disk();
                    disk.create("state").unwrap();
                    disk.sync_directory("").await.unwrap();
                    disk.create("state.tmp").unwrap();
                    disk.rename("state.tmp", "state").unwrap();
                    disk.create("last").unwrap();
                },
                |host| async move {
                    let names = host.disk().list("").unwrap();
                    let may_be = [vec!["state"], vec!["state", "state.tmp"], vec!["last", "state"]];
                    assert!(may_be.iter().any(|may_be| names == *may_be), "{names:?}");
                },
            );
        }
    }

    #[test]
    fn an_unfinished_sync_guarantees_nothing() {
        use std::sync::atomic::{AtomicUsize, Ordering};
        static WHOLE: AtomicUsize = AtomicUsize::new(0);
        for seed in 0..40 {
            with_power_loss(
                seed,
                |host| async move {
                    let disk = host.disk();
                    let file = disk.create("file").unwrap();
                    disk.sync_directory("").await.unwrap();
                    file.write_at(0, &[1; 4096]).unwrap();
                    let mut sync = std::pin::pin!(file.sync());
                    assert!(futures_util::poll!(&mut sync).is_pending());
                    std::future::pending().await
                },
                |host| async move {
                    let is_whole = content(&host.disk().open("file").unwrap()) == [1; 4096];
                    WHOLE.fetch_add(usize::from(is_whole), Ordering::Relaxed);
                },
            );
        }
        assert!((1..40).contains(&WHOLE.load(Ordering::Relaxed)));
    }

    #[test]
    fn a_full_disk_writes_a_prefix_and_continues_when_there_is_space() {
        let outcome = sim::run_strict(sim::Options::new(1), |world| async move {
            let node = world.node("machine");
            let disk_state = node.disk().clone();
            disk_state.set_capacity(10);
            node.start(move |host| {
                let disk_state = disk_state.clone();
                async move {
                    let disk = host.disk();
                    let file = disk.create("file").unwrap();
                    file.write_at(0, b"1234567").unwrap();
                    assert_eq!(disk.space("").unwrap().free, 3);
                    assert_eq!(kind(file.write_at(7, b"89abc")), ErrorKind::StorageFull);
                    assert_eq!(content(&file), b"123456789a");
                    file.set_length(7).unwrap();
                    disk_state.set_capacity(12);
                    file.write_at(7, b"89abc").unwrap();
                    disk.remove("file").unwrap();
                    assert_eq!(disk.space("").unwrap().free, 12);
                    Ok(())
                }
            });
            while node.is_running() {
                world.sleep(Duration::from_millis(1)).await;
            }
        });
        outcome.unwrap();
    }

    /// Runs `body` on a disk that has a file of ten bytes in a directory, with its limits.
    fn with_a_file(body: fn(&sim::DiskState, &sim::SimDisk)) {
        let outcome = sim::run_strict(sim::Options::new(1), move |world| async move {
            let state = world.node("machine").disk().clone();
            let disk = state.look();
            disk.create_directory("log").unwrap();
            disk.create("log/file").unwrap().write_at(0, &[1; 10]).unwrap();
            body(&state, &disk);
        });
        outcome.unwrap();
    }

    fn refuses_new_names(disk: &sim::SimDisk, error: ErrorKind) {
        assert_eq!(kind(disk.create("log/new")), error);
        assert_eq!(kind(disk.create_directory("new")), error);
        assert_eq!(kind(disk.lock("log/.lock")), error);
        assert_eq!(kind(disk.create("log/file")), ErrorKind::AlreadyExists);
        assert_eq!(kind(disk.rename("log/missing", "log/new")), ErrorKind::NotFound);
        disk.create_directory("log").unwrap();
    }

    #[test]
    fn a_full_disk_creates_and_renames_nothing_until_something_is_removed() {
        with_a_file(|state, disk| {
            state.fill();
            refuses_new_names(disk, ErrorKind::StorageFull);
            assert_eq!(kind(disk.rename("log", "other")), ErrorKind::StorageFull);
            assert_eq!(kind(disk.rename("log/file", "log/new")), ErrorKind::StorageFull);
            disk.remove("log/file").unwrap();
            disk.create("log/new").unwrap();
            disk.rename("log", "other").unwrap();
        });
    }

    #[test]
    fn an_exhausted_quota_refuses_writes_and_names_while_free_space_is_reported() {
        with_a_file(|state, disk| {
            state.exhaust_quota();
            assert!(1 << 30 < disk.space("log").unwrap().free);
            refuses_new_names(disk, ErrorKind::QuotaExceeded);
            assert_eq!(kind(disk.open("log/file").unwrap().write_at(10, b"1")), ErrorKind::QuotaExceeded);
            state.lift_limits();
            disk.open("log/file").unwrap().write_at(10, b"1").unwrap();
        });
    }

    #[test]
    fn without_inodes_files_can_grow_but_creating_one_needs_a_removal() {
        with_a_file(|state, disk| {
            state.exhaust_inodes();
            refuses_new_names(disk, ErrorKind::StorageFull);
            disk.open("log/file").unwrap().write_at(10, b"1").unwrap();
            disk.rename("log/file", "log/old").unwrap();
            disk.remove("log/old").unwrap();
            assert_eq!(kind(disk.create_directory("two/levels")), ErrorKind::StorageFull);
            disk.create("log/new").unwrap();
        });
    }

    #[test]
    fn operations_with_an_injected_failure_fail() {
        let outcome = sim::run_strict(sim::Options::new(1), |world| async move {
            let node = world.node("machine");
            let disk_state = node.disk().clone();
            node.start(move |host| {
                let disk_state = disk_state.clone();
                async move {
                    let file = host.disk().create("file").unwrap();
                    disk_state.fail_next(Operation::Write, 1);
                    assert!(file.write_at(0, b"lost").is_err());
                    file.write_at(0, b"kept").unwrap();
                    disk_state.fail_next(Operation::Sync, 2);
                    assert!(file.sync().await.is_err());
                    assert!(host.disk().sync_directory("").await.is_err());
                    file.sync().await.unwrap();
                    disk_state.fail_next(Operation::Read, 1);
                    assert!(file.read_at(0, &mut [0; 4]).is_err());
                    assert_eq!(content(&file), b"kept");
                    Ok(())
                }
            });
            while node.is_running() {
                world.sleep(Duration::from_millis(1)).await;
            }
        });
        outcome.unwrap();
    }
}
