//! Thousands of mutations for each parser.

mod mutations;

const ROUNDS: usize = 20_000;
