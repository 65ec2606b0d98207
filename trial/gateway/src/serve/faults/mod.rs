//! The faults that commands and tests request: their syntax, and their injection.

pub(super) mod injector;
pub(super) mod words;
