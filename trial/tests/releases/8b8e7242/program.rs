//! A program for release 8b8e7242. Frozen: if it stops compiling or passing, users' programs do too.

use scenarios::{FaultAction, FaultSpec, FrozenDisk, Generator, Place, Profile, Scale, Spec};
use trial::{ApplicationResult, Context, Explore, FailedRun, Simulation, StepFault};

fn spec(more: &str) -> Spec {
    let start = "title = 'Released'\nteaches = 'Nothing.'\ncluster.duration = '4s'\ntopics = [{ name = 'orders' }]";
    Spec::parse("released.toml", &format!("{start}\n{more}")).unwrap()
}

#[test]
fn reads_and_runs_the_new_faults() {
    let mut spec = spec(
        "cluster.racks = ['a', 'b', 'c']
         producers = [{ topic = 'orders', for = '4s' }]
         consumers = [{ topics = ['orders'], group = 'billing' }]
         faults = [
           { at = '1s', frozen_disk = { of = 'rack b' }, for = '200ms' },
           { at = '2s', scale = { of = 'consumer 1', to = 2 }, for = '1s' },
           { at = '3s', send = 'producer 1' },
         ]",
    );
    let mut faults = spec.all_faults();
    let FaultAction::FrozenDisk(FrozenDisk { of, .. }) = &faults[0].kind else { panic!("{faults:?}") };
    assert!(matches!(faults[1].kind, FaultAction::Scale(Scale { to: 2, .. })));
    assert!(matches!(faults[2].kind, FaultAction::Send(_)));
    assert!(matches!(of.place(), Some(Place::Rack("b"))));

    let last = faults.remove(2);
    faults.push(FaultSpec::new(last.when, last.kind));
    spec.set_faults(faults);
    assert_eq!(Simulation::new(spec).run(1).unwrap().happened().len(), 3);
}

#[test]
fn generates_a_scenario_with_each_generator() {
    for generator in [Generator::Users, Generator::Incidents, Generator::Profile(Profile::Calm)] {
        assert_eq!(generator.name().parse::<Generator>().unwrap(), generator);
        let spec = generator.scenario(1);
        assert_eq!(Spec::parse("generated.toml", &spec.to_toml()).unwrap().title, spec.title);
    }
}

#[test]
fn runs_tokio_code_and_finds_the_outputs_that_it_lacks() {
    async fn idle(context: Context) -> ApplicationResult {
        let name = tokio::spawn(async { Context::current().map(|current| current.name().to_owned()) }).await?;
        assert_eq!(name.as_deref(), Some(context.name()));
        Ok(())
    }
    let text = "title = 'Released'\nteaches = 'Nothing.'\ncluster.duration = '2s'
         topics = [{ name = 'orders' }, { name = 'invoices' }]
         producers = [{ topic = 'orders', rate = '5/s', for = '1s' }]
         applications = [{ name = 'idle' }]";
    let simulation = || Simulation::new(Spec::parse("released.toml", text).unwrap()).application("idle", idle);
    assert!(simulation().run(1).is_ok());
    assert!(simulation().pipeline("orders -> invoices: at-least-once").run(1).is_err());
}

// This release has no new exhaustive type. These are its other new signatures.
const _: fn(Simulation, &str) -> Simulation = Simulation::allow;
const _: fn(&Simulation, u64, Explore) -> Result<usize, FailedRun> = Simulation::explore_with;
const _: fn(&[StepFault]) -> Explore = |faults| Explore::default().all_nodes().pairs().faults(faults);
const _: fn(&FailedRun) -> &[String] = FailedRun::log;
const _: fn(&str) -> Result<trial::application::FeedSpec, String> = str::parse;
const _: fn(&str) -> Result<trial::application::Date, String> = str::parse;
