//! `broker bench` against delays that a proxy introduces. The tests assert no speed: only that a delay is found where
//! it is, and not elsewhere.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{Running, ports, printed, refused, run, single};

const DELAY_MS: f64 = 2_000.0;
const PRODUCE: u8 = 0;
const FETCH: u8 = 1;

fn frame(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut frame = vec![0; 4];
    stream.read_exact(&mut frame).ok()?;
    frame.resize(4 + u32::from_be_bytes(frame[..].try_into().unwrap()) as usize, 0);
    stream.read_exact(&mut frame[4..]).ok().map(|()| frame)
}

/// Delays the responses of one API. Returns its own port.
fn proxy(port: u16, delayed: u8) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let Ok(mut broker) = TcpStream::connect(("127.0.0.1", port)) else { continue };
            let (mut back, (responses, due)) = (client.try_clone().unwrap(), mpsc::channel());
            thread::spawn(move || -> Option<()> {
                loop {
                    let request = frame(&mut client)?;
                    let response = broker.write_all(&request).ok().and_then(|()| frame(&mut broker))?;
                    let delay = Duration::from_secs_f64(if request[5] == delayed { DELAY_MS / 1e3 } else { 0.0 });
                    responses.send((Instant::now() + delay, response)).ok()?;
                }
            });
            thread::spawn(move || {
                for (at, response) in due {
                    thread::sleep(at.saturating_duration_since(Instant::now()));
                    back.write_all(&response)?;
                }
                back.shutdown(Shutdown::Both)
            });
        }
    });
    own
}

/// One round on three brokers, of which the last is behind the proxy. A third of the records go there.
fn measure(delayed: u8, load: &str) -> Value {
    let (folder, first, controller) = (tempfile::tempdir().unwrap(), ports(), ports());
    let nodes = [0, 1, 2].map(|id| {
        let (port, data) = (first + id, folder.path().join(id.to_string()));
        let advertised = if id == 2 { proxy(port, delayed) } else { port };
        let (role, listener) =
            if id == 0 { (",controller", format!(",C://127.0.0.1:{controller}")) } else { Default::default() };
        let settings = format!(
            "node.id={id}\nprocess.roles=broker{role}\nlisteners=PLAINTEXT://127.0.0.1:{port}{listener}\n\
             advertised.listeners=PLAINTEXT://127.0.0.1:{advertised}\ncontroller.listener.names=C\n\
             controller.quorum.voters=0@127.0.0.1:{controller}\ncluster.id=AAAAAAAAAAAAAAAAAAAAbQ\n\
             flush.policy=os\nlog.dirs={}",
            data.display()
        );
        let file = data.with_extension("properties");
        std::fs::write(&file, settings).unwrap();
        Running::start(&["serve", "--config", file.to_str().unwrap()])
    });
    nodes.iter().for_each(|node| _ = node.says("ready"));
    let address = format!("127.0.0.1:{first}");
    printed(command(&address, "topic create t --partitions 3 --replicas 1"));
    serde_json::from_str(&printed(command(&address, &format!("bench produce t --json {load}")))).unwrap()
}

fn command(address: &str, line: &str) -> std::process::Output {
    run(&line.split(' ').chain(["--bootstrap", address]).collect::<Vec<_>>())
}

#[test]
fn a_delay_shows_only_in_the_latencies_of_the_records_that_had_it() {
    for (api, delayed, other) in
        [(PRODUCE, "latency_ms", "end_to_end_latency_ms"), (FETCH, "end_to_end_latency_ms", "latency_ms")]
    {
        let result = measure(api, "--rate 6 --warmup 3 --records 12 --batch-bytes 1 --end-to-end");
        let share = |key: &str, percentile: &str| result[key][percentile].as_f64().unwrap() / DELAY_MS;
        assert!(share(delayed, "p50") < 0.8 && 1.0 <= share(delayed, "p99") && share(other, "p50") < 0.8, "{result}");
    }
}

#[test]
fn batches_grow_while_they_wait_for_a_slow_broker() {
    // With five batches of one record in flight, these would take twenty round trips.
    let result = measure(PRODUCE, "--rate 300 --records 300 --size 10 --linger-ms 0");
    assert!(result["latency_ms"]["max"].as_f64().unwrap() < 8.0 * DELAY_MS, "{result}");
}

#[test]
fn a_round_after_a_warm_up_is_not_shorter_than_its_latencies() {
    let result = measure(PRODUCE, "--warmup 10 --records 50 --size 10 --partition 0");
    let seconds = result["seconds"].as_f64().unwrap();
    // The histogram rounds up.
    assert!(result["latency_ms"]["max"].as_f64().unwrap() <= 1_010.0 * seconds, "{result}");
}

#[test]
fn the_page_warns_of_a_cluster_that_did_not_keep_up() {
    let folder = tempfile::tempdir().unwrap();
    measure(PRODUCE, &format!("--rate 6 --records 6 --batch-bytes 1 --rounds 1 --report {}", folder.path().display()));
    let page = std::fs::read_to_string(folder.path().join("bench.html")).unwrap();
    assert!(page.contains("did not keep up with the offered load in 1 of 1 rounds"), "{page}");
}

