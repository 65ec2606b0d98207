//! Ten services with one classic mistake each. Each passes without faults. `fuzz` must find the mistake within 100
//! seeds, and the corrected version must pass 500.

use std::collections::BTreeSet;
use std::time::Duration;

use trial::scenarios::Spec;
use trial::{Observed, Simulation};

#[derive(Clone, Copy, PartialEq)]
enum Version {
    Mistaken,
    Corrected,
}

const TICK: Duration = Duration::from_millis(200);
const SECOND: Duration = Duration::from_secs(1);
const PORT: u16 = 7000;

/// Eight seconds, three brokers, the topics `orders` and `invoices`, and `more` keys.
fn scenario(more: &str) -> Simulation {
    let text = format!(
        "title = 'A classic mistake'\nteaches = 'Only a fault shows it.'\ncluster.duration = '8s'\n\
         topics = [{{ name = 'orders' }}, {{ name = 'invoices' }}]\n{more}"
    );
    Simulation::new(Spec::parse_ground("mistake.toml", &text).unwrap_or_else(|error| panic!("{error}")))
}

/// Each emitted `u64` must be the value of a record in `orders`.
fn confirmed_orders_are_stored(run: &Observed) -> Result<(), String> {
    let stored: BTreeSet<_> = run.records("orders").filter_map(|(_, stored)| stored.record.value.as_deref()).collect();
    let lost = run.events::<u64>().find(|confirmed| !stored.contains(confirmed.event.to_string().as_bytes()));
    lost.map_or(Ok(()), |lost| Err(format!("order {} is lost", lost.event)))
}

/// The two tests of a module's `simulation`. The failure of the mistaken version must contain `$symptom`.
macro_rules! tests {
    ($symptom:literal) => {
        #[test]
        fn the_mistake_is_found() {
            simulation(Version::Mistaken).run(1).unwrap();
            let failure = simulation(Version::Mistaken).fuzz(1..=100).unwrap_err().to_string();
            println!("{failure}");
            assert!(failure.contains($symptom));
        }

        #[test]
        fn the_corrected_version_passes() -> Result<(), trial::FailedRun> {
            simulation(Version::Corrected).fuzz(1..=500)
        }
    };
}

mod cancelled_read;
mod check_then_act;
mod commit_before_work;
mod lease_without_fencing;
mod rename_without_sync;
mod retry_without_id;
mod retry_without_idempotence;
mod stale_response;
mod timed_buffer;
mod wall_clock_deadline;
