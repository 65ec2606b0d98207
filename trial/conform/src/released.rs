//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

pub use crate::{ProgramTheme as ExtendedTheme, generate_with as generate_extended};
