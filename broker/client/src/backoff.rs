//! Capped exponential backoff with 20% jitter (KIP-580).

use std::time::Duration;

use crate::ClientConfig;

#[derive(Clone, Debug)]
pub(crate) struct Backoff {
    first: Duration,
    max: Duration,
    attempts: u32,
}

impl Backoff {
    pub(crate) fn new(config: &ClientConfig) -> Backoff {
        Backoff { first: config.retry_backoff, max: config.retry_backoff_max, attempts: 0 }
    }

    /// The next delay. `entropy` adds jitter, so that clients that failed together do not retry together.
    pub(crate) fn next(&mut self, entropy: u64) -> Duration {
        self.attempts += 1;
        self.after(self.attempts, entropy)
    }

    /// The delay after `attempts` failures, which must be at least one.
    pub(crate) fn after(&self, attempts: u32, entropy: u64) -> Duration {
        let pause = self.first.saturating_mul(1 << (attempts - 1).min(20)).min(self.max);
        let permille = 800 + (entropy % 401) as u32;
        pause * permille / 1000
    }

    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }
}

#[cfg(test)]
mod tests {
    use model::Endpoint;

    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_its_limit_with_20_percent_jitter() {
        let mut backoff = Backoff::new(&ClientConfig::new(vec![Endpoint::new("b", 1)]));
        let shortest: Vec<_> = (0..5).map(|_| backoff.next(0).as_millis()).collect();
        assert_eq!(shortest, [80, 160, 320, 640, 800]);
        assert_eq!(backoff.next(400).as_millis(), 1200);
        backoff.reset();
        assert_eq!(backoff.next(200).as_millis(), 100);
    }
}
