//! Charges a request to its client's quotas, and gives its response the throttle time (KIP-13, KIP-124, KIP-219).
//!
//! The response is not delayed. The connection starts no further request until the throttle time is over.

use std::sync::Arc;
use std::time::Duration;

use host::{FileRange, Host};
use model::sorted::SortedSet;
use model::{Bug, QuotaKey};
use protocol::ErrorCode;
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::{StrBytes, TopicName, string, topic_id};
use protocol::wire::{Request, Response};
use roles::controller::{Image, Topic};
use roles::limits::PARTITIONS_CREATED_AT_ONCE_MAX;

use super::authorization::Amendment;
use super::{Outcome, Reply, Services, Session};
use crate::quotas::{Quota, timed};

/// What a request costs outside its handler: the system calls that read it and send its response.
const REQUEST_OVERHEAD: Duration = Duration::from_micros(25);

/// The quotas that apply to one request.
pub(super) struct Meter<H: Host> {
    services: Arc<Services<H>>,
    session: Arc<Session>,
    image: Arc<Image>,
    client_id: Box<str>,
    is_from_node: bool,
    /// What the request has caused before its handler has responded.
    throttle: Duration,
}

impl<H: Host> Meter<H> {
    /// None if the cluster has no quotas.
    pub(super) fn new(
        services: &Arc<Services<H>>,
        session: &Arc<Session>,
        client_id: Option<&StrBytes>,
        is_from_node: bool,
    ) -> Option<Meter<H>> {
        let image = services.cluster.metadata.image_if(|image| {
            !image.security.quotas.is_empty() || services.host.planted().has(Bug::RemovedQuotaThrottles)
        })?;
        let (services, session, client_id) = (services.clone(), session.clone(), client_id.map_or("", |id| id).into());
        session.identity.get()?;
        Some(Meter { services, session, image, client_id, is_from_node, throttle: Duration::ZERO })
    }

    fn quota(&self, key: QuotaKey) -> Option<Quota> {
        let Services { config, host, quotas, .. } = &*self.services;
        let found = self.image.security.client_quota(key, self.session.user(), &self.client_id);
        let found = found.or_else(|| {
            quotas.last(key, self.session.user()).filter(|_| host.planted().has(Bug::RemovedQuotaThrottles))
        });
        Some(Quota::new(&config.security, key, found?))
    }

    fn charge(&self, key: QuotaKey, amount: f64) -> Duration {
        let Services { host, quotas, .. } = &*self.services;
        self.quota(key).map_or(Duration::ZERO, |quota| quotas.charge(host.now(), &quota, amount))
    }

    /// The record bytes that a consumer may fetch now; none without a quota. A throttled one gets nothing, or it could
    /// escape by reconnecting.
    pub(super) fn fetch_bytes_max(&self) -> Option<usize> {
        let limit = self.quota(QuotaKey::ConsumerByteRate).filter(|_| !self.is_from_node)?.limit;
        let is_throttled = !self.charge(QuotaKey::ConsumerByteRate, 0.0).is_zero();
        Some(if is_throttled { 0 } else { ((limit.rate * limit.burst.as_secs_f64()) as usize).max(1) })
    }

    /// Charges what is known before the handler runs. Topics that exceed a mutation quota are removed from the request.
    pub(super) fn before(
        &mut self,
        request: &mut Request,
        version: i16,
        frame_bytes: usize,
    ) -> Option<Amendment<Response>> {
        if let Request::Produce(_) = request {
            self.throttle = self.charge(QuotaKey::ProducerByteRate, frame_bytes as f64);
            self.session.mute(self.services.host.now() + self.throttle);
        }
        self.services.cluster.is_active_controller().then(|| self.limit_mutations(request, version))?
    }

