//! tokio and the standard library in the user's applications.
#![allow(clippy::disallowed_methods, reason = "users' code has them")]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use evidence::Annotation;
use serde::de::DeserializeOwned;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{interval, sleep, timeout};
use trial::machine::Host;
use trial::{Context, Simulation};

use crate::own_code::{SECOND, assert_fails, simulation};

/// The events of a run that passes.
pub(crate) fn emitted<T: DeserializeOwned>(simulation: &Simulation, seed: u64) -> Vec<T> {
    let entries = simulation.run(seed).unwrap().run.entries;
    let event = |annotation| match annotation {
        Annotation::Emitted { json, .. } => serde_json::from_str(&json).ok(),
        _ => None,
    };
    entries.iter().filter_map(|entry| event(entry.what.annotation()?)).collect()
}

#[test]
fn all_clocks_agree_and_a_clock_fault_moves_only_the_wall_clock() {
    let measure = |context: Context| async move {
        let host = context.host();
        let began = (Instant::now(), tokio::time::Instant::now(), host.now(), SystemTime::now());
        context.sleep(SECOND).await;
        timeout(SECOND, std::future::pending::<()>()).await.unwrap_err();
        assert_eq!(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64, host.wall_clock().0);
        let spans = [began.0.elapsed(), began.1.elapsed(), host.now().since(began.2), began.3.elapsed().unwrap()];
        context.emit(spans.map(|span| span.as_millis() / 10));
    };
    let fault =
        "quiet.within = '5s'\nfaults = [{ at = '500ms', clock = { of = 'application billing', offset = '+7s' } }]";
    let simulation = simulation(fault).application("billing", move |context| async move {
        Ok(tokio::join!(tokio::spawn(measure(context.clone())), measure(context)).0?)
    });
    assert_eq!(emitted::<[u64; 4]>(&simulation, 1), [[200, 200, 200, 900]; 2]);
}

#[test]
fn the_seed_decides_select_and_the_order_of_tasks() {
    let simulation = simulation("").application("billing", |context| async move {
        let (lock, mut tasks, mut branches) =
            (Arc::new(tokio::sync::Mutex::new(Vec::new())), JoinSet::new(), Vec::new());
        for number in 0..12 {
            let lock = lock.clone();
            tasks.spawn(async move {
                sleep(SECOND).await;
                lock.lock().await.push(number)
            });
            branches.push(tokio::select! { () = async {} => 0, () = async {} => 1 });
        }
        tasks.join_all().await;
        context.emit((lock.lock().await.clone(), branches));
        Ok(())
    });
    let (orders, branches): (BTreeSet<Vec<u8>>, BTreeSet<Vec<u8>>) =
        (1..=4).flat_map(|seed| emitted(&simulation, seed)).unzip();
    assert_eq!((orders.len(), branches.len()), (4, 4));
}

#[test]
fn tasks_pause_and_die_with_their_machine() {
    struct SpawnsWhenDropped(Context);
    impl Drop for SpawnsWhenDropped {
        fn drop(&mut self) {
            let context = self.0.clone();
            tokio::spawn(async move { context.emit(99) });
        }
    }
    let faults = "quiet.within = '5s'\nfaults = [{ at = '500ms', pause = 'application billing', for = '1700ms' },
        { at = '2500ms', crash = 'application billing', for = '1s' }]";
    let simulation = simulation(faults).application("billing", |context| async move {
        let _guard = SpawnsWhenDropped(context);
        let ticks = tokio::spawn(async {
            let (began, mut interval) = (Instant::now(), interval(SECOND));
            for _ in 0..4 {
                interval.tick().await;
                Context::current().unwrap().emit((began.elapsed().as_millis() + 50) / 100);
            }
        });
        Ok(ticks.await?)
    });
    assert_eq!(emitted::<u64>(&simulation, 1), [0, 22, 22, 0, 10, 20, 30]);
}

#[test]
fn time_passes_for_a_task_that_yields_in_a_loop() {
    let spins = |wait: Duration| {
        simulation("").application("billing", move |_| async move {
            let task = tokio::spawn(sleep(wait));
            while !task.is_finished() {
                yield_now().await;
            }
            Ok(())
        })
    };
    spins(SECOND / 100).run(1).unwrap();
    assert_fails(spins(100 * SECOND), &["a busy loop"]);
}

#[test]
fn a_panic_in_a_detached_task_fails_the_run_and_shows_the_log() {
    let simulation = simulation("").application("billing", |_| async {
        tokio::spawn(async {
            tracing::info_span!("request", id = 7).in_scope(|| tracing::warn!("<b>no stock"));
            panic!("a bug");
        });
        std::future::pending().await
    });
    assert!(simulation.run(1).unwrap_err().report().contains("&lt;b&gt;no stock"));
    assert_fails(simulation, &["own_tokio.rs", "a bug", " s billing  WARN request{id=7}", "seed    1", "cargo test"]);
}

#[test]
fn a_panic_that_the_application_catches_does_not_fail_the_run() {
    async fn handle() {
        assert!(std::panic::catch_unwind(|| panic!("a bad record")).is_err());
    }
    let catches = simulation("").application("billing", |_| async {
        handle().await;
        Ok(tokio::spawn(handle()).await?)
    });
    catches.run(1).unwrap();
    let panics_later = simulation("").application("billing", |_| async {
        let task = tokio::spawn(async {
            handle().await;
            panic!("a bug")
        });
        assert!(task.await.is_err());
        Ok(())
    });
    assert_fails(panics_later, &["own_tokio.rs", "a bug"]);
    struct PanicsWhenDropped;
    impl Drop for PanicsWhenDropped {
        fn drop(&mut self) {
            panic!("a bad destructor");
        }
    }
    let aborts = simulation("").application("billing", |_| async {
        let guard = PanicsWhenDropped;
        let task = tokio::spawn(async move {
            let _guard = guard;
            std::future::pending::<()>().await
        });
        task.abort();
        sleep(SECOND).await;
        Ok(())
    });
    assert_fails(aborts, &["a bad destructor"]);
    let hides_a_thread = simulation("").application("billing", |_| async {
        assert!(std::panic::catch_unwind(|| drop(std::thread::spawn(|| ()))).is_err());
        Ok(())
    });
    assert_fails(hides_a_thread, &["cannot simulate threads"]);
}

