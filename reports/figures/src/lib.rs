//! Benchmark reports: the measurement file, the test for noise, and a page that can be quoted as it is.
//!
//! ```text
//! Measurements ──▶ html(…)       one file, nothing to fetch, no script
//!   (a JSON file)  markdown(…)   the same as tables
//!                  text(…)       the figures alone, for a terminal
//!                  noise         median, range, and whether two systems differ
//! criterion(folder)              the estimates that criterion left, as figures
//! ```
//! Nothing here measures: `broker bench`, `trial bench` and `bench/run` do.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod criterion;
mod html;
mod machine;
mod markdown;
mod measurements;
mod noise;
mod numbers;
mod panels;
mod plots;
mod report;
mod text;
mod warnings;

pub use criterion::criterion;
pub use html::html;
pub use machine::{busy, date, machine};
pub use markdown::markdown;
pub use measurements::{
    ACHIEVED_LOAD, ACHIEVED_PERCENT_MIN, Better, CAUTION, DURABILITY, Figure, FiguresError, Measurements, ROUNDS_MAX,
    System,
};
pub use noise::{Difference, difference, median};
pub use report::{Curve, Over, Report};
pub use text::text;
