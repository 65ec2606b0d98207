//! Applications that are asked to stop, as by SIGTERM.

use std::time::Duration;

use evidence::What;
use trial::{Context, Simulation};

use crate::own_code::{SECOND, simulation};

const RESTART: &str = "quiet.within = '5s'\nfaults = [{ at = '1s', restart = 'application billing', for = '500ms' }]";

/// How each process has ended, and after how many seconds.
fn endings(simulation: &Simulation) -> Vec<(&'static str, u64)> {
    let (finished, mut endings, mut started) = (simulation.run(1).unwrap(), Vec::new(), trial::Time::ZERO);
    for entry in finished.run.entries.iter().filter(|entry| &*entry.node.0 == "application billing") {
        match entry.what {
            What::NodeStarted => started = entry.time,
            What::NodeStopped { .. } => endings.push(("returned", entry.time.since(started).as_secs())),
            What::NodeCrashed => endings.push(("killed", entry.time.since(started).as_secs())),
            _ => {}
        }
    }
    endings
}

async fn close(context: Context, time: Duration) -> trial::ApplicationResult {
    context.stop_requested().await;
    context.sleep(time).await;
    Ok(())
}

#[test]
fn an_application_that_returns_when_asked_is_restarted_and_asked_again_at_the_end() {
    let by_future = simulation(RESTART).application("billing", |context| close(context, SECOND));
    let by_flag = simulation(RESTART).application("billing", |context| async move {
        while !context.is_stop_requested() {
            context.sleep(SECOND * 2 / 3).await;
        }
        context.sleep(SECOND).await;
        Ok(())
    });
    for endings in [by_future, by_flag].iter().map(endings) {
        assert!(matches!(endings[..], [("returned", 2), ("returned", _)]), "{endings:?}");
    }
}

#[test]
fn an_application_that_does_not_watch_for_the_request_is_killed_at_once() {
    let endings = endings(&simulation(RESTART).application("billing", |_| std::future::pending()));
    assert!(matches!(endings[..], [("killed", 1), ("killed", _)]), "{endings:?}");
}

#[test]
fn an_application_that_takes_too_long_is_killed_after_ten_seconds() {
    let text = format!("title = 'Slow'\nteaches = 'Nothing.'\ncluster.duration = '15s'\n{RESTART}");
    let text = format!("{text}\ntopics = [{{ name = 't' }}]\napplications = [{{ name = 'billing' }}]");
    let simulation = Simulation::new(scenarios::Spec::parse("slow.toml", &text).unwrap());
    let endings = endings(&simulation.application("billing", |context| close(context, 60 * SECOND)));
    assert!(matches!(endings[..], [("killed", 11), ("killed", _)]), "{endings:?}");
}

#[test]
fn fuzzing_asks_an_application_to_stop() {
    let simulation = simulation("quiet.within = '15s'").application("billing", |context| async move {
        context.stop_requested().await;
        assert!(context.is_workload_over(), "asked to stop during the workload");
        Ok(())
    });
    simulation.run(1).unwrap();
    assert!(simulation.fuzz(1..=50).unwrap_err().to_string().contains("asked to stop during the workload"));
}
