//! The model of a transactional id, and of the offset that its transactions commit (KIP-98, KIP-360, KIP-447, KIP-890).

use evidence::episode::{Call, Fields, Subject, failure, list, success};
use model::sorted::SortedSet;

use super::search::{Context, Timer};
use super::{GROUPS, fetched, partition_of};

#[derive(Clone, Default, PartialEq)]
pub(super) struct Transaction {
    /// None before the first InitProducerId.
    epoch: Option<i16>,
    /// The epoch from which a producer may still continue.
    last_epoch: Option<i16>,
    status: Status,
    /// Of `__consumer_offsets`.
    partitions: SortedSet<i32>,
    offset: Option<i64>,
    pending: Option<Pending>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Status {
    #[default]
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

/// An offset whose marker has not reached the group's coordinator.
#[derive(Clone, Copy, PartialEq)]
struct Pending {
    epoch: i16,
    /// None once a later commit or a deletion has replaced it.
    offset: Option<i64>,
    /// OffsetFetch with `require_stable` is refused.
    is_visible: bool,
}

type Outcome = Result<Fields, &'static str>;

fn bumps_epoch(context: &Context<'_>) -> bool {
    context.episode.subject == Subject::Transaction { bumps_epoch: true }
}

impl Transaction {
    pub(super) fn request(&mut self, call: &Call, context: &mut Context<'_>) -> Fields {
        let outcome = match *call {
            Call::InitProducerId { epoch } => self.init(epoch, context),
            Call::AddOffsetsToTxn { epoch, ref group } => self.add(epoch, group, context),
            Call::TxnOffsetCommit { epoch, offset } => self.stage(epoch, offset, context).inspect_err(|_| {
                let may_be_repeated = context.world.has_rare_paths || context.world.faults.changed_at.is_some();
                if may_be_repeated && bumps_epoch(context) && self.epoch <= Some(epoch) {
                    context.allow(Timer::LateAddition(epoch));
                }
            }),
            Call::EndTxn { epoch, is_commit } => self.end(epoch, is_commit, context),
            Call::OffsetCommit { offset, .. } => {
                self.offset = Some(offset);
                self.pending = self.pending.map(|pending| Pending { offset: None, ..pending });
                Ok(success([]))
            }
            Call::OffsetDelete if self.offset.is_none() && self.pending.is_none_or(|one| !one.is_visible) => {
                context.any(&[Ok(success([])), Err("GroupIdNotFound")])
            }
            Call::OffsetDelete => {
                self.offset = None;
                self.pending = self.pending.map(|pending| Pending { offset: None, is_visible: false, ..pending });
                Ok(success([]))
            }
            Call::OffsetFetch { require_stable: true } if self.pending.is_some_and(|one| one.is_visible) => {
                Err("UnstableOffsetCommit")
            }
            Call::OffsetFetch { .. } => Ok(fetched(self.offset)),
            _ => self.describe(context),
        };
        outcome.unwrap_or_else(failure)
    }

    pub(super) fn expire(&mut self, timer: Timer, context: &mut Context<'_>) {
        let is_commit = self.status == Status::PrepareCommit;
        match timer {
            Timer::Transaction => self.abort(context),
            Timer::LateAddition(epoch) => _ = self.add(epoch, &context.episode.name, context),
            Timer::Marker => {
                self.offset = self.pending.take().and_then(|one| one.offset).filter(|_| is_commit).or(self.offset);
                context.allow(Timer::Completion);
            }
            _ => {
                self.status = if is_commit { Status::CompleteCommit } else { Status::CompleteAbort };
                self.partitions.clear();
            }
        }
    }

    fn check_not_completing(&self) -> Result<(), &'static str> {
        let is_completing = matches!(self.status, Status::PrepareCommit | Status::PrepareAbort);
        if is_completing { Err("ConcurrentTransactions") } else { Ok(()) }
    }

    fn check_epoch(&self, epoch: i16) -> Result<(), &'static str> {
        if self.epoch == Some(epoch) { Ok(()) } else { Err("ProducerFenced") }
    }

    fn producer(&self) -> Fields {
        success([("producer_id", &"the first"), ("producer_epoch", &self.epoch.unwrap_or(-1))])
    }

