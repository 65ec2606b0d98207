//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

pub(crate) mod root {
    pub use super::driver::{run, run_branch, run_extended, run_extended_branch};
}

pub(crate) mod driver {
    use scenarios::{Scenario, Spec};

    use crate::driver::{Clients, Simulation, simulate_on};
    use crate::real::RealCluster;
    use crate::workload::application::UserCode;
    use crate::{Branch, Finished, Options, Runner};

    /// Runs a scenario without its newer keys. `Simulation` takes all of them.
    pub fn run(scenario: &Scenario, seed: u64, options: &Options) -> Finished {
        Runner::new(&scenario.clone().into()).options(options).run(seed)
    }

    /// The same with forks.
    pub fn run_branch(scenario: &Scenario, seed: u64, options: &Options, branch: &Branch) -> Finished {
        Runner::new(&scenario.clone().into()).options(options).branch(branch).run(seed)
    }

    /// [`run()`] for a [`Spec`].
    pub fn run_extended(scenario: &Spec, seed: u64, options: &Options) -> Finished {
        Runner::new(scenario).options(options).run(seed)
    }

    /// [`run_branch`] for a [`Spec`].
    pub fn run_extended_branch(scenario: &Spec, seed: u64, options: &Options, branch: &Branch) -> Finished {
        Runner::new(scenario).options(options).branch(branch).run(seed)
    }

    pub fn run_with_code(scenario: &Spec, seed: u64, options: &Options, branch: &Branch, code: &UserCode) -> Finished {
        Runner::new(scenario).options(options).branch(branch).code(code).run(seed)
    }

    pub fn run_on(cluster: RealCluster, scenario: &Spec, seed: u64, options: &Options) -> Finished {
        Runner::new(scenario).options(options).on(cluster).run(seed)
    }

    pub fn simulate(
        scenario: &Spec,
        seed: u64,
        options: &Options,
        clients: Clients,
        steps: impl AsyncFnOnce(&mut Simulation) -> Result<(), String> + Send + 'static,
    ) -> Finished {
        simulate_on(None, scenario, seed, options, clients, steps)
    }
}
