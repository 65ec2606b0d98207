//! The lengths of pauses and outages, from the timeouts that the application has sent. Clients take another path on
//! each side of a timeout, and those paths are rarely tested.

use std::time::Duration;

use audit::Usage;

/// The longest timeout that the standard faults wait for, and that the long ones do.
const STANDARD_MAX: Duration = Duration::from_secs(60);
pub(super) const LONG_MAX: Duration = Duration::from_secs(3_600);
/// The usual faults are longer than a shorter one.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// `delivery.timeout.ms` is not on the wire. These are the defaults of Java and of librdkafka.
const DELIVERY_TIMEOUTS: [Duration; 2] = [Duration::from_secs(120), Duration::from_secs(300)];
/// Enough for another member to learn of a rebalance, to join and to read its offsets.
const TAKEOVER: Duration = Duration::from_secs(10);

/// Just below, between and just above the timeouts.
pub(super) fn around(usage: &Usage, is_long: bool) -> Vec<Duration> {
    let sent = [usage.session_timeout, usage.transaction_timeout, usage.request_timeout, usage.poll_interval];
    let assumed = DELIVERY_TIMEOUTS.into_iter().filter(|_| !usage.written.is_empty());
    let tried = TIMEOUT_MIN..=if is_long { LONG_MAX } else { STANDARD_MAX };
    let mut timeouts: Vec<_> = sent.into_iter().flatten().chain(assumed).filter(|one| tried.contains(one)).collect();
    timeouts.sort_unstable();
    timeouts.dedup();
    let beside = timeouts.iter().flat_map(|&one| [one - one / 10, one + (one / 10).max(TIMEOUT_MIN)]);
    beside.chain(timeouts.windows(2).map(|pair| (pair[0] + pair[1]) / 2)).map(rounded).collect()
}

/// A pause in which a member loses its partitions, and if possible keeps its transaction.
pub(super) fn zombie(usage: &Usage) -> Option<Duration> {
    let session = usage.session_timeout.filter(|timeout| *timeout <= STANDARD_MAX)?;
    let spare = usage.transaction_timeout.and_then(|timeout| timeout.checked_sub(session + TIMEOUT_MIN));
    Some(rounded(session + spare.map_or(TAKEOVER, |spare| spare.clamp(TIMEOUT_MIN, TAKEOVER))))
}

/// The request that opens a transaction, if one would time out in such a pause. That would fence the zombie.
pub(super) fn before_transaction(usage: &Usage, pause: Duration) -> Option<String> {
    let api = usage.opening?;
    (usage.transaction_timeout? <= pause).then(|| format!("the next {api:?} following a commit"))
}

fn rounded(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64 / 100 * 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zombie_is_paused_inside_its_transaction_only_if_that_outlives_its_session() {
        let mut usage = Usage::of(&audit::Traffic::default(), model::Time::ZERO);
        (usage.session_timeout, usage.opening) = (Some(Duration::from_secs(45)), Some(protocol::wire::Key::Produce));
        for (seconds, request) in [(60, None), (40, Some("the next Produce following a commit"))] {
            usage.transaction_timeout = Some(Duration::from_secs(seconds));
            assert_eq!(before_transaction(&usage, zombie(&usage).unwrap()).as_deref(), request);
        }
    }
}
