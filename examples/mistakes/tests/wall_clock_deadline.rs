//! A reservation is held for two seconds by the wall clock, which can jump.

use std::time::{Instant, SystemTime};

use tokio::time::sleep;
use trial::{ApplicationResult, Context, Simulation};

use crate::{SECOND, TICK, Version, scenario};

async fn reservations(context: Context, version: Version) -> ApplicationResult {
    while !context.is_workload_over() {
        context.emit("reserved");
        let (wall, monotonic) = (SystemTime::now() + 2 * SECOND, Instant::now() + 2 * SECOND);
        let is_held = || match version {
            Version::Mistaken => SystemTime::now() < wall,
            Version::Corrected => Instant::now() < monotonic,
        };
        while is_held() {
            sleep(TICK).await;
        }
        context.emit("released");
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("").application("seats", move |context| reservations(context, version)).invariant("holds last", |run| {
        let mut pairs = run.events::<String>().zip(run.events::<String>().skip(1));
        let is_early = pairs.any(|(one, next)| next.event == "released" && next.time.since(one.time) < 2 * SECOND);
        if is_early { Err("a seat was released early".into()) } else { Ok(()) }
    })
}

tests!("released early");
