//! Runs the service against a real broker.

use client::machine::RealHost;
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> orders::Result {
    let [_, instance, listen, bootstrap] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: orders INSTANCE LISTEN BOOTSTRAP, such as: orders one 127.0.0.1:8080 127.0.0.1:9092".into());
    };
    tracing_subscriber::fmt().init();
    let (listener, kafka) = (TcpListener::bind(listen).await?, orders::kafka_config(vec![bootstrap.parse()?]));
    orders::serve(RealHost::new(".")?, kafka, instance.clone(), || async { Ok(listener.accept().await?.0) }).await
}
