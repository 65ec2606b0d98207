//! Which generated faults a test injects, and in which order.

use runner::aimed::generated::{BROKERS, KILLS, Kind, LONG, REQUESTS, SIGNALS};
use sim::Stream;

use super::Director;
use crate::serve::FaultProfile;

impl Director<'_> {
    /// Every kind of the profile once. Kills come late, because each costs a session timeout.
    pub(super) fn deck(&self, stream: &mut Stream) -> Vec<Kind> {
        let mut groups = match self.test.profile {
            FaultProfile::Standard => vec![[BROKERS, REQUESTS].concat(), KILLS.to_vec(), SIGNALS.to_vec()],
            FaultProfile::Brokers => vec![BROKERS.to_vec()],
            FaultProfile::Requests => vec![REQUESTS.to_vec()],
            FaultProfile::Application => vec![[KILLS, SIGNALS].concat()],
            FaultProfile::None => Vec::new(),
        };
        for group in &mut groups {
            stream.shuffle(group);
            // It is the likeliest to cause a duplicate, which ends the run.
            group.sort_by_key(|kind| !(*kind == Kind::KillBeforeCommit && self.checks.has_exactly_once()));
        }
        // One is enough for a seed, since it takes up to a minute.
        let near = [Kind::PauseNearTimeout { is_long: false }, Kind::OutageNearTimeout { is_long: false }];
        let near = stream.pick(&near).copied().filter(|_| self.test.profile == FaultProfile::Standard);
        let mut deck: Vec<Kind> = groups.concat().into_iter().chain(near).collect();
        // No other fault shows whether a zombie is fenced, so a client that hangs must not keep it from being played.
        deck.sort_by_key(|kind| !(*kind == Kind::Zombie && self.checks.has_exactly_once()));
        deck
    }

    /// They come once each, after the others.
    pub(super) fn long_deck(&self) -> Vec<Kind> {
        if self.plan.has_long_faults { LONG.to_vec() } else { Vec::new() }
    }
}
