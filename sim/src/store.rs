//! The object store of a world, which all nodes share and which outlives them.
//!
//! Fault model. Every request takes a few milliseconds, and a write takes effect even if its process dies meanwhile. The
//! store never loses an object, and a listing is current. Beyond that it has the [troubles](StoreTrouble) that a
//! scenario gives it. Faults of the network do not affect it, so a broker that is cut off from its cluster still uploads.

use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use evidence::{Annotation, NodeName};
use host::{ObjectStore, StoreRequest};
use model::remote::RemoteEvent;

use crate::confined::Confined;
use crate::digest::NodeIndex;
use crate::streams::Stream;
use crate::world::Core;

const LATENCY: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(20);

/// What is wrong with the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreTrouble {
    /// Every request fails.
    Down,
    /// No request gets a response or has an effect.
    Hangs,
    /// Each request takes up to this much longer.
    Slow(Duration),
    /// Half of the requests fail, and half of the failed writes and deletions take effect.
    Flaky,
    /// Writes and deletions get no response, and take effect up to this much later.
    LateWrites(Duration),
    /// Half of the reads return one wrong bit.
    CorruptReads,
    /// Every deletion fails.
    DeniesDeletions,
}

pub(crate) struct StoreState {
    objects: BTreeMap<String, Bytes>,
    pub(crate) troubles: Vec<StoreTrouble>,
    stream: Stream,
}

/// What becomes of one request.
struct Fate {
    delay: Duration,
    has_effect: bool,
    /// None if it gets no response.
    succeeds: Option<bool>,
}

impl StoreState {
    pub(crate) fn new(stream: Stream) -> Confined<StoreState> {
        Confined::new(StoreState { objects: BTreeMap::new(), troubles: Vec::new(), stream })
    }

    fn fate(&mut self, is_change: bool) -> Fate {
        let StoreState { troubles, stream, .. } = self;
        let mut fate = Fate { delay: stream.duration(LATENCY), has_effect: true, succeeds: Some(true) };
        for trouble in troubles {
            match *trouble {
                StoreTrouble::Down => (fate.has_effect, fate.succeeds) = (false, Some(false)),
                StoreTrouble::Hangs => (fate.has_effect, fate.succeeds) = (false, None),
                StoreTrouble::Slow(by) => fate.delay += by.mul_f64(stream.fraction()),
                StoreTrouble::Flaky if stream.chance(0.5) => {
                    (fate.has_effect, fate.succeeds) = (fate.has_effect && stream.chance(0.5), Some(false));
                }
                StoreTrouble::LateWrites(by) if is_change => {
                    (fate.delay, fate.succeeds) = (fate.delay + by.mul_f64(stream.fraction()), None);
                }
                StoreTrouble::Flaky
                | StoreTrouble::LateWrites(_)
                | StoreTrouble::CorruptReads
                | StoreTrouble::DeniesDeletions => {}
            }
        }
        fate
    }

    fn read(&mut self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let object = self.objects.get(name).ok_or(io::ErrorKind::NotFound)?;
        let bytes = object.get(range.start as usize..range.end as usize).ok_or(io::ErrorKind::InvalidInput)?;
        let mut bytes = bytes.to_vec();
        if self.troubles.contains(&StoreTrouble::CorruptReads) && self.stream.chance(0.5) {
            let bit = self.stream.below(8 * bytes.len() as u64) as usize;
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        Ok(bytes.into())
    }
}

/// The store as one node uses it.
pub(crate) struct SimStore {
    pub(crate) core: Arc<Core>,
    pub(crate) node: NodeIndex,
    pub(crate) name: NodeName,
}

impl SimStore {
    /// `change` runs on a task of the world, which outlives the process.
    fn change(
        &self,
        change: impl FnOnce(&mut BTreeMap<String, Bytes>) -> Vec<RemoteEvent> + Send + 'static,
    ) -> StoreRequest<'_, ()> {
        let fate = self.core.store.lock().fate(true);
        if fate.has_effect {
            let (core, node, name, delay) = (self.core.clone(), self.node, self.name.clone(), fate.delay);
            self.core.spawn(async move {
                core.clock.sleep(delay).await;
                let events = change(&mut core.store.lock().objects);
                events.into_iter().for_each(|event| core.trace.write(node, &name, Annotation::Remote(event).into()));
            });
        }
        // The response takes time too, so it follows the effect.
        Box::pin(self.respond(Fate { delay: fate.delay + LATENCY.start, ..fate }))
    }

    async fn respond(&self, fate: Fate) -> io::Result<()> {
        let Some(succeeds) = fate.succeeds else { return std::future::pending().await };
        self.core.clock.sleep(fate.delay).await;
        if succeeds { Ok(()) } else { Err(io::Error::other("503 Service Unavailable")) }
    }

    fn query<T>(&self, query: impl FnOnce(&mut StoreState) -> io::Result<T> + Send + 'static) -> StoreRequest<'_, T> {
        let fate = self.core.store.lock().fate(false);
        Box::pin(async move {
            self.respond(fate).await?;
            query(&mut self.core.store.lock())
        })
    }
}

impl ObjectStore for SimStore {
    fn put(&self, name: String, parts: Vec<Bytes>) -> StoreRequest<'_, ()> {
        self.change(move |objects| {
            objects.insert(name.clone(), parts.concat().into());
            vec![RemoteEvent::Stored { name }]
        })
    }

    fn get(&self, name: String, start: u64, lengths: Vec<usize>) -> StoreRequest<'_, Vec<Bytes>> {
        self.query(move |store| {
            let mut bytes = store.read(&name, start..start + lengths.iter().sum::<usize>() as u64)?;
            Ok(lengths.iter().map(|&length| bytes.split_to(length)).collect())
        })
    }

    fn list(&self, directory: String, after: String, count_max: usize) -> StoreRequest<'_, Vec<(String, u64)>> {
        self.query(move |store| {
            let prefix = format!("{directory}/");
            let later = store.objects.range((Bound::Excluded(format!("{prefix}{after}")), Bound::Unbounded));
            let listed =
                later.map_while(|(name, bytes)| Some((name.strip_prefix(&prefix)?.into(), bytes.len() as u64)));
            Ok(listed.take(count_max).collect())
        })
    }

    fn delete(&self, names: Vec<String>) -> StoreRequest<'_, ()> {
        if self.core.store.lock().troubles.contains(&StoreTrouble::DeniesDeletions) {
            return self.query(|_| Err(io::Error::other("403 Forbidden")));
        }
        self.change(move |objects| {
            let deleted = names.into_iter().filter(|name| objects.remove(name).is_some());
            deleted.map(|name| RemoteEvent::Deleted { name }).collect()
        })
    }
}
