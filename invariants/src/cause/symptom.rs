//! Notes of links that say where a failure shows, not what produced it. A chain that ends with one has found no cause.

pub(super) const SHOWS: &str = "the failure shows here";
pub(super) const WRONG_RESPONSE: &str = "a client gets the response that is wrong";
pub(super) const WAIT: &str = "the wait begins here";
pub(super) const LAST_STEP: &str = "the last thing that this replica does";
pub(super) const UNCONFIRMED: &str = "this request is never confirmed";
pub(super) const LAST_START: &str = "the last start of a server before the operator gives up";
pub(super) const WRONG_RESUME: &str = "a member resumes at the wrong offset";
pub(super) const UNSETTLED: &str = "the partition stays in this state";

pub(super) const ALL: &[&str] =
    &[SHOWS, WRONG_RESPONSE, WAIT, LAST_STEP, UNCONFIRMED, LAST_START, WRONG_RESUME, UNSETTLED];
