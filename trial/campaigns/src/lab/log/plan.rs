//! The stages of lab 5, and the appends and faults that a seed gives in each.

use sim::{Stream, Streams};

/// Most records span more than one sector, so that a power loss can tear them.
const RECORD_LENGTHS: std::ops::Range<u64> = 20..1_500;
/// The limits that the instructions state, and those of a length in one byte.
const EDGE_LENGTHS: [u64; 5] = [1, 2, 255, 256, 1_500];
/// Longer than any header of a record.
const CUT_MAX: u64 = 24;

pub(in crate::lab) struct Stage {
    pub(in crate::lab) name: &'static str,
    stops: &'static [Stop],
    has_stops_inside_calls: bool,
}

pub(in crate::lab) const STAGES: [Stage; 5] = [
    Stage { name: "append", stops: &[], has_stops_inside_calls: false },
    Stage { name: "restart", stops: &[Stop::Crash], has_stops_inside_calls: false },
    Stage { name: "sync", stops: &[Stop::PowerLoss], has_stops_inside_calls: false },
    Stage { name: "torn", stops: &[Stop::PowerLoss], has_stops_inside_calls: true },
    Stage {
        name: "all-faults",
        stops: &[Stop::Crash, Stop::Crash, Stop::PowerLoss, Stop::PowerLoss, Stop::Damage],
        has_stops_inside_calls: true,
    },
];

#[derive(Clone)]
pub(super) enum Step {
    Append {
        record: Vec<u8>,
    },
    /// With `after`, it interrupts the call before it: that call gets only so many writes and syncs.
    Stop {
        how: Stop,
        after: Option<u64>,
        /// A power loss keeps at most this many of the bytes by which the file has grown since its last sync.
        cut: Option<usize>,
    },
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Stop {
    Crash,
    PowerLoss,
    /// A power loss, during which a bit of the last record flips.
    Damage,
}

impl Stage {
    pub(super) fn plan(&self, seed: u64) -> Vec<Step> {
        let mut random = Streams::new(seed).stream(self.name);
        let mut step = |index| match random.pick(self.stops).copied() {
            // Each run appends a record, or a log that does nothing could pass it.
            Some(how) if 0 < index && random.chance(0.5) => {
                let is_inside = self.has_stops_inside_calls && how != Stop::Damage && random.chance(0.7);
                let after = random.pick(&[1, 1, 1, 2, 2, 3, 4]).copied().filter(|_| is_inside);
                let cut = random.chance(0.25).then(|| random.between(1..CUT_MAX) as usize);
                Step::Stop { how, after, cut }
            }
            _ => Step::Append { record: record(&mut random) },
        };
        (0..if self.stops.is_empty() { 10 } else { 40 }).map(&mut step).collect()
    }
}

fn record(random: &mut Stream) -> Vec<u8> {
    let edge = random.pick(&EDGE_LENGTHS).copied().filter(|_| random.chance(0.2));
    let length = edge.unwrap_or_else(|| random.between(RECORD_LENGTHS));
    // A format may take these for the end of a record or of the file.
    let filler = random.pick(&[0, b'\n', u8::MAX]).copied().filter(|_| random.chance(0.1));
    (0..length).map(|_| filler.unwrap_or_else(|| random.bits() as u8)).collect()
}
