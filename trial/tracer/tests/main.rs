//! The programs of `programs.c` on the simulated clock. Those that check the man pages also run on the real kernel.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests of real processes")]

mod power_loss;
mod server;

use std::io::{Read, Seek, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tracer::Clock;

const HOUR: Duration = Duration::from_secs(3_600);
const DATE: Duration = Duration::from_secs(2_000_000_000);

static PROGRAMS: LazyLock<PathBuf> = LazyLock::new(|| {
    let binary = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tracer-programs");
    // A test runner may start several processes of these tests at once.
    let own = binary.with_extension(std::process::id().to_string());
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs.c");
    assert!(Command::new("cc").args([source, "-pthread", "-lrt", "-o"]).arg(&own).status().unwrap().success());
    std::fs::rename(own, &binary).unwrap();
    binary
});

struct Run {
    clock: Clock,
    process: u32,
    output: std::fs::File,
}

impl Run {
    fn start(name: &str) -> Run {
        Run::start_with(1, &[name], Vec::new())
    }

    fn start_with(seed: u64, words: &[&str], cluster: Vec<SocketAddr>) -> Run {
        let (mut command, output) = (Command::new(&*PROGRAMS), tempfile::tempfile().unwrap());
        command.args([words[0], &HOUR.as_millis().to_string()]).args(&words[1..]);
        let mut clock = Clock::new(seed, DATE, cluster).unwrap();
        let process = clock.spawn(command.stdout(output.try_clone().unwrap()).process_group(0)).unwrap();
        clock.settle();
        Run { clock, process, output }
    }

    fn signal(&mut self, signal: Signal) {
        killpg(Pid::from_raw(self.process.cast_signed()), signal).unwrap();
        self.clock.settle();
    }

    /// Runs it to its end, which must be a success, and returns what it has printed.
    fn finish(&mut self) -> String {
        while let (None, Some(deadline)) = (self.clock.status(self.process), self.clock.next_deadline()) {
            self.clock.advance_to(deadline);
            self.clock.settle();
        }
        let mut printed = String::new();
        self.output.rewind().and_then(|()| self.output.read_to_string(&mut printed)).unwrap();
        assert_eq!(self.clock.unsupported(), None);
        assert_eq!(self.clock.status(self.process).map(ExitStatusExt::into_raw), Some(0), "{printed}");
        printed
    }
}

macro_rules! as_on_the_kernel {
    ($($test:ident: $program:literal,)+) => {$(
        #[test]
        fn $test() {
            let real = Command::new(&*PROGRAMS).args([$program, "100"]).output().unwrap();
            assert!(real.status.success(), "on the real kernel: {real:?}");
            Run::start($program).finish();
        }
    )+};
}

as_on_the_kernel! {
    every_way_to_read_the_time_agrees: "clocks",
    sleeps_end_at_their_deadlines: "sleeps",
    polls_time_out_and_restore_the_signal_mask: "polls",
    futexes_signals_semaphores_and_queues_time_out: "waits",
    a_wait_that_ends_early_keeps_its_registers_and_reports_the_time_left: "early_return",
    a_signal_handler_interrupts_a_wait: "signals",
    a_restarted_wait_keeps_its_deadline: "restarts",
    children_share_the_clock_through_fork_vfork_and_exec: "children",
    spinning_moves_the_clock: "spins",
}

#[test]
fn a_paused_process_misses_its_deadline_and_a_killed_one_ends_at_once() {
    let mut run = Run::start("print_wall_wait");
    run.signal(Signal::SIGSTOP);
    run.clock.advance_to(15 * HOUR);
    assert_eq!((run.clock.status(run.process), run.clock.next_deadline()), (None, None));
    run.signal(Signal::SIGCONT);
    assert_eq!(run.finish(), "15 15 15 ");

    let mut run = Run::start("print_wall_wait");
    run.signal(Signal::SIGKILL);
    assert_eq!(run.clock.status(run.process).and_then(|status| status.signal()), Some(9));
    assert!(!run.clock.has_members(run.process) && run.clock.next_deadline().is_none());
}

#[test]
fn a_jump_moves_only_the_wall_clock_and_a_suspend_stops_only_the_monotonic_one() {
    for (hours, counted) in [(-2, "12 12 10 "), (4, "6 6 10 "), (50, "0 0 50 ")] {
        let mut run = Run::start("print_wall_wait");
        run.clock.shift_wall_clock(hours * 3_600_000);
        assert_eq!(run.finish(), counted);
    }
    let mut run = Run::start("print_wall_wait");
    run.clock.suspend();
    run.clock.advance_to(HOUR);
    run.clock.resume(2 * HOUR);
    assert_eq!(run.finish(), "7 10 10 ");
}

#[test]
fn a_seed_decides_every_source_of_randomness_and_the_cost_of_reading_the_clock() {
    let [first, again, other] = [1, 1, 2].map(|seed| Run::start_with(seed, &["print_random"], Vec::new()).finish());
    assert_eq!(first, again);
    let is_same: Vec<bool> = first.split(' ').zip(other.split(' ')).map(|(one, other)| one == other).collect();
    assert_eq!(is_same, [false, false, false, true]);
    assert!(first.ends_with(" 2000000000004000000\n"), "{first}");
}

#[test]
fn the_clock_keeps_real_pace_only_while_another_service_owes_a_response() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let service = std::thread::spawn(move || {
        let mut stream = listener.accept().unwrap().0;
        while stream.read(&mut [0]).unwrap() == 1 {
            std::thread::sleep(Duration::from_millis(200));
            stream.write_all(&[0]).unwrap();
        }
    });
    let mut run = Run::start_with(1, &["request", &address.port().to_string()], Vec::new());
    run.finish();
    service.join().unwrap();
    assert!(2 * HOUR + Duration::from_millis(200) < run.clock.now());
    assert_eq!(Vec::from_iter(run.clock.outside_services()), [&address.to_string()]);
}

