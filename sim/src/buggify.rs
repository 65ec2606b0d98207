//! Buggify makes rare but legal broker behaviour common (after FoundationDB).
//!
//! Each *site* in the broker is enabled or disabled for a whole run, so that runs differ in kind and no site hides
//! another. An enabled site fires with its own probability, and does something legal: a partial response, a longer
//! wait, a closed connection. Each site has its own random stream, so adding one changes no other draw.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::confined::Confined;

use crate::streams::{Stream, Streams};

/// Probability that a site is enabled.
const IN_USE: f64 = 0.25;

pub(crate) struct Buggify {
    is_on: AtomicBool,
    streams: Streams,
    sites: Confined<Sites>,
}

#[derive(Default)]
struct Sites {
    /// Searched on every call, so kept apart from the large streams.
    names: Vec<&'static str>,
    /// `None` for a disabled site.
    streams: Vec<Option<Stream>>,
}

impl Buggify {
    pub(crate) fn new(is_on: bool, streams: Streams) -> Buggify {
        Buggify { is_on: AtomicBool::new(is_on), streams, sites: Confined::default() }
    }

    /// From now on no site fires.
    pub(crate) fn stop(&self) {
        self.is_on.store(false, Ordering::Relaxed);
    }

    pub(crate) fn fires(&self, site: &'static str, chance: f64) -> bool {
        if !self.is_on.load(Ordering::Relaxed) {
            return false;
        }
        let sites = &mut *self.sites.lock();
        // The pointer nearly always matches, which saves comparing strings.
        let known = sites.names.iter().position(|known| std::ptr::eq(*known, site));
        let known = known.or_else(|| sites.names.iter().position(|known| *known == site)).unwrap_or_else(|| {
            let mut stream = self.streams.stream(&format!("buggify/{site}"));
            sites.names.push(site);
            sites.streams.push(stream.chance(IN_USE).then_some(stream));
            sites.names.len() - 1
        });
        sites.streams[known].as_mut().is_some_and(|stream| stream.chance(chance))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fired(is_on: bool, seed: u64) -> usize {
        let buggify = Buggify::new(is_on, Streams::new(seed));
        (0..1000).filter(|_| buggify.fires("a short answer was given", 0.1)).count()
    }

    #[test]
    fn a_site_is_enabled_in_one_run_of_four_and_fires_at_its_probability() {
        let runs: Vec<usize> = (0..200).map(|seed| fired(true, seed)).collect();
        let in_use: Vec<usize> = runs.into_iter().filter(|fired| 0 < *fired).collect();
        assert!((30..70).contains(&in_use.len()), "{} of 200", in_use.len());
        assert!(in_use.iter().all(|fired| (60..150).contains(fired)), "{in_use:?}");
    }

    #[test]
    fn nothing_fires_when_buggify_is_disabled_or_has_ended() {
        assert!((0..50).all(|seed| fired(false, seed) == 0));
        let buggify = Buggify::new(true, Streams::new(1));
        buggify.stop();
        assert!((0..1000).all(|_| !buggify.fires("a short answer was given", 1.0)));
    }
}
