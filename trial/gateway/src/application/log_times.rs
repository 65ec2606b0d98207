//! When the application wrote each line of a log, on the session's clock. The log's own timestamps have any format.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::time::Duration;

use audit::report::LogLine;
use model::Time;

/// The report shows nothing of a log beyond these.
const BYTES_MAX: u64 = 64 << 20;
const LINES_MAX: usize = 1_000_000;
const LINE_BYTES_MAX: usize = 300;

#[derive(Default)]
pub(super) struct LogTimes {
    /// Each log, with its lengths by the machine's time.
    logs: Vec<(PathBuf, Vec<(Duration, u64)>)>,
    /// Moments that are known on both clocks. In real time the session can fall behind.
    anchors: Vec<(Duration, Time)>,
}

impl LogTimes {
    pub(super) fn new(logs: impl Iterator<Item = PathBuf>) -> LogTimes {
        LogTimes { logs: logs.map(|path| (path, vec![Default::default()])).collect(), anchors: Vec::new() }
    }

    pub(super) fn sample(&mut self, now: Duration) {
        for (path, lengths) in &mut self.logs {
            let length = path.metadata().map_or(0, |file| file.len().min(BYTES_MAX));
            if lengths.last().is_some_and(|(_, last)| *last < length) {
                lengths.push((now, length));
            }
        }
    }

    pub(super) fn anchor(&mut self, now: Duration, session: Time) {
        self.anchors.push((now, session));
    }

    pub(super) fn lines(&self) -> Vec<LogLine> {
        let mut lines = Vec::new();
        for (path, lengths) in &self.logs {
            let Ok(file) = File::open(path) else { continue };
            let name = path.file_stem().filter(|_| 1 < self.logs.len()).map(|name| format!("{}: ", name.display()));
            let mut start = 0;
            for line in BufReader::new(file.take(BYTES_MAX)).split(b'\n').map_while(Result::ok).take(LINES_MAX) {
                let (at, _) = lengths[lengths.partition_point(|(_, length)| *length <= start).min(lengths.len() - 1)];
                let text = String::from_utf8_lossy(&line[..line.len().min(LINE_BYTES_MAX)]);
                lines.extend(self.in_session(at).map(|at| (at, name.clone().unwrap_or_default() + text.trim_end())));
                start += line.len() as u64 + 1;
            }
        }
        lines
    }

    fn in_session(&self, time: Duration) -> Option<Time> {
        let (at, session) = self.anchors.get(self.anchors.partition_point(|(at, _)| *at <= time).saturating_sub(1))?;
        Some(Time((*session + time).0.saturating_sub(at.as_nanos() as u64)))
    }
}