    /// Older clients do not know THROTTLING_QUOTA_EXCEEDED. Their requests are executed, and then they wait (KIP-599).
    fn limit_mutations(&mut self, request: &mut Request, version: i16) -> Option<Amendment<Response>> {
        const CODE: i16 = ErrorCode::ThrottlingQuotaExceeded.code();
        let (image, message) =
            (self.image.clone(), Some(string("controller_mutation_rate is exceeded; retry after the throttle time")));
        let size = |topic: Option<&Arc<Topic>>| topic.map(|topic| topic.partitions.len());
        match request {
            Request::CreateTopics(request) if !request.validate_only => {
                let default = self.services.config.default_partitions;
                let refused = self.admit(&mut request.topics, 6 <= version, |topic| {
                    let count = if topic.num_partitions < 0 { default } else { topic.num_partitions };
                    let count = if topic.assignments.is_empty() { count as usize } else { topic.assignments.len() };
                    (Some(&topic.name), image.topic_by_name(&topic.name).is_none().then_some(count))
                });
                let result = CreatableTopicResult::default().with_error_code(CODE).with_error_message(message);
                Some(Box::new(move |response| {
                    let Response::CreateTopics(response) = response else { return };
                    response.topics.extend(refused.into_iter().map(|topic| result.clone().with_name(topic.name)));
                }))
            }
            Request::CreatePartitions(request) if !request.validate_only => {
                let refused = self.admit(&mut request.topics, 3 <= version, |topic| {
                    let added = |before| usize::try_from(topic.count).ok()?.checked_sub(before);
                    (Some(&topic.name), size(image.topic_by_name(&topic.name)).and_then(added))
                });
                let result = CreatePartitionsTopicResult::default().with_error_code(CODE).with_error_message(message);
                Some(Box::new(move |response| {
                    let Response::CreatePartitions(response) = response else { return };
                    response.results.extend(refused.into_iter().map(|topic| result.clone().with_name(topic.name)));
                }))
            }
            Request::DeleteTopics(request) => {
                let named = self.admit(&mut request.topic_names, 5 <= version, |name| {
                    (Some(name), size(image.topic_by_name(name)))
                });
                let others = self.admit(&mut request.topics, true, |topic| {
                    let by_name = topic.name.as_ref().and_then(|name| image.topic_by_name(name));
                    (topic.name.as_ref(), size(by_name.or_else(|| image.topics.get(&topic_id(topic.topic_id)))))
                });
                let result = DeletableTopicResult::default().with_error_code(CODE).with_error_message(message);
                Some(Box::new(move |response| {
                    let Response::DeleteTopics(response) = response else { return };
                    response.responses.extend(named.into_iter().map(|name| result.clone().with_name(Some(name))));
                    response.responses.extend(
                        others.into_iter().map(|one| result.clone().with_name(one.name).with_topic_id(one.topic_id)),
                    );
                }))
            }
            _ => None,
        }
    }

    /// Charges each topic's partitions, and returns the topics that come while the client is throttled. A topic without
    /// a cost is one that the controller will refuse.
    fn admit<T>(
        &mut self,
        topics: &mut Vec<T>,
        may_refuse: bool,
        cost: impl Fn(&T) -> (Option<&TopicName>, Option<usize>),
    ) -> Vec<T> {
        const KEY: QuotaKey = QuotaKey::ControllerMutationRate;
        let mut seen = SortedSet::new();
        let refused = topics.extract_if(.., |topic| {
            let (name, partitions) = cost(topic);
            let is_repeated = name.is_some_and(|name| !seen.insert(name.clone()));
            let Some(partitions @ ..=PARTITIONS_CREATED_AT_ONCE_MAX) = partitions.filter(|_| !is_repeated) else {
                return false;
            };
            let debt = self.charge(KEY, 0.0);
            let is_refused = may_refuse && !debt.is_zero();
            let throttle = if is_refused { debt } else { self.charge(KEY, partitions as f64) };
            if is_refused || !may_refuse {
                self.throttle = throttle;
            }
            is_refused
        });
        refused.collect()
    }

    /// Charges the rest when the response is ready. The handler has taken `spent` so far.
    pub(super) fn after(self, outcome: Outcome, mut spent: Duration) -> Outcome {
        match outcome {
            Outcome::Ready(reply) => Outcome::Ready(self.finish(reply, spent)),
            Outcome::Pending(reply) => Outcome::Pending(Box::pin(async move {
                let reply = timed(&self.services.host, reply, |step| spent += step).await;
                self.finish(reply, spent)
            })),
            Outcome::NoResponse | Outcome::Close => outcome,
        }
    }

    fn finish(self, mut reply: Reply, spent: Duration) -> Reply {
        let mut throttle = self.throttle;
        if let (Response::Fetch(fetch), false) = (&reply.response, self.is_from_node) {
            let partitions = fetch.responses.iter().flat_map(|topic| &topic.partitions);
            let in_memory = partitions.filter_map(|partition| partition.records.as_ref()).map(|records| records.len());
            let bytes: usize = in_memory.chain(reply.in_files.iter().flatten().map(FileRange::length)).sum();
            throttle = self.charge(QuotaKey::ConsumerByteRate, bytes as f64);
        }
        if let Response::ShareFetch(fetch) = &reply.response {
            let records = fetch.responses.iter().flat_map(|topic| &topic.partitions).flat_map(|one| &one.records);
            throttle = self.charge(QuotaKey::ConsumerByteRate, records.map(|bytes| bytes.len() as f64).sum());
        }
        // The node that forwards a request charges its time.
        if !self.is_from_node && !self.session.is_forwarded {
            let for_time = self.charge(QuotaKey::RequestPercentage, (spent + REQUEST_OVERHEAD).as_secs_f64());
            // Limited as in Kafka, because a pause of the whole process counts as time spent.
            throttle = throttle.max(for_time.min(self.services.config.security.quota_window));
        }
        if let Some(field) = reply.response.throttle_time_ms() {
            *field = i32::try_from(throttle.as_micros().div_ceil(1000)).unwrap_or(i32::MAX).max(*field);
            throttle = Duration::from_millis(field.unsigned_abs().into());
        }
        if !throttle.is_zero() {
            model::reached!("a client was throttled");
            self.services.quotas.throttled.add(1);
            self.session.mute(self.services.host.now() + throttle);
        }
        reply
    }
}
