//! The fetcher's side of a fetch session (KIP-227). It tracks what the leader knows, so that requests carry only
//! changes.
//!
//! ```text
//!   ask: everything, epoch 0 ──▶ answered: the session's id ──▶ ask: what changed, epoch 1, 2, … ──▶ answered
//!            ▲                                                               │
//!            └─────────────────── refused, or never answered ────────────────┘
//! ```

use std::collections::BTreeMap;

use protocol::ErrorCode;

/// Session id of a sessionless response.
const NO_SESSION: i32 = 0;
/// Epoch of a full fetch request.
const FIRST_EPOCH: i32 = 0;

/// `K` identifies a partition, and `V` holds its fetch parameters.
#[derive(Debug)]
pub struct FetchSession<K, V> {
    id: i32,
    /// Of the next request.
    epoch: i32,
    /// Epoch of the request in flight.
    asked: i32,
    sent: BTreeMap<K, V>,
    /// How many requests the leader served without a session.
    declined: usize,
}

/// The session fields and partitions of one request.
#[derive(Debug, PartialEq, Eq)]
pub struct Ask<K, V> {
    /// The request's `session_id`; 0 without a session.
    pub id: i32,
    /// The request's `session_epoch`; 0 opens a session.
    pub epoch: i32,
    /// Added or changed partitions.
    pub named: Vec<(K, V)>,
    /// No longer wanted.
    pub forgotten: Vec<K>,
}

