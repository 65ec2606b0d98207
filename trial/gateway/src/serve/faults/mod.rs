//! The injection of the faults that commands and tests request. `runner::aimed` has their syntax.

pub(super) mod injector;
mod suspend;
