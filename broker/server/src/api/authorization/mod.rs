//! Authorization. The dispatcher passes every request through its [`Guarded`] implementation before its handler, so an
//! API without one does not compile. The operations come from the API's row in the table of `protocol`.
//!
//! A guard removes the resources that the client may not use, and adds their errors to the response. It runs before
//! anything is looked up, so a hidden resource and a missing one get the same response.

mod access;
mod admin;
mod cluster;
mod groups;
mod records;
mod share;
mod streams;
mod transactions;

use std::collections::btree_map::{BTreeMap, Entry};

use protocol::{ErrorCode, Resource};

pub(super) use self::access::unchecked_api;
pub(crate) use self::access::{Access, OMITTED};
use super::Served;

/// Changes a response after its handler.
pub(super) type Amendment<R> = Box<dyn FnOnce(&mut R) + Send>;

pub(super) enum Guard<R> {
    Allowed,
    /// The handler does not run.
    Denied(R),
    Amended(Amendment<R>),
}

pub(super) trait Guarded: Served {
    /// Only called on a node with an authorizer.
    fn guard(&mut self, access: &Access) -> Guard<Self::Response>;
}

impl<R> Guard<R> {
    /// For a request that is allowed or denied as a whole.
    fn unless(denial: Option<i16>, response: impl FnOnce(i16) -> R) -> Guard<R> {
        denial.map_or(Guard::Allowed, |code| Guard::Denied(response(code)))
    }

    fn then(amend: impl FnOnce(&mut R) + Send + 'static) -> Guard<R> {
        Guard::Amended(Box::new(amend))
    }

    /// Adds the results of the denied items to a list of the response.
    fn adding<T: Send + 'static>(results: Vec<T>, list: fn(&mut R) -> &mut Vec<T>) -> Guard<R>
    where
        R: 'static,
    {
        if results.is_empty() { Guard::Allowed } else { Guard::then(move |response| list(response).extend(results)) }
    }
}

/// Removes the items that `denial` has an error code for, and returns their results.
fn remove<T, U>(items: &mut Vec<T>, denial: impl Fn(&T) -> Option<i16>, result: impl Fn(T, i16) -> U) -> Vec<U> {
    let mut results = Vec::new();
    for item in std::mem::take(items) {
        match denial(&item) {
            Some(code) => results.push(result(item, code)),
            None => items.push(item),
        }
    }
    results
}

/// Joins the results of a topic that a request names several times, as Kafka does in its responses about offsets.
fn merged<T, K: Ord, P>(topics: Vec<T>, key: fn(&T) -> K, partitions: fn(&mut T) -> &mut Vec<P>) -> Vec<T> {
    let mut merged = BTreeMap::new();
    for mut topic in topics {
        match merged.entry(key(&topic)) {
            Entry::Vacant(entry) => _ = entry.insert(topic),
            Entry::Occupied(mut first) => partitions(first.get_mut()).append(partitions(&mut topic)),
        }
    }
    merged.into_values().collect()
}

/// The error for a resource that the client may not use.
pub(super) fn code_of(resource: Resource) -> i16 {
    match resource {
        Resource::Topic => ErrorCode::TopicAuthorizationFailed,
        Resource::Group => ErrorCode::GroupAuthorizationFailed,
        Resource::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        Resource::Cluster | Resource::DelegationToken | Resource::User => ErrorCode::ClusterAuthorizationFailed,
    }
    .code()
}

/// Implements [`Guarded`] for APIs whose handler needs nothing, or itself asks the request's [`Access`].
macro_rules! unguarded {
    ($($request:ident),+) => {
        $(impl Guarded for protocol::messages::$request {
            fn guard(&mut self, _: &Access) -> Guard<Self::Response> {
                Guard::Allowed
            }
        })+
    };
}

// Everyone may send these.
unguarded!(ApiVersionsRequest, SaslHandshakeRequest, SaslAuthenticateRequest);
// Only the handler knows the topics: those of a fetch session, those to create, and those of a page.
unguarded!(FetchRequest, MetadataRequest, DescribeTopicPartitionsRequest);
