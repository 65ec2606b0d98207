//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

pub use crate::Pipeline as ExtendedExpectation;
