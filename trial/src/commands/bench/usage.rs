//! The resource usage of this process: wall-clock time, CPU time and peak memory.

use std::ops::Range;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use campaigns::workers::cpu_time;
use miette::{IntoDiagnostic, WrapErr};

/// The time that some work took. On a busy machine only the CPU time is meaningful.
#[derive(Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) wall: Duration,
    pub(super) cpu: Duration,
}

/// Does `work` and says what it took. Nothing else may happen in the process meanwhile.
#[allow(clippy::disallowed_methods, reason = "it measures the real machine, outside every world")]
pub(super) fn measured<T>(work: impl FnOnce() -> T) -> (T, Usage) {
    let (began, cpu) = (Instant::now(), cpu_time());
    let value = work();
    (value, Usage { wall: began.elapsed(), cpu: cpu_time().saturating_sub(cpu) })
}

/// Seconds since 1970.
#[allow(clippy::disallowed_methods, reason = "a report has the real date, outside every world")]
pub(super) fn today() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// The peak of this process's memory after `work`, in bytes. None where the system does not say.
pub(super) fn peak_of<T>(work: impl FnOnce() -> T) -> Option<u64> {
    let _its_memory_counts = work();
    #[allow(clippy::disallowed_methods, reason = "it asks the real machine, outside every world")]
    let status = std::fs::read("/proc/self/status").ok()?;
    let status = String::from_utf8(status).ok()?;
    let kilobytes = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?.trim().strip_suffix(" kB")?;
    Some(kilobytes.parse::<u64>().ok()? * 1024)
}

/// The highest peak of any of these seeds, each run in a process of its own.
pub(super) fn peak_of_children(seeds: Range<u64>) -> miette::Result<Option<u64>> {
    let this = std::env::current_exe().into_diagnostic()?;
    let mut highest = None;
    for seed in seeds {
        let output = Command::new(&this).args(["bench", "--peak-of", &seed.to_string()]).output();
        let output = output.into_diagnostic().wrap_err("cannot start a child process to measure memory")?;
        highest = highest.max(String::from_utf8_lossy(&output.stdout).trim().parse::<u64>().ok());
    }
    Ok(highest)
}
