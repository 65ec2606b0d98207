//! The faults that commands and tests request: their syntax, and their injection.

pub(super) mod injector;
mod suspend;
pub(super) mod words;
