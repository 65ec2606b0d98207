//! `trial fault`, `trial heal`, `trial status`: what a served cluster is asked from another terminal.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use clap::Args;
use miette::{IntoDiagnostic, WrapErr, miette};
use scenarios::Span;

use super::control::{ADDRESS, Asked};
use crate::commands::{Exit, print};

#[derive(Args)]
pub(crate) struct Fault {
    /// What happens now, in the words of scenario files, such as: crash leader of orders/0 for 5s
    #[arg(required = true, value_name = "WORDS", trailing_var_arg = true)]
    words: Vec<String>,
    #[command(flatten)]
    at: At,
}

#[derive(Args)]
pub(crate) struct At {
    /// The --control address of `trial serve`
    #[arg(long, value_name = "ADDRESS", default_value = ADDRESS)]
    control: SocketAddr,
}

pub(crate) fn fault(arguments: &Fault) -> miette::Result<Exit> {
    let words = arguments.words.join(" ");
    let (fault, lasts) = match words.rsplit_once(" for ") {
        Some((fault, lasts)) if lasts.parse::<Span>().is_ok() => (fault.to_owned(), lasts.parse().ok()),
        _ => (words, None),
    };
    let asked = serde_json::to_string(&Asked { fault, lasts }).into_diagnostic()?;
    ask(&arguments.at, "POST", "/fault", &asked)
}

pub(crate) fn heal(at: &At) -> miette::Result<Exit> {
    ask(at, "POST", "/heal", "")
}

pub(crate) fn status(at: &At) -> miette::Result<Exit> {
    ask(at, "GET", "/status", "")
}

/// Asks, and prints the answer.
fn ask(At { control }: &At, method: &str, path: &str, body: &str) -> miette::Result<Exit> {
    let nobody = || {
        let help = "start one with `trial serve`, or name its --control address";
        miette!(help = help, "no served cluster answers at {control}")
    };
    let mut stream = TcpStream::connect_timeout(control, Duration::from_secs(2)).map_err(|_| nobody())?;
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.0\r\nHost: {control}\r\nContent-Length: {length}\r\n\r\n");
    let mut answer = String::new();
    let told = stream.write_all(format!("{head}{body}").as_bytes()).and_then(|()| stream.read_to_string(&mut answer));
    told.into_diagnostic().wrap_err("the served cluster broke off")?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(nobody)?;
    let value: serde_json::Value = serde_json::from_str(body).into_diagnostic()?;
    if head.split(' ').nth(1) == Some("200") {
        print(&format!("{value:#}\n"));
        return Ok(Exit::AsExpected);
    }
    Err(miette!("{}", value["error"].as_str().unwrap_or(body)))
}
