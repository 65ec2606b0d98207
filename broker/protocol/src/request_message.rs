//! The trait of all request types.

use std::any::Any;

use proto_kafka::protocol::Request;

/// A request type, with its API key and its response type.
pub trait AnyRequest: Request + Clone + Send + Sync + 'static {}

impl<R: Request + Clone + Send + Sync + 'static> AnyRequest for R {}

/// `value`, if it is a `U`. Lets generic code use the hand-written codec of one message.
pub(crate) fn cast<T: 'static, U: 'static>(value: T) -> Option<U> {
    (&mut Some(value) as &mut dyn Any).downcast_mut::<Option<U>>()?.take()
}
