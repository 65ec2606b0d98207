//! The real host's object store, through the crate `object_store`: a directory, S3, Google Cloud Storage or Azure.
//!
//! Requests run on threads of their own, so that TLS and a stalled file system delay no client.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod location;

use std::collections::BTreeMap;
use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt, stream};
use host::StoreRequest;
use model::remote::StoreSettings;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStore, ObjectStoreExt, PutPayload};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use self::location::{Change, Location};

const THREADS: usize = 2;

/// A half-written file of this age belongs to no running upload.
const STAGED_AGE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// See [`host::Host::open_store`].
///
/// # Errors
/// If a setting is wrong.
pub fn open(settings: &StoreSettings) -> Result<Arc<dyn host::ObjectStore>, String> {
    let location = Location::of(settings)?;
    let runtime = Builder::new_multi_thread().worker_threads(THREADS).thread_name("store").enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start threads for tiered storage: {error}"))?;
    Ok(Arc::new(Bucket { location: Arc::new(location), runtime: Some(runtime) }))
}

struct Bucket {
    location: Arc<Location>,
    runtime: Option<Runtime>,
}

impl Bucket {
    /// The request is cancelled when its result is dropped.
    fn run<T, F>(&self, request: impl FnOnce(Arc<Location>) -> F) -> StoreRequest<'_, T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let (request, (mut sender, receiver)) = (request(self.location.clone()), oneshot::channel());
        if let Some(runtime) = &self.runtime {
            runtime.spawn(async move {
                tokio::select! {
                    biased;
                    () = sender.closed() => {}
                    result = request => drop(sender.send(result)),
                }
            });
        }
        Box::pin(async move { receiver.await.map_err(io::Error::other)?.map_err(|error| io_error(&error)) })
    }
}

impl Drop for Bucket {
    /// An ordinary drop would block, which tokio forbids within a task.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl host::ObjectStore for Bucket {
    fn put(&self, name: String, parts: Vec<Bytes>) -> StoreRequest<'_, ()> {
        self.run(|at| async move {
            let path = at.path(&name);
            let (path_ref, payload) = (&path, &PutPayload::from_iter(parts.clone()));
            at.change(Change::Upload, |store| async move { store.put(path_ref, payload.clone()).await.map(drop) })
                .await?;
            if at.lacks_checksums && !is_equal(at.store.get(&path).await?.into_stream(), &parts).await? {
                at.store.delete(&path).await?;
                return Err(Error::Generic { store: "upload", source: "the object was damaged on its way".into() });
            }
            Ok(())
        })
    }

    fn get(&self, name: String, start: u64, lengths: Vec<usize>) -> StoreRequest<'_, Vec<Bytes>> {
        self.run(move |at| async move {
            let path = at.path(&name);
            if !at.is_directory {
                let range = start..start + lengths.iter().sum::<usize>() as u64;
                let response = at.store.get_opts(&path, GetOptions::new().with_range(Some(range))).await?;
                return split(response.into_stream(), &lengths).await;
            }
            // The library streams a file in pieces of 8 KiB, each read by another task.
            let (mut parts, mut position) = (Vec::new(), start);
            for length in lengths {
                parts.push(at.store.get_range(&path, position..position + length as u64).await?);
                position += length as u64;
            }
            Ok(parts)
        })
    }

    fn list(&self, directory: String, after: String, count_max: usize) -> StoreRequest<'_, Vec<(String, u64)>> {
        self.run(move |at| async move {
            let prefix = at.path(&directory);
            let mut listed = match after.as_str() {
                "" => at.store.list(Some(&prefix)),
                after => at.store.list_with_offset(Some(&prefix), &at.path(&format!("{directory}/{after}"))),
            };
            if after.is_empty() && at.is_directory {
                remove_staged_files(&prefix);
            }
            let mut first = BTreeMap::new();
            while let Some(object) = listed.try_next().await? {
                let name = object.location.as_ref().strip_prefix(prefix.as_ref()).unwrap_or_default();
                let name = name.trim_start_matches('/');
                // Some stores ignore where a listing should start.
                if after.as_str() < name {
                    first.insert(name.to_owned(), object.size);
                }
                // Only a directory is listed in no order.
                if count_max == first.len() && !at.is_directory {
                    break;
                } else if count_max < first.len() {
                    first.pop_last();
                }
            }
            Ok(first.into_iter().collect())
        })
    }

    fn directories(&self, directory: String) -> StoreRequest<'_, Vec<String>> {
        self.run(move |at| async move {
            let listed = at.store.list_with_delimiter(Some(&at.path(&directory))).await?;
            Ok(listed.common_prefixes.iter().filter_map(|path| Some(path.filename()?.to_owned())).collect())
        })
    }

    fn delete(&self, names: Vec<String>) -> StoreRequest<'_, ()> {
        self.run(|at| async move {
            let paths: Vec<_> = names.iter().map(|name| at.path(name)).collect();
            at.change(Change::Deletion, |store| delete(store, paths.clone())).await
        })
    }
}

