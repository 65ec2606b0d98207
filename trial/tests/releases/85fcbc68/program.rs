//! A program for release 85fcbc68. Frozen: if it stops compiling or passing, users' programs do too.

use scenarios::ExtendedScenario;
use trial::{ApplicationResult, Branch, Context, Observed, Options, Simulation, audit};

fn scenario(more: &str) -> ExtendedScenario {
    let start = "title = 'Released'\nteaches = 'Nothing.'\ncluster.duration = '4s'\ntopics = [{ name = 'orders' }]";
    ExtendedScenario::parse("released.toml", &format!("{start}\n{more}")).unwrap()
}

#[test]
fn runs_a_fault_that_waits() {
    let scenario = scenario(
        "producers = [{ topic = 'orders', for = '4s' }]
         faults = [
           { at = '1s', crash = 'broker 3', for = '1s' },
           { at = '1s', after = 'log recovered', pause = 'broker 1', for = '100ms' },
         ]",
    );
    let run = |seed| trial::run_extended_branch(&scenario, seed, &Options::default(), &Branch::default());
    let finished = trial::reach_goals(1, run, |_| {});
    assert!(finished.is_as_expected() && finished.branch.unmet_conditions.is_empty());
    assert_eq!((finished.scenario.all_faults().len(), finished.happened().len()), (2, 2));
}

#[test]
fn simulates_its_own_code_and_invariant() {
    async fn billing(context: Context) -> ApplicationResult {
        context.producer().send(&"orders".into(), None, client::Message::new("an order")).await?;
        context.emit(7_u32);
        Ok(())
    }
    fn emits_nothing(run: &Observed) -> Result<(), String> {
        let events: Vec<u32> = run.events().map(|emitted| emitted.event).collect();
        if events.is_empty() { Ok(()) } else { Err(format!("{events:?}")) }
    }
    let simulation = Simulation::new(scenario("applications = [{ name = 'billing' }]")).application("billing", billing);
    let failed = simulation.invariant("it emits nothing", emits_nothing).run(1).map(drop).unwrap_err();
    let (reason, detail) = failed.finished().reasons().remove(0);
    assert_eq!((reason.promise.as_deref(), detail.as_str()), (Some("it emits nothing"), "[7]"));
    assert!(failed.forks().is_empty());
}

// Exhaustive patterns of the types that have had their shape since this release.
const _: fn(client::StreamsThread) = |client::StreamsThread { topology: _, process: _, observer: _ }| {};
const _: fn(audit::Expectation) = |audit::Expectation { input: _, output: _, guarantee: _, matching: _ }| {};
const _: fn(audit::Guarantee) = |(audit::Guarantee::AtLeastOnce | audit::Guarantee::ExactlyOnce)| {};
const _: fn(audit::InjectedFault) = |audit::InjectedFault { words: _, armed: _, began: _, ends_process: _ }| {};
const _: fn(audit::Logs) = |audit::Logs { partitions: _, committed: _, at: _ }| {};
const _: fn(audit::Matching) = |(audit::Matching::Key | audit::Matching::Header(..) | audit::Matching::Field(..))| {};
const _: fn(audit::Origin) = |audit::Origin { connection: _, process: _, broker: _ }| {};
const _: fn(audit::Partition) = |audit::Partition { topic: _, index: _ }| {};
const _: fn(audit::report::TestCase) = |audit::report::TestCase { name: _, time: _, failure: _ }| {};