#[test]
fn a_wait_for_the_cluster_is_idle_and_its_connection_has_an_owner() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mut run = Run::start_with(1, &["request", &address.port().to_string()], vec![address]);
    assert!(Some(HOUR) < run.clock.next_deadline() && run.clock.outside_services().is_empty());
    let connects: Vec<_> = run.clock.take_connects().iter().map(|one| (one.address, one.group)).collect();
    assert_eq!(connects, [(0, run.process)]);
}

#[test]
fn a_timer_that_would_run_in_real_time_is_named() {
    for timer in ["alarm", "setitimer", "timer_create", "timerfd_settime", "socket"] {
        let run = Run::start(&format!("use_{timer}"));
        let reason = run.clock.unsupported().unwrap_or_default();
        assert!(reason.starts_with("tracer-programs uses") && reason.contains(timer), "{timer}: {reason}");
    }
}

#[test]
fn no_process_outlives_the_clock_or_its_thread() {
    let has_ended = |process: &str| {
        !std::fs::read_to_string(format!("/proc/{process}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
    };
    let mut run = Run::start("leave_daemon");
    let daemon = run.finish();
    assert!(!has_ended(&daemon));
    drop(run);
    assert!(has_ended(&daemon));

    let forgotten = || {
        let mut run = std::mem::ManuallyDrop::new(Run::start("leave_daemon"));
        run.finish()
    };
    let daemon = std::thread::spawn(forgotten).join().unwrap();
    assert!((0..6_000).any(|_| (std::thread::sleep(Duration::from_millis(10)), has_ended(&daemon)).1));
}

#[test]
fn a_program_that_cannot_be_started_gives_the_usual_error() {
    let mut clock = Clock::new(1, DATE, Vec::new()).unwrap();
    assert_eq!(clock.spawn(&mut Command::new("./no-such-program")).unwrap_err().kind(), std::io::ErrorKind::NotFound);
}
