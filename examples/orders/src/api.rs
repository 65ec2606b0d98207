//! `POST /orders/ID` responds with 201 once the order is in its topic. After a 503 it may or may not be there.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use client::machine::Host;
use client::{Message, Producer};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

const BODY_BYTES_MAX: usize = 64 << 10;
const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn serve_connection<H: Host>(stream: impl AsyncRead + AsyncWrite + Unpin, producer: Arc<Producer<H>>) {
    let service = service_fn(|request| async {
        let mut response = Response::new(String::new());
        *response.status_mut() =
            timeout(TIMEOUT, handle(request, &producer)).await.unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
        Ok::<_, Infallible>(response)
    });
    if let Err(error) =
        http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service).await
    {
        tracing::debug!(%error, "a connection failed");
    }
}

async fn handle<H: Host>(request: Request<Incoming>, producer: &Producer<H>) -> StatusCode {
    let id = request.uri().path().strip_prefix("/orders/").filter(|_| request.method() == Method::POST);
    let Some(id) = id.map(str::to_owned) else { return StatusCode::NOT_FOUND };
    let Ok(body) = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await else {
        return StatusCode::BAD_REQUEST;
    };
    match producer.send(&crate::ORDERS.into(), None, Message::new(body.to_bytes()).with_key(id)).await {
        Ok(_) => StatusCode::CREATED,
        Err(error) => {
            tracing::warn!(%error, "an order was not acknowledged");
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}
