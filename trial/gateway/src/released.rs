//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

pub(crate) mod application {
    pub use crate::application::FeedSpec as ExtendedFeed;
}

#[allow(clippy::disallowed_methods, reason = "the wrappers call each other")]
pub(crate) mod serve {
    use std::path::Path;

    use runner::{Finished, Options};
    use scenarios::{Scenario, Spec};

    pub use crate::serve::run_session as run_extended;
    use crate::serve::{Gate, Judged, Plan, ServeError, Served, run_session};

    /// [`run_with`] the default plan.
    pub fn run(scenario: &Scenario, seed: u64, options: &Options, gate: Gate) -> Finished {
        run_with(scenario, seed, options, gate, &Plan::default()).finished
    }

    /// [`run_session`] for a [`Scenario`].
    pub fn run_with(scenario: &Scenario, seed: u64, options: &Options, gate: Gate, plan: &Plan) -> Judged {
        run_session(&scenario.clone().into(), seed, options, gate, plan)
    }

    impl Served {
        /// [`Served::launch`] for a [`Scenario`].
        pub fn start(scenario: &Scenario, seed: u64, plan: &Plan, record: Option<&Path>) -> Result<Served, ServeError> {
            Served::launch(&scenario.clone().into(), seed, plan, record)
        }

        /// The earlier name of [`Served::launch`].
        pub fn start_extended(
            scenario: &Spec,
            seed: u64,
            plan: &Plan,
            record: Option<&Path>,
        ) -> Result<Served, ServeError> {
            Served::launch(scenario, seed, plan, record)
        }
    }
}
