//! Creates missing topics that a Metadata request names (`auto.create.topics.enable`). The client retries.
//!
//! One request may name thousands of topics, and the client repeats it until they exist. So names are deduplicated and
//! created in batches, one batch at a time, which lets the controller do other work in between.

use std::sync::Arc;

use host::Host;
use model::QuotaKey;
use model::sorted::{SortedMap, SortedSet};
use parking_lot::Mutex;
use protocol::envelope;
use protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, StrBytes, TopicName, string, topic_name};
use protocol::wire::Response;

use super::create_topics::{VERSION, create_as_node, with_defaults};
use crate::api::{Dispatcher, Outcome, RequestContext, Services, Session};
use crate::coordinator::is_internal;

/// Topics per controller command. The controller does nothing else while it processes one.
const BATCH_TOPICS_MAX: usize = 200;
/// Names that can be queued. Further names are dropped without an error, because the client retries.
const WAITING_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct AutoCreate(Mutex<Queue>);

/// A client whose `controller_mutation_rate` a topic counts for.
pub(in crate::api) struct Requester {
    session: Arc<Session>,
    client_id: StrBytes,
}

#[derive(Default)]
struct Queue {
    waiting: SortedMap<TopicName, Option<Arc<Requester>>>,
    /// The batch that is being created; empty if no background task is running.
    in_progress: SortedSet<TopicName>,
}

impl Queue {
    fn add(&mut self, names: Vec<TopicName>, requester: Option<&Arc<Requester>>) {
        for name in names {
            if self.waiting.len() < WAITING_MAX && !self.in_progress.contains(&name) {
                // Copied, because the name is a slice of its request.
                self.waiting.insert(topic_name(&name), requester.filter(|_| !is_internal(&name)).cloned());
            }
        }
    }

    /// Finishes the current batch and returns the next one. Topics without a quota go first, so that a throttled
    /// client's retries cannot delay them.
    fn next_batch(&mut self) -> (SortedSet<TopicName>, Option<Arc<Requester>>) {
        let requester = self.waiting.values().min_by_key(|one| one.is_some()).cloned().flatten();
        let own =
            self.waiting.extract_if(.., |_, one| one.as_ref().map(Arc::as_ptr) == requester.as_ref().map(Arc::as_ptr));
        self.in_progress = own.map(|(name, _)| name).take(BATCH_TOPICS_MAX).collect();
        (self.in_progress.clone(), requester)
    }
}

/// Queues internal topics for creation.
pub(crate) fn create<H: Host>(services: &Arc<Services<H>>, names: Vec<TopicName>) {
    enqueue(services, names, None);
}

/// Queues the topics that a client has named.
pub(in crate::api) fn create_for<H: Host>(context: &RequestContext<H>, names: Vec<TopicName>) {
    if names.is_empty() {
        return;
    }
    let (RequestContext { services, session, .. }, client_id) = (context, context.client_id.as_deref().unwrap_or(""));
    let image = services.cluster.metadata.image();
    let quota = image.security.client_quota(QuotaKey::ControllerMutationRate, session.user(), client_id);
    let requester = quota.map(|_| Arc::new(Requester::of(context)));
    enqueue(services, names, requester.as_ref());
}

fn enqueue<H: Host>(services: &Arc<Services<H>>, names: Vec<TopicName>, requester: Option<&Arc<Requester>>) {
    let (mut names, mut requester) = {
        let mut queue = services.auto_create.0.lock();
        queue.add(names, requester);
        if queue.waiting.is_empty() || !queue.in_progress.is_empty() {
            return;
        }
        queue.next_batch()
    };
    let owned = services.clone();
    services.host.spawn_detached(async move {
        while !names.is_empty() {
            let request = with_defaults(&owned.config, names.into_iter());
            match requester {
                None => create_as_node(&owned, request).await,
                Some(requester) => _ = requester.send(&owned, &request).await,
            }
            (names, requester) = owned.auto_create.0.lock().next_batch();
        }
    });
}

impl Requester {
    pub(in crate::api) fn of<H: Host>(RequestContext { session, client_id, .. }: &RequestContext<H>) -> Requester {
        let client_id = string(client_id.as_deref().unwrap_or(""));
        Requester { session: Arc::new(session.on_behalf_of(&session.sender())), client_id }
    }

    /// As if the client had sent the request, so that the controller applies its quota.
    pub(in crate::api) async fn send<H: Host>(
        &self,
        services: &Arc<Services<H>>,
        request: &CreateTopicsRequest,
    ) -> Option<CreateTopicsResponse> {
        let dispatcher = Dispatcher { services: services.clone(), session: self.session.clone() };
        let wrapped = envelope::wrap(&self.session.sender(), &self.client_id, VERSION, request).ok()?;
        let reply = match dispatcher.start(dispatcher.accept(wrapped.request_data).ok()?, None).outcome {
            Outcome::Ready(reply) => reply,
            Outcome::Pending(reply) => reply.await,
            Outcome::NoResponse | Outcome::Close => return None,
        };
        if let Response::CreateTopics(response) = reply.response { Some(response) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: std::ops::Range<usize>) -> Vec<TopicName> {
        numbers.map(|number| topic_name(&format!("t{number:05}"))).collect()
    }

    #[test]
    fn topics_are_deduplicated_and_created_in_batches() {
        let mut queue = Queue::default();
        queue.add(names(0..450), None);
        assert_eq!(queue.next_batch().0.len(), BATCH_TOPICS_MAX);
        queue.add(names(0..450), None);
        assert_eq!(queue.waiting.len(), 250, "topics in progress are not queued again");
        assert_eq!([queue.next_batch().0.len(), queue.next_batch().0.len(), queue.next_batch().0.len()], [200, 50, 0]);
    }

    #[test]
    fn the_queue_is_bounded() {
        let mut queue = Queue::default();
        queue.add(names(0..WAITING_MAX + 5), None);
        assert_eq!(queue.waiting.len(), WAITING_MAX);
    }
}
