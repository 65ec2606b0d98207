//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

pub use campaigns::{Small, shrink, shrink_extended};
pub use runner::{run, run_branch, run_extended, run_extended_branch};
