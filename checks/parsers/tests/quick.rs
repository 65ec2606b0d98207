//! A few mutations for each parser.

mod mutations;

const ROUNDS: usize = 200;
