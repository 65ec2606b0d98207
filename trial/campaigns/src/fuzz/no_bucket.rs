//! `bucket.rs` of a build without the feature `object-store`: no bucket opens.

use bytes::Bytes;
use miette::miette;

use super::location::Url;

pub(super) enum Bucket {}

impl Bucket {
    pub(super) fn open(_: &Url) -> miette::Result<Bucket> {
        let help = "build it with `cargo build --release --features object-store`, or use a local folder";
        Err(miette!(help = help, "this build of trial has no support for object stores"))
    }

    pub(super) fn list(&self, _: &str) -> miette::Result<(Vec<String>, Vec<String>)> {
        match *self {}
    }

    pub(super) fn get(&self, _: &str) -> miette::Result<Bytes> {
        match *self {}
    }

    pub(super) fn put(&self, _: &str, _: Vec<u8>) -> miette::Result<()> {
        match *self {}
    }
}
