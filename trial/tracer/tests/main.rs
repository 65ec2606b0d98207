//! The programs of `programs.c` on the simulated clock. Those that check the man pages also run on the real kernel.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests of real processes")]

mod power_loss;
mod server;

use std::io::{Read, Seek, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tracer::{Clock, Costs};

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
        Run::start_on(Clock::new(seed, DATE, cluster).unwrap(), words)
    }

    /// Runs it to its end, and then again with the same costs. Returns what both runs have printed.
    fn twice(seed: u64, words: &[&str]) -> String {
        let run = |costs: Option<Costs>| {
            let mut clock = Clock::new(seed, DATE, Vec::new()).unwrap();
            costs.into_iter().for_each(|costs| clock.repeat(costs));
            let mut run = Run::start_on(clock, words);
            let printed = run.finish();
            // The first run cannot know when a service will respond, so its last step may go past the program's end.
            run.clock.advance_to(1_000 * HOUR);
            (printed, run.clock.costs())
        };
        let first = run(None);
        assert_eq!(run(Some(first.1.clone())), first);
        first.0
    }

    fn start_on(mut clock: Clock, words: &[&str]) -> Run {
        let (mut command, output) = (Command::new(&*PROGRAMS), tempfile::tempfile().unwrap());
        command.args([words[0], &HOUR.as_millis().to_string()]).args(&words[1..]);
        let process = clock.spawn(command.stdout(output.try_clone().unwrap()).process_group(0)).unwrap();
        clock.settle();
        Run { clock, process, output }
    }

    /// Lets it get to its first long wait.
    fn waiting(mut self) -> Run {
        self.clock.advance_to(Duration::from_secs(60));
        self
    }

    fn signal(&mut self, signal: Signal) {
        killpg(Pid::from_raw(self.process.cast_signed()), signal).unwrap();
        self.clock.settle();
    }

    /// Runs it to its end, which must be a success, and returns what it has printed.
    fn finish(&mut self) -> String {
        while let (None, Some(deadline)) = (self.clock.status(self.process), self.clock.next_deadline()) {
            self.clock.advance_to(deadline);
            self.clock.settle_after_io();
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
    short_waits_end_by_their_deadlines_by_futex_calls_and_by_signals: "short_waits",
    a_signal_handler_interrupts_a_wait: "signals",
    a_restarted_wait_keeps_its_deadline: "restarts",
    children_share_the_clock_through_fork_vfork_and_exec: "children",
    a_child_may_run_before_its_slow_fork_has_returned: "slow_forks",
    spinning_moves_the_clock: "spins",
    timers_send_their_signals: "signal_timers",
    a_timerfd_counts_its_expirations: "file_timers",
    sockets_between_traced_processes_time_out_in_simulated_time: "socket_timeouts",
    an_ignored_signal_interrupts_no_call: "ignored_signals",
    file_times_and_clock_ticks_follow_the_clock: "other_clocks",
}

#[test]
fn a_sleeping_process_gets_a_signal_of_which_the_clock_is_not_told() {
    let mut run = Run::start("sleep_twice");
    run.clock.advance_to(Duration::from_millis(500));
    killpg(Pid::from_raw(run.process.cast_signed()), Signal::SIGTERM).unwrap();
    run.clock.advance_to(Duration::from_secs(60));
    assert_eq!(run.clock.status(run.process).and_then(|status| status.signal()), Some(15));
}

#[test]
fn a_paused_process_misses_its_deadline_and_a_killed_one_ends_at_once() {
    let mut run = Run::start("print_wall_wait").waiting();
    run.signal(Signal::SIGSTOP);
    run.clock.advance_to(15 * HOUR);
    assert_eq!((run.clock.status(run.process), run.clock.next_deadline()), (None, None));
    run.signal(Signal::SIGCONT);
    assert_eq!(run.finish(), "15 15 15 ");

    let mut run = Run::start("print_wall_wait").waiting();
    run.signal(Signal::SIGKILL);
    assert_eq!(run.clock.status(run.process).and_then(|status| status.signal()), Some(9));
    assert!(!run.clock.has_members(run.process) && run.clock.next_deadline().is_none());
}

#[test]
fn a_jump_moves_only_the_wall_clock_and_a_suspend_stops_only_the_monotonic_one() {
    for (hours, counted) in [(-2, "12 12 10 "), (4, "6 6 10 "), (50, "0 0 50 ")] {
        let mut run = Run::start("print_wall_wait").waiting();
        run.clock.shift_wall_clock(hours * 3_600_000);
        assert_eq!(run.finish(), counted);
    }
    let mut run = Run::start("print_wall_wait").waiting();
    run.clock.suspend();
    run.clock.advance_to(HOUR);
    run.clock.resume(2 * HOUR);
    assert_eq!(run.finish(), "7 10 10 ");
}

#[test]
fn a_seed_decides_every_source_of_randomness() {
    let [first, again, other] = [1, 1, 2].map(|seed| Run::start_with(seed, &["print_random"], Vec::new()).finish());
    assert_eq!(first, again);
    let is_same: Vec<bool> = first.split(' ').zip(other.split(' ')).map(|(one, other)| one == other).collect();
    assert_eq!(is_same, [false; 3]);
}

#[test]
fn each_read_moves_the_clock() {
    Run::start("distinct_reads").finish();
}

#[test]
fn work_costs_its_cpu_time_however_it_is_divided() {
    Run::start("work_costs_its_cpu_time").finish();
}

#[test]
fn seeds_explore_a_race_and_each_repeats_with_its_costs() {
    let counts: Vec<_> = (1..=8).map(|seed| Run::twice(seed, &["print_race"])[..2].to_owned()).collect();
    assert!(counts.iter().any(|count| *count != counts[0]), "{counts:?}");
}

#[test]
fn processes_signals_and_timers_repeat_with_their_costs() {
    for program in ["children", "signals", "restarts", "signal_timers", "file_timers", "socket_timeouts"] {
        Run::twice(1, &[program]);
    }
}

#[test]
fn a_spinning_thread_is_preempted_and_costs_that_do_not_fit_are_measured_again() {
    let mut spins = Run::start("spins");
    spins.finish();
    assert_eq!(spins.clock.usage().preempted.unwrap().0, "tracer-programs");
    let costs = spins.clock.costs();
    drop(spins);
    let mut clock = Clock::new(1, DATE, Vec::new()).unwrap();
    clock.repeat(costs);
    let mut other = Run::start_on(clock, &["sleeps"]);
    other.finish();
    assert!(other.clock.usage().diverged_at.is_some());
}

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

/// Runs the test with the port, and then with the path, of a service that treats each client in this way.
fn with_services(serve: fn(&mut dyn Stream), test: impl Fn(&str)) {
    let folder = tempfile::tempdir().unwrap();
    let (tcp, path) = (TcpListener::bind("127.0.0.1:0").unwrap(), folder.path().join("socket"));
    let (port, unix) = (tcp.local_addr().unwrap().port(), UnixListener::bind(&path).unwrap());
    std::thread::spawn(move || tcp.incoming().for_each(|stream| serve(&mut stream.unwrap())));
    std::thread::spawn(move || unix.incoming().for_each(|stream| serve(&mut stream.unwrap())));
    test(&port.to_string());
    test(path.to_str().unwrap());
}

#[test]
fn each_part_of_a_response_takes_its_real_time_and_repeats() {
    let serve = |stream: &mut dyn Stream| {
        stream.read_exact(&mut [0]).unwrap();
        stream.write_all(b"1").unwrap();
        std::thread::sleep(Duration::from_millis(300));
        stream.write_all(b"2").unwrap();
    };
    with_services(serve, |address| {
        let printed = Run::twice(1, &["print_arrivals", address]);
        let arrivals: Vec<u64> = printed.split_whitespace().map(|time| time.parse().unwrap()).collect();
        // A skipped wait would end with its timeout of an hour.
        assert!(matches!(arrivals[..], [_, 150_000..60_000_000]), "{printed}");
    });
}

#[test]
fn a_sleep_between_two_requests_passes_for_the_service_too() {
    let serve = |stream: &mut dyn Stream| {
        let began = std::time::Instant::now();
        while stream.read_exact(&mut [0]).is_ok() {
            stream.write_all(&[u8::from(Duration::from_secs(1) < began.elapsed())]).unwrap();
        }
    };
    with_services(serve, |address| drop(Run::start_with(1, &["poll_job", address], Vec::new()).finish()));
}

#[test]
fn a_reset_by_a_service_is_no_end_of_file() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    // Closing with unread data resets the connection.
    std::thread::spawn(move || listener.accept().unwrap().0.read_exact(&mut [0]));
    Run::start_with(1, &["expect_reset", &port], Vec::new()).finish();
}

