//! Invariants of transactions and idempotent producers.

mod a_transaction_has_one_decision;
mod ids_expire_only_when_idle;
mod producer_state_is_its_rebuild;
mod transactions_are_decided_in_time;
mod transactions_are_what_the_log_tells;
mod transactions_have_their_own_records;

pub(super) use a_transaction_has_one_decision::ATransactionHasOneDecision;
pub(super) use ids_expire_only_when_idle::IdsExpireOnlyWhenIdle;
pub(super) use producer_state_is_its_rebuild::ProducerStateIsItsRebuild;
pub(super) use transactions_are_decided_in_time::TransactionsAreDecidedInTime;
pub(super) use transactions_are_what_the_log_tells::TransactionsAreWhatTheLogTells;
pub(super) use transactions_have_their_own_records::TransactionsHaveTheirOwnRecords;