impl<K, V> Default for FetchSession<K, V> {
    fn default() -> Self {
        FetchSession { id: NO_SESSION, epoch: FIRST_EPOCH, asked: FIRST_EPOCH, sent: BTreeMap::new(), declined: 0 }
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> FetchSession<K, V> {
    /// Builds the request that makes the leader's session equal to `wanted`. Unless
    /// [`answered`](FetchSession::answered) follows, the leader's state is unknown, so the next request is a full fetch
    /// that closes the session.
    pub fn ask(&mut self, wanted: &BTreeMap<K, V>) -> Ask<K, V> {
        self.asked = std::mem::replace(&mut self.epoch, FIRST_EPOCH);
        if self.asked == FIRST_EPOCH {
            self.sent.clone_from(wanted);
            let mut named: Vec<_> = wanted.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
            // Without a session the leader reads in request order, so a busy first partition could fill every response.
            named.rotate_left(self.declined % wanted.len().max(1));
            return Ask { id: self.id, epoch: FIRST_EPOCH, named, forgotten: Vec::new() };
        }
        let forgotten: Vec<K> = self.sent.keys().filter(|key| !wanted.contains_key(key)).cloned().collect();
        forgotten.iter().for_each(|key| drop(self.sent.remove(key)));
        let changed = wanted.iter().filter(|(key, value)| self.sent.get(key) != Some(value));
        let named: Vec<(K, V)> = changed.map(|(key, value)| (key.clone(), value.clone())).collect();
        self.sent.extend(named.iter().cloned());
        Ask { id: self.id, epoch: self.asked, named, forgotten }
    }

    /// Records the response to the last request. False if it only reports a session error.
    pub fn answered(&mut self, error: Option<ErrorCode>, id: i32) -> bool {
        let is_refused = matches!(
            error,
            Some(
                ErrorCode::FetchSessionIdNotFound
                    | ErrorCode::InvalidFetchSessionEpoch
                    | ErrorCode::FetchSessionTopicIdError
            )
        );
        match error {
            None => {
                self.id = id;
                self.declined = self.declined.wrapping_add(usize::from(id == NO_SESSION));
                self.epoch = if id == NO_SESSION { FIRST_EPOCH } else { self.asked.checked_add(1).unwrap_or(1) };
            }
            Some(ErrorCode::FetchSessionIdNotFound) => self.id = NO_SESSION,
            Some(_) => {}
        }
        if is_refused {
            model::reached!("a fetch session was refused, and begun anew");
        }
        !is_refused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted<const N: usize>(partitions: [(char, u32); N]) -> BTreeMap<char, u32> {
        BTreeMap::from(partitions)
    }

    fn begun() -> FetchSession<char, u32> {
        let mut session = FetchSession::default();
        let ask = session.ask(&wanted([('a', 1), ('b', 2)]));
        assert_eq!(ask, Ask { id: 0, epoch: 0, named: vec![('a', 1), ('b', 2)], forgotten: vec![] });
        assert!(session.answered(None, 77));
        session
    }

    #[test]
    fn unchanged_partitions_are_not_listed_again() {
        let mut session = begun();
        let ask = session.ask(&wanted([('a', 1), ('b', 3), ('c', 1)]));
        assert_eq!(ask, Ask { id: 77, epoch: 1, named: vec![('b', 3), ('c', 1)], forgotten: vec![] });
        assert!(session.answered(None, 77));
        let ask = session.ask(&wanted([('a', 1), ('b', 3), ('c', 1)]));
        assert_eq!(ask, Ask { id: 77, epoch: 2, named: vec![], forgotten: vec![] });
    }

    #[test]
    fn a_rewound_partition_is_listed_and_a_removed_one_is_forgotten_once() {
        let mut session = begun();
        let ask = session.ask(&wanted([('a', 0)]));
        assert_eq!(ask, Ask { id: 77, epoch: 1, named: vec![('a', 0)], forgotten: vec!['b'] });
        session.answered(None, 77);
        assert_eq!(session.ask(&wanted([('a', 0)])).forgotten, vec![]);
        session.answered(None, 77);
        assert_eq!(session.ask(&wanted([('a', 0), ('b', 2)])).named, vec![('b', 2)]);
    }

    #[test]
    fn a_lost_response_closes_the_session_and_causes_a_full_fetch() {
        let mut session = begun();
        session.ask(&wanted([('a', 5)]));
        let ask = session.ask(&wanted([('a', 5)]));
        assert_eq!(ask, Ask { id: 77, epoch: 0, named: vec![('a', 5)], forgotten: vec![] });
        session.answered(None, 78);
        assert_eq!(
            session.ask(&wanted([('a', 6)])),
            Ask { id: 78, epoch: 1, named: vec![('a', 6)], forgotten: vec![] }
        );
    }

    #[test]
    fn a_leader_that_keeps_no_session_gets_a_full_fetch_each_time() {
        let mut session = begun();
        session.ask(&wanted([('a', 5)]));
        session.answered(None, NO_SESSION);
        assert_eq!(session.ask(&wanted([('a', 5)])), Ask { id: 0, epoch: 0, named: vec![('a', 5)], forgotten: vec![] });
    }

    #[test]
    fn without_a_session_each_partition_comes_first_in_turn() {
        let mut session = FetchSession::default();
        let mut next_order = || {
            let ask = session.ask(&wanted([('a', 1), ('b', 1), ('c', 1)]));
            session.answered(None, NO_SESSION);
            ask.named.iter().map(|(key, _)| *key).collect::<String>()
        };
        assert_eq!([(); 4].map(|()| next_order()), ["abc", "bca", "cab", "abc"]);
    }

    #[test]
    fn a_refused_session_is_reset_and_an_unknown_one_is_not_closed_again() {
        for (code, id) in [(ErrorCode::FetchSessionIdNotFound, 0), (ErrorCode::InvalidFetchSessionEpoch, 77)] {
            let mut session = begun();
            session.ask(&wanted([('a', 1)]));
            assert!(!session.answered(Some(code), 0));
            assert_eq!(
                session.ask(&wanted([('a', 1)])),
                Ask { id, epoch: 0, named: vec![('a', 1)], forgotten: vec![] }
            );
        }
        let mut session = begun();
        session.ask(&wanted([('a', 1)]));
        assert!(session.answered(Some(ErrorCode::UnknownServerError), 0), "no word on the session");
    }

    #[test]
    fn session_epochs_wrap_around_to_one() {
        let mut session = begun();
        session.epoch = i32::MAX;
        assert_eq!(session.ask(&wanted([])).epoch, i32::MAX);
        session.answered(None, 77);
        assert_eq!(session.ask(&wanted([])).epoch, 1);
    }
}
