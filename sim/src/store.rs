//! The object store of a world, which all nodes share and which outlives them.
//!
//! Fault model. Every request takes a few milliseconds, and a write takes effect even if its process dies meanwhile.
//! The store never loses an object, and a listing is current. Beyond that it has the [troubles](StoreTrouble) that a
//! scenario gives it. Network faults do not affect it, so a broker cut off from its cluster still uploads.

mod mistakes;

use std::io;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use evidence::{Annotation, NodeName};
use host::{ObjectStore, StoreRequest};
use model::remote::RemoteEvent;
use model::sorted::SortedMap;

use self::mistakes::{Mistakes, Objects};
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
    /// All nodes see an empty store. What they write there is lost at the end.
    Unmounted,
    /// The same with a store that has a copy of the segments, and another id.
    Swapped,
    /// The same for every second node, each with an empty store of its own.
    Unshared,
    /// The segments are moved away until the end.
    Emptied,
    /// A clone of the cluster runs, and has expired the first segment of each partition, which is restored at the end.
    Cloned,
}

pub(crate) struct StoreState {
    objects: Objects,
    mistakes: Mistakes,
    troubles: Vec<StoreTrouble>,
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
        Confined::new(StoreState {
            objects: SortedMap::new(),
            mistakes: Mistakes::default(),
            troubles: Vec::new(),
            stream,
        })
    }

    pub(crate) fn begin(&mut self, trouble: StoreTrouble) {
        self.troubles.push(trouble);
        self.mistakes.begin(trouble, &mut self.objects);
    }

    pub(crate) fn end(&mut self, trouble: StoreTrouble) {
        self.troubles.iter().position(|one| *one == trouble).map(|place| self.troubles.remove(place));
        self.mistakes.end(trouble, &mut self.objects);
    }

    /// What `node` takes for the store, and whether that is the real one.
    fn seen_by(&mut self, node: NodeIndex) -> (&mut Objects, bool) {
        self.mistakes.substitute(node).map_or((&mut self.objects, true), |other| (other, false))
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
                _ => {}
            }
        }
        fate
    }

    fn read(&mut self, node: NodeIndex, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let object = self.seen_by(node).0.get(name).ok_or(io::ErrorKind::NotFound)?;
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
        change: impl FnOnce(&mut SortedMap<String, Bytes>) -> Vec<RemoteEvent> + Send + 'static,
    ) -> StoreRequest<'_, ()> {
        let fate = self.core.store.lock().fate(true);
        if fate.has_effect {
            let (core, node, name, delay) = (self.core.clone(), self.node, self.name.clone(), fate.delay);
            self.core.spawn(async move {
                core.clock.sleep(delay).await;
                let events = match core.store.lock().seen_by(node) {
                    (objects, true) => change(objects),
                    (objects, false) => return drop(change(objects)),
                };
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

    fn trace(&self, event: RemoteEvent) {
        self.core.trace.write(self.node, &self.name, Annotation::Remote(event).into());
    }

    fn query<'a, T>(&'a self, query: impl FnOnce(&mut StoreState) -> io::Result<T> + Send + 'a) -> StoreRequest<'a, T> {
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
            // Each broker rewrites its mark all the time.
            if name.contains(mistakes::MARKS) { Vec::new() } else { vec![RemoteEvent::Stored { name }] }
        })
    }

    fn get(&self, name: String, start: u64, lengths: Vec<usize>) -> StoreRequest<'_, Vec<Bytes>> {
        self.query(move |store| {
            let mut bytes = store.read(self.node, &name, start..start + lengths.iter().sum::<usize>() as u64)?;
            Ok(lengths.iter().map(|&length| bytes.split_to(length)).collect())
        })
    }

    fn list(&self, directory: String, after: String, count_max: usize) -> StoreRequest<'_, Vec<(String, u64)>> {
        self.query(move |store| {
            let prefix = format!("{directory}/");
            let (objects, is_real) = store.seen_by(self.node);
            let later = objects.range((Bound::Excluded(format!("{prefix}{after}")), Bound::Unbounded));
            let listed =
                later.map_while(|(name, bytes)| Some((name.strip_prefix(&prefix)?.into(), bytes.len() as u64)));
            let mut listed: Vec<(String, u64)> = listed.take(count_max).collect();
            if let Some((name, _)) = listed.iter().rfind(|(name, _)| is_real && mistakes::is_segment(name)) {
                self.trace(RemoteEvent::Listed { name: format!("{prefix}{name}") });
            }
            if prefix.ends_with(mistakes::MARKS) {
                listed.extend(store.mistakes.mark_of_clone(self.node));
            }
            Ok(listed)
        })
    }

    fn directories(&self, directory: String) -> StoreRequest<'_, Vec<String>> {
        self.query(move |store| {
            let prefix = format!("{directory}/");
            let below =
                store.seen_by(self.node).0.keys().filter_map(|name| name.strip_prefix(&prefix)?.split_once('/'));
            let mut names: Vec<String> = below.map(|(name, _)| name.into()).collect();
            names.dedup();
            Ok(names)
        })
    }

    fn delete(&self, names: Vec<String>) -> StoreRequest<'_, ()> {
        let knows_clone = self.core.store.lock().mistakes.has_seen_clone(self.node);
        if let Some(name) = names.iter().find(|name| knows_clone && mistakes::is_segment(name)) {
            self.trace(RemoteEvent::DeletesBesideClone { name: name.clone() });
        }
        if self.core.store.lock().troubles.contains(&StoreTrouble::DeniesDeletions) {
            return self.query(|_| Err(io::Error::other("403 Forbidden")));
        }
        self.change(move |objects| {
            let deleted = names.into_iter().filter(|name| objects.remove(name).is_some());
            deleted.map(|name| RemoteEvent::Deleted { name }).collect()
        })
    }
}
