//! Takes the place of `cluster` on systems without the tracer.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use evidence::Entry;
use futures_util::future::BoxFuture;
use runner::real::Relay;
use scenarios::Spec;
use server::Config;
use sim::{SimHost, World};
use tokio::sync::watch;

use super::{Broker, Logs};

pub(super) enum Cluster {}

impl Cluster {
    pub(super) fn open(_: &Broker, _: &Spec, _: &[SocketAddr]) -> io::Result<Cluster> {
        Err(io::Error::other("--on needs Linux on x86-64"))
    }

    pub(super) fn close(&self) -> Result<Logs, String> {
        match *self {}
    }
}

impl Relay for Cluster {
    fn keep_pace(self: Arc<Self>, _: World) -> BoxFuture<'static, String> {
        match *self {}
    }

    fn serve(
        self: Arc<Self>,
        _: SimHost,
        _: Config,
        _: watch::Receiver<bool>,
    ) -> BoxFuture<'static, Result<(), String>> {
        match *self {}
    }

    fn observe(&self, _: &Entry) {
        match *self {}
    }
}
