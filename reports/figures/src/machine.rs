//! Where and when something was measured, for people who read the figures elsewhere.

use std::fs::read_to_string;

const DAY: u64 = 86_400;

/// This machine in a line: processor, cores, memory, system.
pub fn machine() -> String {
    let file = |path: &str| read_to_string(path).unwrap_or_default();
    let field = |text: &str, name: &str| {
        let line = text.lines().find(|line| line.starts_with(name))?;
        Some(line.split_once(':')?.1.trim().to_owned())
    };
    let processor = field(&file("/proc/cpuinfo"), "model name");
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cores = if cores == 1 { "1 core".to_owned() } else { format!("{cores} cores") };
    let kilobytes = field(&file("/proc/meminfo"), "MemTotal");
    let kilobytes = kilobytes.and_then(|text| text.strip_suffix(" kB")?.parse::<f64>().ok());
    let memory = kilobytes.map(|kilobytes| format!("{:.0} GB of memory", kilobytes * 1024.0 / 1e9));
    let kernel = ["ostype", "osrelease"].map(|name| file(&format!("/proc/sys/kernel/{name}")).trim().to_owned());
    let system = if kernel[0].is_empty() { std::env::consts::OS.to_owned() } else { kernel.join(" ") };
    let parts = [processor, Some(cores), memory, Some(system), Some(std::env::consts::ARCH.to_owned())];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// A moment in UTC, such as `2026-02-28 09:05`, from the seconds since 1970.
pub fn date(seconds: u64) -> String {
    // Days since 1 March of the year 0, in cycles of 400 years: leap days come last in each year, and in each cycle.
    let days = seconds / DAY + 719_468;
    let (cycle, day_of_cycle) = (days / 146_097, days % 146_097);
    let year_of_cycle = (day_of_cycle - day_of_cycle / 1_460 + day_of_cycle / 36_524 - day_of_cycle / 146_096) / 365;
    let day_of_year = day_of_cycle - (365 * year_of_cycle + year_of_cycle / 4 - year_of_cycle / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = cycle * 400 + year_of_cycle + u64::from(month <= 2);
    let (hour, minute) = (seconds % DAY / 3_600, seconds % 3_600 / 60);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}")
}

/// Begins a line of a method that a report shows as a warning.
pub(crate) const BUSY: &str = "The machine was busy";

/// Such a line, if other processes have used half a core in the last minute.
#[doc(hidden)]
pub fn busy() -> Option<String> {
    let load: f64 = std::fs::read_to_string("/proc/loadavg").ok()?.split(' ').next()?.parse().ok()?;
    (0.5 < load).then(|| format!("{BUSY} before the first round, with a load average of {load}."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_match_the_calendar() {
        assert_eq!(date(0), "1970-01-01 00:00");
        assert_eq!(date(951_782_399), "2000-02-28 23:59");
        assert_eq!(date(951_782_400), "2000-02-29 00:00");
        assert_eq!(date(951_868_800), "2000-03-01 00:00");
        assert_eq!(date(1_798_761_599), "2026-12-31 23:59");
        assert_eq!(date(4_107_542_400), "2100-03-01 00:00");
    }

    #[test]
    fn a_machine_has_cores() {
        assert!(machine().contains("core"), "{}", machine());
    }
}
