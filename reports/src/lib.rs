//! The verdict: what a run showed, for a terminal, for a browser, for a program.
//!
//! ```text
//! Run ──▶ Conclusion   the worst that happened, and why: the first line of all the others
//!    ├──▶ overview(…)     one screen: key events and figures
//!    ├──▶ terminal(run)   one aligned line per transition, then every invariant
//!    ├──▶ report(run, history)   one HTML file, nothing to fetch; comparison(…) has two runs side by side
//!    ├──▶ json(run)       one object
//!    ├──▶ perfetto(run)   trace events, for viewers of traces
//!    ├──▶ Snapshot        the state after one event; Explanation: the event that caused a failure
//!    ├──▶ write(run, history), and read: the run as a file
//!    └──▶ findings(run, history)   losses, duplicates, violations and write outages
//! ```
//! Pure: the same run gives the same text. Absent from here: judging, running, files.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod conclusion;
mod describe;
mod disturbance;
mod file;
mod findings;
mod harms;
mod json;
mod key_events;
mod names;
mod narrator;
mod outage;
mod page;
mod perfetto;
mod queues;
mod rebalances;
mod records;
mod released;
mod run;
mod screen;
mod service;
mod snapshot;
mod spared;
mod sweep;
mod terminal;
mod titles;
mod why;

pub use conclusion::{Conclusion, Harm, HarmKind, Untested};
pub use file::{RunError, load, read_head, save};
pub use findings::{Finding, FindingKind, findings};
pub use json::json;
pub use names::Names;
pub use page::{comparison_page, run_page, run_page_with_log};
pub use perfetto::perfetto;
pub use queues::redelivered;
#[doc(hidden)]
pub use records::records_json;
pub use released::*;
pub use run::{Run, Stats};
pub use screen::{overview, overview_since};
pub use snapshot::{CoordinatorStates, Snapshot, Subject};
pub use terminal::{Terminal, View, details, terminal, verdicts};
pub use titles::{title, with_title};
#[doc(hidden)]
pub use why::story::Story;
pub use why::{Explanation, Jump, LaterFaults, Sample};

/// For the project's other crates.
#[doc(hidden)]
pub mod internal {
    pub use crate::page::lab::{LabChange, LabEvent, lab_page, record_name};
    pub use crate::page::stage::{METADATA, Message, RECORDS, Wire, plain_fault};
    pub use crate::page::{GAME_SCRIPT, PROGRESS_SCRIPT, STAGE_STYLE, run_page_with, stage_data};
    pub use crate::screen::{story, wrapped};
    pub use crate::service::{Figure, Service};
    pub use crate::sweep::{Cell, Remedy, SeedResult, Sweep};
}
