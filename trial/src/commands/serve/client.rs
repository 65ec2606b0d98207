//! `trial fault`, `trial heal`, `trial status`: clients of a served cluster's control port.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use clap::Args;
use miette::{IntoDiagnostic, WrapErr, miette};

use super::control::{ADDRESS, FaultRequest};
use crate::commands::{Exit, print};

#[derive(Args)]
pub(crate) struct Fault {
    /// The fault, such as: crash leader of orders/0 for 5s; drop the response to the next EndTxn. See docs/serve.md
    #[arg(required = true, value_name = "WORDS", trailing_var_arg = true)]
    words: Vec<String>,
    #[command(flatten)]
    at: ControlArguments,
}

#[derive(Args)]
pub(crate) struct Heal {
    /// End only this fault. `trial fault` and `trial status` print the ids
    id: Option<u32>,
    #[command(flatten)]
    at: ControlArguments,
}

#[derive(Args)]
pub(crate) struct ControlArguments {
    /// The --control address of `trial serve`
    #[arg(long, value_name = "ADDRESS", default_value = ADDRESS)]
    control: SocketAddr,
}

pub(crate) fn fault(arguments: &Fault) -> miette::Result<Exit> {
    let request =
        serde_json::to_string(&FaultRequest { fault: arguments.words.join(" "), lasts: None }).into_diagnostic()?;
    send(&arguments.at, "POST", "/fault", &request)
}

pub(crate) fn heal(Heal { id, at }: &Heal) -> miette::Result<Exit> {
    send(at, "POST", "/heal", &id.map_or(String::new(), |id| serde_json::json!({ "id": id }).to_string()))
}

pub(crate) fn status(at: &ControlArguments) -> miette::Result<Exit> {
    send(at, "GET", "/status", "")
}

/// Sends a request and prints the response.
fn send(ControlArguments { control }: &ControlArguments, method: &str, path: &str, body: &str) -> miette::Result<Exit> {
    let no_cluster = || {
        let help = "start one with `trial serve`, or pass its address with --control";
        miette!(help = help, "no served cluster responds at {control}")
    };
    let mut stream = TcpStream::connect_timeout(control, Duration::from_secs(2)).map_err(|_| no_cluster())?;
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.0\r\nHost: {control}\r\nContent-Length: {length}\r\n\r\n");
    let mut response = String::new();
    let exchanged =
        stream.write_all(format!("{head}{body}").as_bytes()).and_then(|()| stream.read_to_string(&mut response));
    exchanged.into_diagnostic().wrap_err("lost the connection to the served cluster")?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or_else(no_cluster)?;
    let value: serde_json::Value = serde_json::from_str(body).into_diagnostic()?;
    if head.split(' ').nth(1) == Some("200") {
        print(&format!("{value:#}\n"));
        return Ok(Exit::AsExpected);
    }
    Err(miette!("{}", value["error"].as_str().unwrap_or(body)))
}
