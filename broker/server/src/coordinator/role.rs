//! What a role needs to have its decisions kept by a partition: groups and transactions are two of them.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use host::Host;
use model::{BatchHeader, LeaderEpoch, Marker, Planted, ProducerId, Time, Timestamp};
use protocol::records::Record;
use roles::controller::Image;
use roles::group::Name;
use roles::replica::Ticket;

use crate::config::Config;
use crate::node::Node;

/// When a step happens, its share of chance, and the cluster as it is then.
#[derive(Clone, Copy)]
pub(super) struct Moment<'a> {
    pub(super) now: Time,
    pub(super) clock: Timestamp,
    pub(super) chance: u128,
    pub(super) cluster: &'a Image,
}

/// What a role has decided, in order.
pub(super) enum Decision<R: Role> {
    Append {
        /// The name that it is about.
        of: Name,
        record: Record,
        /// The producer in whose transaction it counts.
        writer: Option<(ProducerId, i16)>,
    },
    /// A producer's transaction ends here.
    End { of: Vec<Name>, marker: Marker },
    /// To be done once all that was appended of this name is committed.
    Do { of: Name, deed: R::Deed },
    Reply {
        ticket: Ticket,
        answer: Result<R::Answer, R::Refusal>,
        /// The answer rests on all that was appended of this name so far; none: on nothing.
        of: Option<Name>,
    },
}

pub(super) trait Role: Send + Sized + 'static {
    type Ask: Send + 'static;
    type Answer: Send + 'static;
    type Refusal: Send + 'static;
    /// What it hears beside questions.
    type News: Send + 'static;
    /// What is done for it outside of the log. That it is done is news.
    type Deed: Send + 'static;
    /// Kept from record to record while a log is taken in.
    type Reading: Default + Send;

    fn new(config: &Config, planted: Planted, now: Time) -> Self;

    /// Takes in a record of the log.
    ///
    /// # Errors
    /// Says why it makes no sense.
    fn replay(&mut self, batch: &BatchHeader, record: &Record, reading: &mut Self::Reading) -> Result<(), String>;

    fn replay_marker(&mut self, marker: &Marker);

    /// Records of the log are lost at this place.
    fn replay_gap(&mut self);

    /// What the gaps may have cost, and what the operator can do: a sentence each. Asked before [`Role::begin`].
    fn risks(&self) -> Vec<String>;

    /// The log is taken in.
    fn begin(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Self>>);

    fn deadline(&self) -> Time;

    /// May the answer need a record? Without one it can be given at any time.
    fn may_write(ask: &Self::Ask) -> bool;

    fn ask(&mut self, moment: Moment<'_>, ticket: Ticket, ask: Box<Self::Ask>, out: &mut Vec<Decision<Self>>);

    fn hear(&mut self, moment: Moment<'_>, news: Self::News, out: &mut Vec<Decision<Self>>);

    fn tick(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Self>>);

    /// Does it know what `told` does, which knows the log alone?
    fn is_as_told(&self, told: &Self) -> bool;

    /// Does a deed, as the leader of `epoch`, for as long as it takes.
    fn act<H: Host>(
        node: Arc<Node<H>>,
        epoch: LeaderEpoch,
        deed: Self::Deed,
    ) -> Pin<Box<dyn Future<Output = Self::News> + Send>>;
}