#[test]
fn an_idle_application_is_not_polled_and_still_wakes_on_time() {
    const WAITS_MS: [u64; 7] = [1, 2, 63, 65, 1_000, 4_097, 12_345];
    async fn measure(context: Context) {
        for (index, wait) in WAITS_MS.into_iter().enumerate() {
            let (began, wait) = (Instant::now(), Duration::from_millis(wait));
            if index % 2 == 0 {
                sleep(wait).await
            } else {
                context.sleep(wait).await
            }
            let (middle, first) = (Instant::now(), began.elapsed());
            if index % 2 == 0 {
                context.sleep(wait).await
            } else {
                sleep(wait).await
            }
            context.emit([first, middle.elapsed()].map(|took| (took - wait).as_micros()));
        }
    }
    let applications = "[[applications]]\nname = 'other'\ndrain = '60s'";
    let sleeping = simulation(applications)
        .application("billing", |context| async { Ok(tokio::spawn(measure(context)).await?) })
        .application("other", |context| async {
            measure(context).await;
            Ok(())
        });
    let delays: Vec<[u64; 2]> = emitted(&sleeping, 1);
    assert_eq!(delays.len(), 2 * WAITS_MS.len());
    assert!(delays.as_flattened().iter().all(|micros| *micros <= 2_000), "{delays:?}");

    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        let polls = |count: u32| {
            let others = format!("[[applications]]\nname = 'other'\ncount = {count}");
            let idle = |_| std::future::pending();
            let run = simulation(&others).application("billing", idle).application("other", idle).run(1).unwrap();
            run.tally.polls
        };
        // With a turn each millisecond, each instance would add 14,000.
        assert!(polls(11) < polls(1) + 2_000, "{} and {}", polls(11), polls(1));
    }
}

/// `std::process::exit` and the watchdog end the whole program, so the test runs itself as a child process.
#[test]
fn an_exit_or_an_endless_loop_names_the_test_the_seed_and_the_application() {
    const NAME: &str = "own_tokio::an_exit_or_an_endless_loop_names_the_test_the_seed_and_the_application";
    if let Ok(mistake) = std::env::var("MISTAKE") {
        let exits = mistake == "exit";
        let simulation = simulation("").application("billing", move |_| async move {
            if exits {
                std::process::exit(0);
            }
            loop {
                std::thread::park();
            }
        });
        return drop(simulation.fuzz(7..=7));
    }
    let child = |mistake| {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", NAME, "--test-threads=2"]).env("MISTAKE", mistake).output().unwrap()
    };
    for (mistake, code, cause) in [("exit", 101, "std::process::exit"), ("loop", 4, "never yields")] {
        let ended = child(mistake);
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(code), "{said}");
        assert!([NAME, "seed 7", "application billing", cause].iter().all(|part| said.contains(part)), "{said}");
    }
}

#[test]
fn fuzz_counts_the_seeds_that_reach_each_mark() {
    let simulation = simulation("").application("billing", |context| async move {
        trial::sometimes!("it started");
        trial::sometimes!(context.name() == "shop", "it has another name");
        if std::hint::black_box(false) {
            trial::sometimes!("the impossible happened");
        }
        Ok(())
    });
    let marks = simulation.fuzz_with_marks(1..=2).unwrap();
    assert_eq!(marks.unreached(), ["it has another name", "the impossible happened"]);
    assert_eq!(marks.seeds("it started"), 2);
    assert!(marks.to_string().contains("0 of 2 seeds: it has another name (trial/tests/exhaustive/own_tokio.rs:"));
}

#[test]
fn what_cannot_be_simulated_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let calling = |call: fn(&std::path::Path)| {
        let path = directory.path().join("state");
        simulation("").application("billing", move |_| {
            call(&path);
            std::future::pending()
        })
    };
    assert_fails(calling(|_| drop(std::thread::spawn(|| ()))), &["cannot simulate threads"]);
    assert_fails(calling(|_| drop(tokio::task::spawn_blocking(|| ()))), &["cannot simulate threads"]);
    assert_fails(calling(|_| drop(tokio::spawn(tokio::net::UdpSocket::bind("127.0.0.1:0")))), &["real sockets"]);
    assert_fails(calling(|_| tokio::runtime::Handle::current().block_on(async {})), &["a second tokio runtime"]);
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        assert_fails(
            calling(|_| drop(std::net::TcpListener::bind("127.0.0.1:0"))),
            &["real sockets", "Context::listen"],
        );
        assert_fails(calling(|_| std::thread::sleep(SECOND)), &["Use `tokio::time::sleep`"]);
        assert_fails(
            calling(|path| drop((std::fs::write(path, ""), path.parent().map(std::fs::read_dir)))),
            &["real files"],
        );
        calling(|path| std::fs::write(path, "a log").unwrap()).run(1).unwrap();
        assert_fails(calling(|path| std::fs::write(path, std::fs::read(path).unwrap()).unwrap()), &["real files"]);
    }
}
