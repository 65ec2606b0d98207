//! The object store of tiered storage.

use std::io;

use bytes::Bytes;
use futures_util::future::BoxFuture;

/// One request. It may never complete, and it may take effect although it failed or was dropped.
pub type StoreRequest<'a, T> = BoxFuture<'a, io::Result<T>>;

/// Objects by name. A listing shows every completed write and deletion.
pub trait ObjectStore: Send + Sync {
    /// Durably writes the concatenation of `parts`. No part of it is visible before the whole.
    fn put(&self, name: String, parts: Vec<Bytes>) -> StoreRequest<'_, ()>;

    /// Reads consecutive parts of these `lengths` from `start` on, in one request. None may be empty. Each gets a
    /// buffer of its own, so it can be freed alone. `NotFound` if there is no such object. If the object ends too
    /// early, the request fails or the last parts are short or absent.
    fn get(&self, name: String, start: u64, lengths: Vec<usize>) -> StoreRequest<'_, Vec<Bytes>>;

    /// The first `count_max` objects in `directory` whose names sort after `after`, with their sizes. These names are
    /// relative to the directory.
    fn list(&self, directory: String, after: String, count_max: usize) -> StoreRequest<'_, Vec<(String, u64)>>;

    /// The names of the directories in `directory`, which may be empty ones. They serve only for reports.
    fn directories(&self, _directory: String) -> StoreRequest<'_, Vec<String>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Deletes those that exist.
    fn delete(&self, names: Vec<String>) -> StoreRequest<'_, ()>;
}
