//! `trial serve` as its users meet it: real connections, questions by hand, and the same run again.
#![allow(clippy::disallowed_methods, reason = "a test of a real process with real files")]

mod application;
mod directed;
mod kept;
mod misbehaving;
mod registry;
mod scripted;
mod secured;
mod simulated_time;

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Output};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

const TRIAL: &str = env!("CARGO_BIN_EXE_trial");

/// ApiVersions, with the number 7.
const VERSIONS: [u8; 10] = [0, 18, 0, 0, 0, 0, 0, 7, 255, 255];

/// A port with as many free ones behind it as there are brokers, and one more for questions. They are below those that
/// the system gives to clients, and nobody else here gets the same.
fn ports() -> (u16, u16) {
    static GIVEN: AtomicU16 = AtomicU16::new(0);
    loop {
        let place = std::process::id() as u16 % 1_000 + GIVEN.fetch_add(1, Ordering::Relaxed);
        let first = 20_000 + place % 1_000 * 10;
        let all = (first..first + 5).map(|port| TcpListener::bind(("127.0.0.1", port)));
        if all.collect::<Result<Vec<_>, _>>().is_ok() {
            return (first, first + 4);
        }
    }
}

fn trial(arguments: &[&str]) -> Output {
    Command::new(TRIAL).args(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream
}

/// A folder and ports, for one `trial serve` after the other.
struct Site {
    folder: tempfile::TempDir,
    first: u16,
    control: u16,
}

/// It does not outlive a test that fails.
struct Served(Child);

impl Drop for Served {
    fn drop(&mut self) {
        let _ended_already = self.0.kill().and_then(|()| self.0.wait());
    }
}

impl Site {
    fn new() -> Site {
        let (first, control) = ports();
        Site { folder: tempfile::tempdir().unwrap(), first, control }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn serve(&self, arguments: &[&str]) -> Served {
        self.start("true", &[&["--listen", &address(self.first)], arguments].concat())
    }

    /// After a line for the shell. Waits until it is ready, or has ended.
    fn start(&self, limits: &str, arguments: &[&str]) -> Served {
        let ready = self.folder.path().join("ready");
        let _none = std::fs::remove_file(&ready);
        let mut serve = Command::new("sh");
        serve.current_dir(&self.folder).args(["-c", &format!("{limits} && exec \"$0\" \"$@\" >said 2>&1"), TRIAL]);
        serve.args(["serve", "--control", &address(self.control), "--ready-file", "ready"]).args(arguments);
        let mut served = Served(serve.spawn().unwrap());
        while !ready.exists() && served.0.try_wait().unwrap().is_none() {
            std::thread::sleep(Duration::from_millis(10));
        }
        served
    }

    fn http(&self, request: &str) -> String {
        let mut stream = connect(self.control);
        stream.write_all(request.as_bytes()).unwrap();
        std::io::read_to_string(stream).unwrap()
    }

    fn fault(&self, words: &str) -> Output {
        trial(&["fault", "--control", &address(self.control), words])
    }

    fn stop(&self, served: Served) {
        assert!(self.http("POST /stop HTTP/1.0\r\n\r\n").contains("stops"));
        self.ends(served, 0, "ready");
    }

    /// It ends by itself, with these words, wherever lines break them.
    fn ends(&self, mut served: Served, code: i32, words: &str) {
        let status = (0..12_000).find_map(|_| {
            std::thread::sleep(Duration::from_millis(10));
            served.0.try_wait().unwrap()
        });
        let said = std::fs::read_to_string(self.path("said")).unwrap().replace("\n  │", "");
        assert!(status.and_then(|status| status.code()) == Some(code) && said.contains(words), "{status:?}: {said}");
    }
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// The answer to a request that has the number 7.
fn ask(port: u16, request: &[u8]) -> Vec<u8> {
    let mut stream = connect(port);
    stream.write_all(&u32::try_from(request.len()).unwrap().to_be_bytes()).unwrap();
    stream.write_all(request).unwrap();
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(answer[..4], [0, 0, 0, 7], "the answer is to this request");
    answer
}

#[test]
fn real_clients_are_served_and_replayed_exactly() {
    let site = Site::new();
    let path = |name: &str| site.path(name);
    let (first, listen, control) = (site.first, address(site.first), address(site.control));
    let served = site.serve(&["--check", "--record", "recording"]);

    assert!((0..4).all(|door| 100 < ask(first + door, &VERSIONS).len()), "every door leads to a broker");
    let mut http_client = TcpStream::connect(&listen).unwrap();
    http_client.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
    let mut answer = Vec::new();
    // An end or a reset, as the broker likes.
    let _ended = http_client.read_to_end(&mut answer);
    assert!(answer.is_empty(), "nobody is answered who speaks something else");

    let fault = trial(&["fault", "--control", &control, "crash", "broker", "1", "for", "200ms"]);
    assert!(fault.status.success() && text(&fault.stdout).contains("crash of broker 1"), "{}", text(&fault.stderr));
    let mistaken = trial(&["fault", "--control", &control, "smash", "broker", "1"]);
    assert_eq!(mistaken.status.code(), Some(2));
    assert!(text(&mistaken.stderr).contains("did you mean"), "{}", text(&mistaken.stderr));
    let second = trial(&["serve", "--listen", &listen]);
    assert_eq!(second.status.code(), Some(2));
    assert!(text(&second.stderr).contains("cannot listen at"), "{}", text(&second.stderr));

    site.stop(served);
    let replayed = trial(&["replay", &path("recording")]);
    assert!(
        replayed.status.success() && text(&replayed.stdout).contains("the same digest"),
        "{}",
        text(&replayed.stdout)
    );

    assert!(text(&replayed.stdout).contains(&format!(" replay {}\n", path("recording"))));

    let file = path("recording/traffic.trial");
    let whole = std::fs::read(&file).unwrap();
    std::fs::write(&file, &whole[..whole.len() * 3 / 4]).unwrap();
    let cut = trial(&["replay", &path("recording")]);
    assert!(cut.status.success() && text(&cut.stdout).contains("cut short"), "{}", text(&cut.stderr));
    let other = text(&whole[..40]).replace("recording\":2", "recording\":9");
    std::fs::write(&file, [other.as_bytes(), &whole[40..]].concat()).unwrap();
    let refused = trial(&["replay", &path("recording")]);
    assert!(
        refused.status.code() == Some(2) && text(&refused.stderr).contains("format 9"),
        "{}",
        text(&refused.stderr)
    );
}

/// Waits until the listing has this name: brokers learn of a topic one by one, and a port lags its broker by a tick.
fn wait_for(name: &str, listing: impl Fn() -> String) {
    let is_there = (0..500).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        listing().contains(name)
    });
    assert!(is_there, "{name} is not there: {:?}", listing());
}

#[test]
fn a_recording_of_format_1_is_replayed() {
    let site = Site::new();
    let old = concat!(env!("CARGO_MANIFEST_DIR"), "/../checks/parsers/seeds/recordings/a-question-and-a-crash");
    assert!(std::fs::read(old).unwrap().starts_with(b"{\"trial_recording\":1,"));
    std::fs::copy(old, site.path("traffic.trial")).unwrap();
    let replayed = trial(&["replay", &site.path(""), "--trace"]);
    let printed = text(&replayed.stdout);
    assert!(replayed.status.success() && printed.contains("crash"), "{printed}{}", text(&replayed.stderr));
}

#[test]
fn a_connection_uses_one_file_descriptor_and_releases_its_slot() {
    let site = Site::new();
    let _served = site.start("ulimit -n 256", &["--listen", &address(site.first)]);
    let _idle: Vec<TcpStream> = (0..100).map(|_| connect(site.first)).collect();
    // More than may be open at once.
    std::thread::scope(|scope| {
        for _ in 0..10 {
            scope.spawn(|| (0..120).for_each(|_| assert!(100 < ask(site.first, &VERSIONS).len())));
        }
    });
}

#[test]
fn a_port_reflects_the_faults_of_its_broker() {
    let site = Site::new();
    let _served = site.serve(&[]);
    let meets = |door: u16, wanted: &str| {
        let address = address(site.first + door).parse().unwrap();
        wait_for(wanted, || format!("{:?}", TcpStream::connect_timeout(&address, Duration::from_millis(200))));
    };
    for (words, door, wanted) in [
        ("crash broker 1", 1, "ConnectionRefused"),
        ("refuse { of = 'broker 2' }", 2, "ConnectionRefused"),
        ("power loss broker 3", 3, "TimedOut"),
        ("partition { split = 'broker 1', from = 'all clients' }", 1, "TimedOut"),
        ("crash all brokers", 0, "ConnectionRefused"),
    ] {
        let fault = site.fault(words);
        assert!(fault.status.success(), "{}", text(&fault.stderr));
        meets(door, wanted);
        site.http("POST /heal HTTP/1.0\r\n\r\n");
        meets(door, "Ok");
        assert!(100 < ask(site.first + door, &VERSIONS).len(), "after {words}");
    }
}

#[test]
fn a_reset_is_not_a_clean_close() {
    // With some seeds the broker sees its reset first, and closes the connection.
    for seed in 1..=8 {
        let site = Site::new();
        let _served = site.serve(&["--seed", &seed.to_string()]);
        let mut stream = connect(site.first + 1);
        stream.write_all(&[&10_u32.to_be_bytes()[..], &VERSIONS].concat()).unwrap();
        stream.read_exact(&mut [0]).unwrap();
        assert!(site.fault("reset { of = 'broker 1' }").status.success());
        let end = stream.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
        assert_eq!(end, Err(ErrorKind::ConnectionReset), "seed {seed}");
    }
}

#[test]
fn no_input_on_the_control_port_stops_the_cluster() {
    let site = Site::new();
    let served = site.serve(&[]);
    let mut stalled = connect(site.control);
    stalled.write_all(b"POST /fault HTTP/1.1\r\nContent-Length: 5000\r\n\r\n").unwrap();
    assert!(site.http("POST /heal HTTP/1.1\r\nContent-Length: 999999999999999\r\n\r\n").contains("at most"));
    assert!(site.http("\0\0\0\x12\r\n\r\n").contains("400"));
    let two = site.fault("slow { of = 'broker 2', latency = '2ms' }\n[[faults]]\nat = '0s'\ncrash = 'broker 1'");
    assert_eq!(two.status.code(), Some(2), "{}", text(&two.stdout));
    for words in ["pause all clients", "crash all clients"] {
        assert_eq!(site.fault(words).status.code(), Some(2), "{words}");
        assert!(100 < ask(site.first, &VERSIONS).len(), "{words}");
    }
    site.stop(served);
}
