//! Invariants of authentication, authorization and quotas. They compare what guests have seen with a naive model.

mod access_follows_the_acls;
mod logins_are_valid;
mod policy;
mod quotas_hold;
mod security_changes_take_effect;

pub(super) use access_follows_the_acls::AccessFollowsTheAcls;
pub(super) use logins_are_valid::LoginsAreValid;
pub(super) use quotas_hold::QuotasHold;
pub(super) use security_changes_take_effect::SecurityChangesTakeEffect;