    fn init(&mut self, known: Option<i16>, context: &mut Context<'_>) -> Outcome {
        self.check_not_completing()?;
        if self.status == Status::Ongoing {
            self.abort(context);
            return Err("ConcurrentTransactions");
        }
        if known.is_none() || known == self.epoch {
            (self.epoch, self.last_epoch) = (Some(self.epoch.map_or(0, |epoch| epoch + 1)), known);
        } else if known != self.last_epoch {
            return Err("ProducerFenced");
        }
        self.status = Status::Empty;
        Ok(self.producer())
    }

    fn add(&mut self, epoch: i16, group: &str, context: &mut Context<'_>) -> Outcome {
        self.check_not_completing()?;
        self.check_epoch(epoch)?;
        if std::mem::replace(&mut self.status, Status::Ongoing) != Status::Ongoing {
            context.start(Timer::Transaction, context.episode.timeout..=context.episode.timeout);
        }
        self.partitions.extend(partition_of(GROUPS, group, context.world).map(|id| id.index));
        Ok(success([]))
    }

    fn stage(&mut self, epoch: i16, offset: i64, context: &mut Context<'_>) -> Outcome {
        let (episode, world) = (context.episode, context.world);
        // The group's coordinator asks the transaction's only for the first offset of a transaction.
        if self.pending.is_none_or(|pending| pending.epoch != epoch) {
            let is_added =
                partition_of(GROUPS, &episode.name, world).is_some_and(|id| self.partitions.contains(&id.index));
            if self.check_epoch(epoch).is_err() {
                let allowed =
                    ["InvalidProducerEpoch", self.check_not_completing().err().unwrap_or("InvalidProducerEpoch")];
                return Err(context.any(&allowed));
            }
            self.check_not_completing()?;
            if bumps_epoch(context) {
                self.add(epoch, &episode.name, context)?;
            } else if !is_added {
                return Err("InvalidTxnState");
            }
        }
        self.pending = Some(Pending { epoch, offset: Some(offset), is_visible: true });
        Ok(success([]))
    }

    fn end(&mut self, epoch: i16, is_commit: bool, context: &mut Context<'_>) -> Outcome {
        let completed = if is_commit { Status::CompleteCommit } else { Status::CompleteAbort };
        if !bumps_epoch(context) {
            self.check_epoch(epoch)?;
            self.check_not_completing()?;
            match self.status {
                Status::Ongoing => self.decide(is_commit, context),
                status if status != completed => return Err("InvalidTxnState"),
                _ => {}
            }
            return Ok(success([]));
        }
        self.check_not_completing()?;
        if self.epoch == Some(epoch + 1) && matches!(self.status, Status::CompleteCommit | Status::CompleteAbort) {
            return if self.status == completed { Ok(self.producer()) } else { Err("InvalidTxnState") };
        }
        self.check_epoch(epoch)?;
        if is_commit && self.status != Status::Ongoing {
            // This broker first has the producer retry, since a commit can overtake its records.
            return Err(context.any(&["InvalidTxnState", "ConcurrentTransactions"]));
        }
        self.bump();
        self.decide(is_commit, context);
        Ok(self.producer())
    }

    /// The coordinator aborts, and fences the producer.
    fn abort(&mut self, context: &mut Context<'_>) {
        self.bump();
        self.decide(false, context);
    }

    fn bump(&mut self) {
        (self.last_epoch, self.epoch) = (self.epoch, self.epoch.map(|epoch| epoch + 1));
    }

    fn decide(&mut self, is_commit: bool, context: &mut Context<'_>) {
        self.status = if is_commit { Status::PrepareCommit } else { Status::PrepareAbort };
        context.cancel(Timer::Transaction);
        context.allow(Timer::Marker);
    }

    fn describe(&self, context: &Context<'_>) -> Outcome {
        self.epoch.ok_or("TransactionalIdNotFound")?;
        let mut fields = success([
            ("transaction_state", &format!("{:?}", self.status)),
            ("transaction_timeout_ms", &context.episode.timeout.as_millis()),
            ("topics", &list(self.partitions.iter().map(|index| format!("{GROUPS}/{index}")))),
        ]);
        fields.extend(self.producer());
        Ok(fields)
    }
}
