//! Warns of limits on state before requests are refused, for the metrics and `broker doctor`.

use host::Host;
use roles::footprint::StateKind;

use super::Services;

const WARNING_PERCENT: usize = 80;

impl<H: Host> Services<H> {
    /// A sentence for each.
    pub(crate) fn nearly_reached_limits(&self) -> Vec<String> {
        let (limits, producers) = (&self.coordinators.limits, *self.memory.producers.usage.lock());
        let kinds = StateKind::all().map(|kind| (kind.name(), (limits.used()[kind], limits.new_bytes_max(kind))));
        let sentence = |(name, (used, limit)): (&str, (usize, usize))| {
            let percent = used.saturating_mul(100).checked_div(limit).filter(|percent| WARNING_PERCENT <= *percent)?;
            Some(format!("{} take {percent}% of their {limit} bytes", name.replace('_', " ")))
        };
        kinds.chain([("producers", producers)]).filter_map(sentence).collect()
    }
}
