//! A service that takes orders over HTTP and writes exactly one invoice for each.
//!
//! `main.rs` runs it on this machine, and `tests/simulation.rs` on simulated ones. They differ only in the listener and
//! in the `Host` of the Kafka client.

mod api;
mod billing;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::machine::Host;
use client::{ClientConfig, Endpoint, Producer, ProducerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const ORDERS: &str = "orders";
const INVOICES: &str = "invoices";

/// The client settings of the service, in production and in the simulation.
pub fn kafka_config(bootstrap: Vec<Endpoint>) -> ClientConfig {
    ClientConfig { client_id: "orders".into(), ..ClientConfig::new(bootstrap) }
}

/// Runs until a background task fails. `instance` must be unique, and the same after a restart.
pub async fn serve<H, S, F>(host: H, kafka: ClientConfig, instance: String, accept: impl Fn() -> F) -> Result
where
    H: Host,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    F: Future<Output = io::Result<S>>,
{
    let producer = Arc::new(Producer::new(host.clone(), ProducerConfig::new(kafka.clone())));
    let invoices = Arc::new(AtomicU64::new(0));
    let mut background = JoinSet::new();
    background.spawn(billing::run(host, kafka, instance, invoices.clone()));
    background.spawn(report(invoices));
    loop {
        // An application needs no `biased;`: in a simulation the seed chooses the branch.
        tokio::select! {
            stream = accept() => drop(tokio::spawn(api::serve_connection(stream?, producer.clone()))),
            Some(ended) = background.join_next() => return ended?,
        }
    }
}

async fn report(invoices: Arc<AtomicU64>) -> Result {
    let mut interval = tokio::time::interval(Duration::from_secs(5));
    loop {
        interval.tick().await;
        if let count @ 1.. = invoices.swap(0, Ordering::Relaxed) {
            tracing::info!(count, "wrote invoices");
        }
    }
}