async fn delete(store: &dyn ObjectStore, paths: Vec<Path>) -> Result<(), Error> {
    let mut results = store.delete_stream(stream::iter(paths).map(Ok).boxed());
    while let Some(result) = results.next().await {
        match result {
            Ok(_) | Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn is_equal(mut body: BoxStream<'_, Result<Bytes, Error>>, parts: &[Bytes]) -> Result<bool, Error> {
    let (mut parts, mut expected) = (parts.iter(), Bytes::new());
    while let Some(mut received) = body.try_next().await? {
        while !received.is_empty() {
            if expected.is_empty() {
                let Some(next) = parts.next() else { return Ok(false) };
                expected = next.clone();
            }
            let length = expected.len().min(received.len());
            if expected.split_to(length) != received.split_to(length) {
                return Ok(false);
            }
        }
    }
    Ok(expected.is_empty() && parts.all(Bytes::is_empty))
}

/// Copies a response's body into buffers of these `lengths`.
async fn split(mut body: BoxStream<'_, Result<Bytes, Error>>, lengths: &[usize]) -> Result<Vec<Bytes>, Error> {
    let (mut parts, mut received) = (Vec::new(), Bytes::new());
    for &length in lengths {
        let mut part = Vec::with_capacity(length);
        while part.len() < length {
            if received.is_empty() {
                // Frees the connection's buffer for its next read.
                drop(received);
                let Some(next) = body.try_next().await? else { return Ok([parts, vec![part.into()]].concat()) };
                received = next;
            }
            part.extend_from_slice(&received.split_to(received.len().min(length - part.len())));
        }
        parts.push(part.into());
    }
    // A connection is reused only if its response was read to the end.
    body.try_next().await?;
    Ok(parts)
}

/// A process that dies during a write leaves `NAME#1`, which `object_store` neither lists nor deletes.
#[allow(clippy::disallowed_methods, reason = "this is the real host's store")]
fn remove_staged_files(directory: &Path) {
    for entry in std::fs::read_dir(format!("/{directory}")).into_iter().flatten().flatten() {
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if entry.file_name().to_string_lossy().contains(".segment#") && age().is_some_and(|age| STAGED_AGE_MAX < age) {
            let _retried_later = std::fs::remove_file(entry.path());
        }
    }
}

/// One line, with the cause that the library's own message leaves out, such as a refused connection.
fn io_error(error: &Error) -> io::Error {
    let mut message = error.to_string();
    let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last().map(ToString::to_string);
    if let Some(cause) = cause.filter(|cause| !message.contains(cause)) {
        message = format!("{message}: {cause}");
    }
    let kind = if matches!(error, Error::NotFound { .. }) { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
    io::Error::new(kind, message.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(url: &str) -> StoreSettings {
        let mut settings = StoreSettings::default();
        settings.url = url.into();
        settings
    }

    #[tokio::test]
    async fn a_directory_is_created_and_lists_its_objects_in_order() {
        let parent = tempfile::tempdir().unwrap();
        let store = open(&settings(&format!("{}/new dir/é", parent.path().display()))).unwrap();
        let list = |after: &str| store.list("a/0".into(), after.into(), 2);
        assert_eq!(list("").await.unwrap(), []);
        for name in ["a/0/3", "a/0/1", "a/0/4", "a/0/2", "a/01/0"] {
            store.put(name.into(), vec!["he".into(), "llo".into()]).await.unwrap();
        }
        assert!(parent.path().join("new dir/é/a/0/3").exists());
        assert_eq!(list("").await.unwrap(), [("1".into(), 5), ("2".into(), 5)]);
        assert_eq!(store.get("a/0/1".into(), 1, vec![1, 2]).await.unwrap(), ["e", "ll"]);
        store.delete(vec!["a/0/9".into(), "a/0/3".into()]).await.unwrap();
        assert_eq!(list("2").await.unwrap(), [("4".into(), 5)]);
        assert_eq!(store.get("a/0/3".into(), 0, vec![1]).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn a_body_is_split_wherever_its_pieces_end() {
        let body = || stream::iter(["ab", "", "cdefg", "h"].map(|piece| Ok(piece.into()))).boxed();
        assert_eq!(split(body(), &[3, 1, 3, 1]).await.unwrap(), ["abc", "d", "efg", "h"]);
        assert_eq!(split(body(), &[5, 5, 5]).await.unwrap(), ["abcde", "fgh"]);
        for (parts, expected) in
            [(["abc", "defgh"], true), (["abc", "dxfgh"], false), (["a", "b"], false), (["abcdefgh", "i"], false)]
        {
            assert_eq!(is_equal(body(), &parts.map(Bytes::from)).await.unwrap(), expected, "{parts:?}");
        }
    }

    #[test]
    fn a_url_that_names_no_store_is_refused() {
        for url in ["", "s3://", "ftp://bucket", "https://example.com/bucket", "file://relative"] {
            assert!(open(&settings(url)).err().unwrap().contains("remote.log.storage.url"), "{url}");
        }
    }
}