#[test]
fn a_report_has_curves_for_each_system_and_warns_of_another_workload() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let (_node, address) = single(&format!("{path}/data"));
    printed(command(&address, "topic create t"));
    let bench =
        |more: &str| command(&address, &format!("bench produce t --records 20 --rate 400,200 --rounds 1 {more}"));
    assert!(refused(bench("--end-to-end --size 15"), 2).contains("--size 16"));
    let (_other, without_topic) = single(&format!("{path}/other"));
    let said = String::from_utf8(bench(&format!("--other {without_topic}")).stderr).unwrap();
    assert!(said.contains("in the cluster of --other"), "{said}");
    printed(bench(&format!("--report {path}/a")));
    assert!(!printed(bench(&format!("--against {path}/a/bench.json"))).contains("workloads differ"));
    let said = printed(bench(&format!("--against {path}/a/bench.json --size 7 --report {path}/b")));
    assert!(said.contains("workloads differ") && said.contains("of 7 random") && said.contains("of 1024"), "{said}");

    let read = |name: &str| std::fs::read_to_string(format!("{path}/b/bench.{name}")).unwrap();
    assert!(read("html").contains("workloads differ") && read("html").contains("offered records/s"));
    let saved: Value = serde_json::from_str(&read("json")).unwrap();
    for system in 0..2 {
        let mut curves = saved["curves"].as_array().unwrap().iter();
        let achieved = curves.find(|curve| curve["system"] == system && curve["name"] == "achieved load").unwrap();
        let [(200.0, ..201.0), (400.0, ..401.0)]: [(f64, f64); 2] =
            serde_json::from_value(achieved["points"].clone()).unwrap()
        else {
            panic!("more was achieved than offered: {achieved}");
        };
    }
}

#[test]
fn reads_of_topics_with_different_sizes_are_different_workloads() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let (_node, address) = single(&format!("{path}/data"));
    for (topic, records) in [("small", 200), ("alike", 201), ("large", 800)] {
        printed(command(&address, &format!("topic create {topic}")));
        printed(command(&address, &format!("bench produce {topic} --records {records} --size 100")));
    }
    let read = |more: &str| printed(command(&address, &format!("bench consume --rounds 1 {more}")));
    read(&format!("small --report {path}/a"));
    assert!(!read(&format!("alike --against {path}/a/bench.json")).contains("workloads differ"));
    let said = read(&format!("large --against {path}/a/bench.json"));
    assert!(said.contains("workloads differ") && said.contains("about 800 records of about 100 bytes"), "{said}");
}

#[test]
fn records_that_the_broker_drops_with_acks_0_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let (_node, address) = single(&format!("{path}/data"));
    printed(command(&address, "topic create t --config max.message.bytes=500"));
    let write = |size: u32| {
        let load = format!("--acks 0 --records 5 --batch-bytes 1 --size {size} --rounds 1 --report {path}/a");
        let output = command(&address, &format!("bench produce t {load}"));
        (String::from_utf8(output.stderr).unwrap(), std::fs::read_to_string(format!("{path}/a/bench.html")).unwrap())
    };
    let (said, page) = write(1000);
    assert!(said.contains("5 of 5 records did not reach the log"), "{said}");
    // Among the warnings, and in the method.
    assert_eq!(page.matches("5 records that did not reach the log").count(), 2);
    assert!(page.contains("with acks=0 no write is acknowledged"));
    let (said, page) = write(100);
    assert!(!said.contains("did not reach") && !page.contains("did not reach"), "{said}");
}

#[test]
fn a_short_run_that_falls_behind_warns_and_acks_0_has_no_ack_latency() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let (_node, address) = single(&format!("{path}/data"));
    printed(command(&address, "topic create t"));
    let bench = |more: &str| printed(command(&address, &format!("bench produce t {more}")));
    // The linger time alone makes the round last longer than a second.
    let behind = bench(&format!("--records 5 --size 10 --rate 1000 --linger-ms 1100 --rounds 1 --report {path}/a"));
    assert!(behind.contains("did not keep up"), "{behind}");
    let unacknowledged = bench("--records 5 --rate 1000 --acks 0");
    assert!(unacknowledged.contains("send latency") && !unacknowledged.contains("ack latency"), "{unacknowledged}");
}

#[test]
fn a_read_of_an_empty_topic_warns() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, address) = single(&format!("{}/data", folder.path().display()));
    let warns = || String::from_utf8(command(&address, "bench consume t").stderr).unwrap().contains("has no records");
    printed(command(&address, "topic create t"));
    assert!(warns());
    printed(command(&address, "bench produce t --records 1"));
    assert!(!warns());
}

#[test]
fn several_producers_write_keys_that_each_group_reads_and_the_report_says_which_cluster_syncs() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    let (_node, address) = single(&format!("{path}/a"));
    let other = format!("127.0.0.1:{}", ports());
    let unsynced = ["serve", "--listen", &other, "--data", &format!("{path}/b"), "--override", "flush.policy=os"];
    let unsynced = Running::start(&unsynced);
    unsynced.says("ready");
    for address in [&address, &other] {
        printed(command(address, "topic create t --partitions 4"));
    }
    let load = "--records 200 --rate 1000 --producers 3 --keys 1 --end-to-end --groups 2 --consumers 2";
    let said = printed(command(&address, &format!("bench produce t {load} --rounds 1 --other {other}")));
    assert!(said.contains("end-to-end latency, p99\n") && !said.contains("p99.9"), "{said}");
    let warning = said.lines().find(|line| line.contains("the same guarantees")).unwrap();
    assert!(warning.contains(&format!("{address}: each write is synced")), "{said}");
    assert!(warning.contains(&format!("{other}: acknowledgements do not wait for a sync")), "{said}");
    assert!(!printed(command(&address, "group list")).contains("broker-bench"));
}
