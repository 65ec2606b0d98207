//! Orders are confirmed while they are in a buffer that is flushed every two seconds.

use std::time::Instant;

use tokio::time::sleep;
use trial::client::Message;
use trial::{ApplicationResult, Context, Simulation};

use crate::{SECOND, TICK, Version, confirmed_orders_are_stored, scenario};

async fn service(context: Context, version: Version) -> ApplicationResult {
    let (producer, mut buffer, mut flushed) = (context.producer(), Vec::new(), Instant::now());
    while !context.is_workload_over() || !buffer.is_empty() {
        sleep(TICK).await;
        let order = context.random();
        buffer.push(order);
        if version == Version::Mistaken {
            context.emit(order);
        }
        if 2 * SECOND <= flushed.elapsed() {
            for order in buffer.drain(..) {
                producer.send(&"orders".into(), None, Message::new(order.to_string())).await?;
                if version == Version::Corrected {
                    context.emit(order);
                }
            }
            flushed = Instant::now();
        }
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("")
        .application("service", move |context| service(context, version))
        .invariant("confirmed orders are stored", confirmed_orders_are_stored)
}

tests!("is lost");
