//! The control port of a served cluster, for `trial fault` and for tests in any language.
//!
//! ```text
//! POST /fault {"fault": "crash leader of orders/0", "for": "5s"}      GET /status
//! POST /heal, or POST /heal {"id": 3}                                 POST /stop
//! ```
#![allow(clippy::disallowed_methods, reason = "it answers outside of the simulated world")]

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_TYPE, ORIGIN};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use miette::{IntoDiagnostic, miette};
use scenarios::Span;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::spawn_blocking;
use trial::serve::{Command, Hand, Pace};

/// The default address of the control port.
pub(crate) const ADDRESS: &str = "127.0.0.1:9091";

/// Far more than the description of any fault needs.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// A connection carries one request, and has this long to send it and read the response.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FaultRequest {
    pub(super) fault: String,
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub(super) lasts: Option<Span>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HealRequest {
    id: Option<u32>,
}

/// A status, and what is wrong.
type HttpError = (u16, String);

pub(super) struct Control {
    listener: TcpListener,
    runtime: Runtime,
}

impl Control {
    pub(super) fn listen(address: SocketAddr) -> miette::Result<Control> {
        let runtime = Builder::new_current_thread().enable_all().build().into_diagnostic()?;
        let listener = runtime.block_on(TcpListener::bind(address)).map_err(|error| {
            let help = "stop the process that uses this address, or choose another one with --control";
            miette!(help = help, "cannot listen at {address}: {error}")
        })?;
        Ok(Control { listener, runtime })
    }

    pub(super) fn address(&self) -> miette::Result<SocketAddr> {
        self.listener.local_addr().into_diagnostic()
    }

    /// Serves requests on a background thread until the process ends.
    pub(super) fn start(self, hand: Hand, pace: Pace) {
        let Control { listener, runtime } = self;
        let accepting = async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => _ = tokio::spawn(handle_connection(stream, hand.clone(), pace.clone())),
                    Err(_out_of_files) => tokio::time::sleep(Duration::from_millis(100)).await,
                }
            }
        };
        std::thread::spawn(move || runtime.block_on(accepting));
    }
}

async fn handle_connection(stream: TcpStream, hand: Hand, pace: Pace) {
    let stops = AtomicBool::new(false);
    let service = service_fn(|request| async {
        let response = match command(request).await {
            Ok(Command::Stop) => {
                stops.store(true, Ordering::Relaxed);
                Ok(json!({ "stops": true }))
            }
            Ok(command) => execute(command, hand.clone(), &pace).await,
            Err(error) => Err(error),
        };
        let (status, body) = match response {
            Ok(body) => (200, body),
            Err((status, error)) => (status, json!({ "error": error })),
        };
        Response::builder().status(status).header(CONTENT_TYPE, "application/json").body(format!("{body}\n"))
    });
    let talk = http1::Builder::new().keep_alive(false).half_close(true).serve_connection(TokioIo::new(stream), service);
    let _broken_off = tokio::time::timeout(REQUEST_TIME_MAX, talk).await;
    // Only now: nobody is there to answer afterwards.
    if stops.into_inner() {
        spawn_blocking(move || hand.ask(Command::Stop));
    }
}

async fn command(request: Request<Incoming>) -> Result<Command, HttpError> {
    let (head, body) = request.into_parts();
    // The port serves no page, so a request that a page has caused comes from another site.
    if head.headers.contains_key(ORIGIN) || head.headers.get("sec-fetch-site").is_some_and(|site| site != "none") {
        return Err((403, "requests from web pages are refused; use curl, or an HTTP client of your test".into()));
    }
    if (REQUEST_BYTES_MAX as u64) < body.size_hint().lower() {
        return Err((400, format!("the request body may be at most {REQUEST_BYTES_MAX} bytes")));
    }
    let body = Limited::new(body, REQUEST_BYTES_MAX).collect().await.map_err(|error| (400, error.to_string()))?;
    let body = body.to_bytes();
    match (head.method.as_str(), head.uri.path()) {
        ("GET", "/status") => Ok(Command::Status),
        ("POST", "/heal") if body.trim_ascii().is_empty() => Ok(Command::Heal),
        ("POST", "/heal") => {
            let HealRequest { id } = serde_json::from_slice(&body)
                .map_err(|error| (400, format!("{error}: write {{\"id\": 3}}, or no body to end every fault")))?;
            Ok(id.map_or(Command::Heal, |id| Command::Fault { fault: format!("end {id}"), lasts: None }))
        }
        ("POST", "/stop") => Ok(Command::Stop),
        ("POST", "/fault") => {
            let FaultRequest { fault, lasts } = serde_json::from_slice(&body).map_err(|error| {
                (400, format!("{error}: write {{\"fault\": \"crash leader of orders/0\", \"for\": \"5s\"}}"))
            })?;
            Ok(Command::Fault { fault, lasts })
        }
        _ => Err((404, "unknown route; use POST /fault, POST /heal, POST /stop or GET /status".into())),
    }
}

async fn execute(command: Command, hand: Hand, pace: &Pace) -> Result<Value, HttpError> {
    let response = spawn_blocking(move || hand.ask(command)).await.map_err(|error| (500, error.to_string()))?;
    let mut status: Value = serde_json::from_str(&response.map_err(|error| (400, error))?).unwrap_or_default();
    status["behind_ms"] = json!(u64::try_from(pace.behind().as_millis()).unwrap_or(u64::MAX));
    Ok(status)
}
