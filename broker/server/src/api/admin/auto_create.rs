//! Creates missing topics that a Metadata request names (`auto.create.topics.enable`). The client retries.
//!
//! One request may name thousands of topics, and the client repeats it until they exist. So names are deduplicated and
//! created in batches, one batch at a time, which lets the controller do other work in between.

use std::collections::BTreeSet;
use std::sync::Arc;

use host::Host;
use parking_lot::Mutex;
use protocol::messages::{TopicName, topic_name};

use super::create_topics::create_by_default;
use crate::api::Services;

/// Topics per controller command. The controller does nothing else while it processes one.
const TOGETHER_MAX: usize = 200;
/// Names that can be queued. Further names are dropped without an error, because the client retries.
const WAITING_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct AutoCreate(Mutex<Wanted>);

#[derive(Default)]
struct Wanted {
    waiting: BTreeSet<TopicName>,
    /// The batch that is being created; empty if no background task is running.
    under_way: BTreeSet<TopicName>,
}

impl Wanted {
    fn add(&mut self, names: Vec<TopicName>) {
        for name in names {
            if self.waiting.len() < WAITING_MAX && !self.under_way.contains(&name) {
                // Copied, because the name is a slice of its request.
                self.waiting.insert(topic_name(&name));
            }
        }
    }

    /// Finishes the current batch and returns the next one.
    fn go_on(&mut self) -> BTreeSet<TopicName> {
        self.under_way = std::iter::from_fn(|| self.waiting.pop_first()).take(TOGETHER_MAX).collect();
        self.under_way.clone()
    }
}

/// Queues these topics for creation.
pub(crate) fn create<H: Host>(services: &Arc<Services<H>>, names: Vec<TopicName>) {
    let mut next = {
        let mut wanted = services.auto_create.0.lock();
        wanted.add(names);
        if wanted.waiting.is_empty() || !wanted.under_way.is_empty() {
            return;
        }
        wanted.go_on()
    };
    let creator = services.clone();
    services.host.spawn_detached(async move {
        while !next.is_empty() {
            create_by_default(&creator, next.into_iter()).await;
            next = creator.auto_create.0.lock().go_on();
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: std::ops::Range<usize>) -> Vec<TopicName> {
        numbers.map(|number| topic_name(&format!("t{number:05}"))).collect()
    }

    #[test]
    fn a_topic_that_is_asked_for_again_is_made_once_and_many_are_made_together() {
        let mut wanted = Wanted::default();
        wanted.add(names(0..450));
        assert_eq!(wanted.go_on().len(), TOGETHER_MAX);
        wanted.add(names(0..450));
        assert_eq!(wanted.waiting.len(), 250, "those under way are not asked for again");
        assert_eq!([wanted.go_on().len(), wanted.go_on().len(), wanted.go_on().len()], [200, 50, 0]);
    }

    #[test]
    fn so_many_names_wait_and_no_more() {
        let mut wanted = Wanted::default();
        wanted.add(names(0..WAITING_MAX + 5));
        assert_eq!(wanted.waiting.len(), WAITING_MAX);
    }
}
