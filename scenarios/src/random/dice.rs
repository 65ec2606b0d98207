//! Draws values one after another, for generators in which each choice depends on those before.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

pub(super) struct Dice(TestRunner);

impl Dice {
    pub(super) fn new(seed: u64, label: &[u8; 8]) -> Dice {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.to_le_bytes());
        key[8..16].copy_from_slice(label);
        let chance = TestRng::from_seed(RngAlgorithm::ChaCha, &key);
        Dice(TestRunner::new_with_rng(Config { failure_persistence: None, ..Config::default() }, chance))
    }

    pub(super) fn draw<S: Strategy>(&mut self, strategy: S) -> S::Value {
        strategy
            .new_tree(&mut self.0)
            .unwrap_or_else(|reason| panic!("a strategy rejected its value: {reason}"))
            .current()
    }

    pub(super) fn one_in(&mut self, count: u32) -> bool {
        self.draw(0..count) == 0
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.draw(0..choices.len())].clone()
    }
}
