//! The interface between a coordinator's state machine and the [shard](super::shard) that replicates it.

use std::pin::Pin;
use std::sync::Arc;

use config::Config;
use host::Host;
use model::{BatchHeader, Event, LeaderEpoch, Marker, Planted, ProducerId, StateField, StateFields, Time, Timestamp};
use protocol::records::Record;
use roles::controller::Image;
use roles::footprint::{Footprint, Growth};
use roles::group::Name;
use roles::replica::Ticket;

use super::Coordinators;

/// What the rest of the broker needs to know of a kind of coordinator.
pub(crate) struct Kind {
    pub(crate) topic: &'static str,
    /// The key type by which FindCoordinator asks for it.
    pub(crate) key_type: i8,
    /// How its topic is created on first use.
    pub(crate) new_topic: fn(&Config) -> InternalTopic,
}

/// The controller chooses what is `None`.
pub(crate) struct InternalTopic {
    pub(crate) partitions: i32,
    pub(crate) replication_factor: Option<i16>,
    pub(crate) segment_bytes: i32,
    pub(crate) in_sync_min: Option<i16>,
}

/// The inputs that every step has: time, randomness and the cluster's metadata.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'a> {
    pub(super) now: Time,
    pub(super) clock: Timestamp,
    pub(super) chance: u128,
    pub(super) cluster: &'a Image,
}

/// An output of a role. `of` is the key (group id or transactional id) that it concerns.
pub(crate) enum Decision<R: Role> {
    Append {
        of: Name,
        record: Record,
        /// The producer whose transaction the record belongs to.
        writer: Option<(ProducerId, i16)>,
    },
    /// Ends a producer's transaction in this partition.
    End { of: Vec<Name>, marker: Marker },
    /// Performed once all earlier records of this key are committed.
    Perform { of: Name, effect: R::Effect },
    /// Sent once all earlier records of this key are committed; at once if there is no key.
    Reply { ticket: Ticket, response: Result<R::Response, R::Error>, of: Option<Name> },
    /// Reported in the trace.
    Witness(Event),
}

pub(crate) type ResultFilter<R> = fn(Result<&<R as Role>::Response, &<R as Role>::Error>) -> bool;

pub(crate) trait Role: Send + Sized + 'static {
    const KIND: Kind;

    type Request: Send + 'static;
    type Response: Send + 'static;
    type Error: Send + 'static;
    /// An input that is not a request.
    type Event: Send + 'static;
    /// Work outside the log. Its completion comes back as an event.
    type Effect: Send + 'static;
    /// Kept from record to record during a replay.
    type ReplayState: Default + Send;

    fn new(config: &Config, planted: Planted, now: Time) -> Self;

    /// The key that decides which partition a request goes to.
    fn key(request: &Self::Request) -> Option<&str>;

    /// False if the request can be served while the partition cannot be written.
    fn may_write(request: &Self::Request) -> bool;

    /// The results of this request that a deposed coordinator must not send, above all errors that clients do not
    /// retry. They wait until its leadership is confirmed.
    fn needs_confirmation(request: &Self::Request) -> ResultFilter<Self>;

    /// The event for deleted topics, if this role keeps state about topics.
    fn topics_deleted(_topics: &[Name]) -> Option<Self::Event> {
        None
    }

    /// The event for a new `metadata.version`, if the records of this role depend on it.
    fn level_changed() -> Option<Self::Event> {
        None
    }

    /// Applies a record of the log.
    ///
    /// # Errors
    /// Why the record cannot be decoded.
    fn replay(&mut self, batch: &BatchHeader, record: &Record, state: &mut Self::ReplayState) -> Result<(), String>;

    fn replay_marker(&mut self, _marker: &Marker) {}

    /// Records are lost at this point of the log.
    fn replay_gap(&mut self);

    /// What the gaps may have cost and what the operator can do, a sentence each. Called before [`Role::begin`].
    fn risks(&self) -> Vec<String>;

    /// True if this state equals that of `replayed`, which was built from the log alone.
    fn matches_replay(&self, replayed: &Self) -> bool;

    /// An estimate of the memory that the state takes.
    fn footprint(&self) -> Footprint;

    /// What a request that may write would add to that.
    fn growth(&self, cluster: &Image, request: &Self::Request) -> Growth;

    /// The state as text.
    fn fields(&self) -> StateFields;

    /// Whether a replay of the log must give this field the value that it has now.
    fn is_logged(&self, _field: &StateField) -> bool {
        true
    }

    /// The replay is complete.
    fn begin(&mut self, _moment: Moment<'_>, _out: &mut Vec<Decision<Self>>) {}

    /// When [`Role::tick`] is due, if the role has timers.
    fn deadline(&self) -> Option<Time> {
        None
    }

    fn on_request(
        &mut self,
        moment: Moment<'_>,
        ticket: Ticket,
        request: Box<Self::Request>,
        out: &mut Vec<Decision<Self>>,
    );

    fn on_event(&mut self, moment: Moment<'_>, event: Self::Event, out: &mut Vec<Decision<Self>>);

    fn tick(&mut self, _moment: Moment<'_>, _out: &mut Vec<Decision<Self>>) {}

    /// Performs an effect as the leader of `epoch`, retrying until it succeeds.
    fn perform<H: Host>(
        coordinators: Arc<Coordinators<H>>,
        epoch: LeaderEpoch,
        effect: Self::Effect,
    ) -> Pin<Box<dyn Future<Output = Self::Event> + Send>>;
}
