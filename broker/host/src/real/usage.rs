//! What this process takes of its machine, as Linux tells it in /proc.

use std::time::Duration;

use model::Timestamp;
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use crate::Usage;

/// None where the system has no such files.
pub(super) fn now() -> Option<Usage> {
    let of_process = Stat::read("/proc/self/stat")?;
    let ticks_per_second = clock_ticks_per_second();
    let seconds = |ticks: u64| Duration::from_millis(ticks.saturating_mul(1000) / ticks_per_second);
    Some(Usage {
        started: Timestamp(booted()?.0 + i64::try_from(seconds(of_process.field(22)?).as_millis()).ok()?),
        cpu_time: seconds(of_process.field(14)? + of_process.field(15)?),
        threads: of_process.field(20)?,
        virtual_bytes: of_process.field(23)?,
        resident_bytes: of_process.field(24)? * page_size() as u64,
        open_files: open_files()?,
        open_files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
    })
}

/// Assumed where the system has no /proc.
const MEMORY_BYTES_ASSUMED: u64 = 8 << 30;

/// The least of the machine's memory, the limits of the process's control groups, and its resource limits.
#[doc(hidden)]
pub fn memory_bytes_max() -> Option<usize> {
    let limits = [Resource::Data, Resource::As].into_iter().filter_map(|resource| getrlimit(resource).current);
    usize::try_from(limits.fold(memory_by_files(read), u64::min)).ok()
}

fn memory_by_files(read: impl Fn(&str) -> Option<String>) -> u64 {
    let total_kib = || read("/proc/meminfo")?.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse::<u64>().ok();
    let mut least = total_kib().map_or(MEMORY_BYTES_ASSUMED, |kib| kib << 10);
    for line in read("/proc/self/cgroup").unwrap_or_default().lines() {
        let (root, group, files): (_, _, &[_]) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", group, &["memory.max", "memory.high"]),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", group, &["memory.limit_in_bytes"]),
            _ => continue,
        };
        // The limits of its ancestors apply too, and a container sees its own group as the root.
        let groups = std::iter::successors(Some(group), |group| Some(group.rsplit_once('/')?.0));
        let paths = groups.flat_map(|group| files.iter().map(move |file| format!("{root}{group}/{file}")));
        let limits = paths.filter_map(|path| read(&path)?.trim().parse().ok());
        least = limits.fold(least, u64::min);
    }
    least
}

/// The fields of proc_pid_stat(5), counted from 1 as there.
struct Stat(String);

impl Stat {
    fn read(path: &str) -> Option<Stat> {
        read(path).map(Stat)
    }

    fn field(&self, number: usize) -> Option<u64> {
        // The second field is the program's name in brackets, which may have spaces and brackets itself.
        let (_, after_name) = self.0.rsplit_once(')')?;
        after_name.split_whitespace().nth(number - 3)?.parse().ok()
    }
}

/// When the machine started, which is what starts of processes are counted from.
fn booted() -> Option<Timestamp> {
    let seconds: i64 = read("/proc/stat")?.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
    Some(Timestamp(seconds * 1000))
}

#[allow(clippy::disallowed_methods, reason = "the system tells of itself in files")]
fn read(path: &str) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

#[allow(clippy::disallowed_methods, reason = "the system tells of itself in files")]
fn open_files() -> Option<u64> {
    // The one through which they are listed is none of them.
    Some((std::fs::read_dir("/proc/self/fd").ok()?.count() as u64).saturating_sub(1))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_process_sees_its_own_memory_files_and_start() {
        let before = now().unwrap();
        let opened: Vec<_> = (0..50).map(|_| std::net::UdpSocket::bind("127.0.0.1:0").unwrap()).collect();
        let after = now().unwrap();
        assert!(before.open_files + 40 <= after.open_files, "{before:?}, {after:?}");
        assert!(after.open_files < after.open_files_max);
        assert!(1 << 20 < after.resident_bytes && after.resident_bytes < after.virtual_bytes);
        assert_eq!(before.started, after.started);
        assert!(Timestamp(1_700_000_000_000) < after.started);
        drop(opened);
    }

    #[test]
    fn a_control_group_or_its_ancestor_limits_the_memory() {
        let with = |group: &str, file: &str, limit: &str| {
            let files = [("/proc/meminfo", "MemTotal:  8 kB\n"), ("/proc/self/cgroup", group), (file, limit)];
            memory_by_files(|path| files.iter().find(|(name, _)| *name == path).map(|(_, text)| (*text).into()))
        };
        assert_eq!(with("0::/a/b\n", "/sys/fs/cgroup/a/b/memory.max", "max\n"), 8192);
        assert_eq!(with("0::/a/b\n", "/sys/fs/cgroup/a/memory.max", "500\n"), 500);
        assert_eq!(with("0::/a/b\n", "/sys/fs/cgroup/a/b/memory.high", "400\n"), 400);
        assert_eq!(with("3:cpu:/\n2:memory:/docker/1\n", "/sys/fs/cgroup/memory/memory.limit_in_bytes", "70\n"), 70);
    }

    #[test]
    fn a_program_may_have_any_name() {
        let stat = Stat("7 (a) (b 1) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 9 0 1234 4096 3".into());
        assert_eq!([14, 15, 20, 22, 23, 24].map(|number| stat.field(number)), [250, 50, 9, 1234, 4096, 3].map(Some));
    }
}
