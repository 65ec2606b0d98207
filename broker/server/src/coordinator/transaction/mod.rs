//! The transaction coordinator as a [`Role`], with its state in `__transaction_state`.

pub(crate) mod markers;
mod records;

use std::pin::Pin;
use std::sync::Arc;

use config::Config;
use config::transactions::TransactionConfig;
use host::Host;
use model::{BatchHeader, Event, LeaderEpoch, Planted, Time};
use protocol::records::Record;
use roles::controller::Image;
use roles::footprint::{Footprint, Growth};
use roles::group::Name;
use roles::replica::Ticket;
use roles::transaction::{self, Answer, Ask, Input, Markers, Output, Refusal, Settings, State, Status, Transactions};

use super::role::{Decision, InternalTopic, Kind, Moment, ResultFilter, Role};
use super::{Coordinators, TRANSACTIONS_TOPIC};

impl Role for Transactions {
    const KIND: Kind = Kind {
        topic: TRANSACTIONS_TOPIC,
        key_type: 1,
        new_topic: |config| {
            let TransactionConfig { partitions, replication_factor, segment_bytes, in_sync_min, .. } =
                config.transactions;
            InternalTopic { partitions, replication_factor, segment_bytes, in_sync_min }
        },
    };

    type Request = Ask;
    type Response = Answer;
    type Error = Refusal;
    /// Markers that have been committed in all their partitions.
    type Event = Markers;
    type Effect = Markers;
    type ReplayState = ();

    fn new(config: &Config, planted: Planted, now: Time) -> Transactions {
        let TransactionConfig { timeout_max, id_expiration: expiration, .. } = config.transactions;
        let settings = Settings { timeout_max, expiration, planted };
        Transactions::new(settings, now)
    }

    fn key(request: &Ask) -> Option<&str> {
        request.id().map(|id| &**id)
    }

    fn replay(&mut self, _: &BatchHeader, record: &Record, (): &mut ()) -> Result<(), String> {
        if let Some(record) = records::decode(record)? {
            self.replay(record);
        }
        Ok(())
    }

    fn replay_gap(&mut self) {
        self.replay_gap();
    }

    fn risks(&self) -> Vec<String> {
        let risk = |(id, state): (&Name, &State)| {
            let State { producer, status, partitions, .. } = state;
            let outcome = match status {
                Status::Ongoing => {
                    "is aborted; if its commit was among the skipped records, some partitions may have committed it"
                }
                Status::PrepareCommit => {
                    "is committed; if the next transaction began in the skipped records, part of it may be \
                     committed too"
                }
                Status::PrepareAbort => "is aborted",
                Status::Empty | Status::CompleteCommit | Status::CompleteAbort => {
                    return format!(
                        "transactional id {id:?} (producer {producer}) may have lost its state and is expired"
                    );
                }
            };
            format!(
                "transactional id {id:?} (producer {producer}) may have lost its state and is fenced: its \
                 transaction in {partitions:?} {outcome}"
            )
        };
        let hanging = "a transaction that was recorded only in the skipped records stays open and blocks \
                       read_committed consumers; find and abort it with `broker transaction hanging`";
        self.in_doubt().map(risk).chain([hanging.into()]).collect()
    }

    fn begin(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Transactions>>) {
        let mut outputs = Vec::new();
        self.take_over(roles::transaction::Moment { now: moment.now, clock: moment.clock }, &mut outputs);
        decide(moment, outputs, out);
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.deadline())
    }

    fn may_write(request: &Ask) -> bool {
        request.may_write()
    }

    /// A deposed coordinator lacks the producer's latest epoch and partitions.
    fn needs_confirmation(request: &Ask) -> ResultFilter<Self> {
        fn refuses_producer(result: Result<&Answer, &Refusal>) -> bool {
            match result {
                Ok(Answer::Verified(has)) => has.contains(&false),
                Err(Refusal::Fenced | Refusal::UnknownProducer | Refusal::InvalidState) => true,
                _ => false,
            }
        }
        match request {
            // In version 1 all transactions of a producer have one epoch. What looks like a retry to a deposed
            // coordinator may be the commit of a later transaction, which its successor will abort.
            Ask::End { .. } => |result| result == Ok(&Answer::Done) || refuses_producer(result),
            _ => refuses_producer,
        }
    }

    fn on_request(
        &mut self,
        moment: Moment<'_>,
        ticket: Ticket,
        request: Box<Ask>,
        out: &mut Vec<Decision<Transactions>>,
    ) {
        step(self, moment, Input::Asked { ticket, ask: request }, out);
    }

    fn on_event(&mut self, moment: Moment<'_>, markers: Markers, out: &mut Vec<Decision<Transactions>>) {
        step(self, moment, Input::Marked(markers), out);
    }

    fn tick(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Transactions>>) {
        step(self, moment, Input::Tick, out);
    }

    fn matches_replay(&self, replayed: &Transactions) -> bool {
        self.is_as_told(replayed)
    }

    fn footprint(&self) -> Footprint {
        self.footprint()
    }

    fn growth(&self, _: &Image, request: &Ask) -> Growth {
        self.growth(request)
    }

    fn fields(&self) -> model::StateFields {
        self.fields()
    }

    fn perform<H: Host>(
        coordinators: Arc<Coordinators<H>>,
        epoch: LeaderEpoch,
        markers: Markers,
    ) -> Pin<Box<dyn Future<Output = Markers> + Send>> {
        Box::pin(async move {
            let Markers { producer, epoch: producer_epoch, bumps_epoch, is_commit, .. } = markers;
            let (coordinator_epoch, keeps_epoch) = (epoch.0, !bumps_epoch);
            coordinators.host.witness(Event::TransactionDecided {
                producer,
                producer_epoch,
                coordinator_epoch,
                keeps_epoch,
                is_commit,
            });
            markers::write(&coordinators, epoch, &markers).await;
            markers
        })
    }
}

fn step(transactions: &mut Transactions, moment: Moment<'_>, input: Input, out: &mut Vec<Decision<Transactions>>) {
    let mut outputs = Vec::new();
    transactions.step(transaction::Moment { now: moment.now, clock: moment.clock }, input, &mut outputs);
    decide(moment, outputs, out);
}

fn decide(moment: Moment<'_>, outputs: Vec<Output>, out: &mut Vec<Decision<Transactions>>) {
    out.extend(outputs.into_iter().map(|output| match output {
        Output::Append(record) => {
            let of = record.id.clone();
            Decision::Append { of, record: records::encode(&record, moment.clock), writer: None }
        }
        Output::Mark(markers) => Decision::Perform { of: markers.id.clone(), effect: markers },
        Output::Reply { ticket, answer, of } => Decision::Reply { ticket, response: answer, of },
        Output::Witness(event) => Decision::Witness(event),
    }));
}
