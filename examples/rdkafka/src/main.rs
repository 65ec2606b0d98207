//! An ordinary service on rdkafka and tokio: it reads orders, and writes an invoice for each.
//!
//! With `MISTAKE=1` it keeps librdkafka's default, which stores an order's offset as soon as `recv` returns it. The
//! auto-commit can then run ahead of the invoice, and a crash loses the order.

use std::error::Error;
use std::{env, process};

use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::util::Timeout;
use rdkafka::{ClientConfig, Message};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let has_mistake = env::var("MISTAKE").is_ok_and(|value| value == "1");
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap_or("localhost:9092".into()));

    let producer: FutureProducer = config.clone().set("enable.idempotence", "true").create()?;
    config.set("group.id", "billing").set("auto.offset.reset", "earliest").set("session.timeout.ms", "10000");
    if !has_mistake {
        config.set("enable.auto.offset.store", "false");
    }
    let consumer: StreamConsumer = config.create()?;
    consumer.subscribe(&["orders"])?;

    loop {
        let order = match consumer.recv().await {
            Ok(order) => order,
            // librdkafka reconnects by itself.
            Err(error) => {
                eprintln!("cannot read orders: {error}");
                continue;
            }
        };
        let invoice = format!("invoice for {}", String::from_utf8_lossy(order.payload().unwrap_or_default()));
        let record = FutureRecord::to("invoices").key(order.key().unwrap_or_default()).payload(&invoice);
        // The service reads the order again after its restart.
        if let Err((error, _)) = producer.send(record, Timeout::Never).await {
            eprintln!("cannot write an invoice: {error}");
            process::exit(1);
        }
        // This fails if the partition has a new owner, which then reads the order again.
        if !has_mistake && let Err(error) = consumer.store_offset_from_message(&order) {
            eprintln!("cannot store the offset: {error}");
        }
    }
}