#[test]
fn a_traced_udp_server_is_no_outside_service() {
    let mut run = Run::start("own_datagrams");
    run.finish();
    assert!(run.clock.outside_services().is_empty());
}

#[test]
fn a_transfer_that_fills_all_buffers_passes_the_relay_unchanged() {
    let serve = |stream: &mut dyn Stream| {
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).and_then(|_| stream.write_all(&bytes)).unwrap();
    };
    with_services(serve, |address| drop(Run::start_with(1, &["echo", address], Vec::new()).finish()));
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
    let mut run = Run::start_with(1, &["request", &address.port().to_string()], vec![address]).waiting();
    assert!(Some(HOUR) < run.clock.next_deadline() && run.clock.outside_services().is_empty());
    let connects: Vec<_> = run.clock.take_connects().iter().map(|one| (one.address, one.group)).collect();
    assert_eq!(connects, [(0, run.process)]);
}

#[test]
fn a_connection_has_an_owner_while_another_thread_still_closes_its_descriptor() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mut run = Run::start_with(1, &["connect_during_a_close", &address.port().to_string()], vec![address]);
    run.finish();
    assert_eq!(run.clock.take_connects().len(), 2);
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

#[test]
fn a_timer_slack_thins_out_short_waits_empty_polls_and_reads_of_the_clock() {
    for (timeout_ms, rounds_max) in [(Some("1"), 101), (Some("0"), 120), (None, 20_000)] {
        let words: Vec<_> = ["print_polls_in_a_second"].into_iter().chain(timeout_ms).collect();
        let [exact, coarse] = [0, 10].map(|slack_ms| {
            let mut clock = Clock::new(1, DATE, Vec::new()).unwrap();
            clock.set_timer_slack(Duration::from_millis(slack_ms));
            Run::start_on(clock, &words).finish().parse::<u32>().unwrap()
        });
        assert!(5 * rounds_max < exact && (50..=rounds_max).contains(&coarse), "{words:?}: {exact} and {coarse}");
    }
}
