//! Runs the service against a simulated Kafka cluster, while brokers crash, responses get lost and the service is
//! killed. For more seeds: `TRIAL_SEEDS=50 cargo test`.

fn billing() -> trial::Test {
    trial::Test::new(trial::bin!("billing"))
        .feed("orders: 20/s")
        .expect("orders -> invoices: at-least-once")
        .seeds(1..=3)
}

#[test]
fn every_order_gets_an_invoice() {
    billing().run();
}

/// To see the findings and the path of the report: `cargo test auto_commit -- --nocapture`.
#[test]
fn an_auto_commit_ahead_of_the_invoice_loses_an_order() {
    let failure = billing().env("MISTAKE", "1").run_expecting("missing-output");
    println!("{failure}");
}
