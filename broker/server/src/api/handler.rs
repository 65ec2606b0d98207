//! The traits that handlers implement, on their request type.

use std::marker::PhantomData;
use std::pin::Pin;

use futures_util::FutureExt;
use host::{FileRange, Host};
use protocol::messages::{self, AnyRequest};
use protocol::wire::Response;

use super::RequestContext;
use crate::memory::Charge;

/// A request type of the table of APIs.
pub(crate) trait Served: AnyRequest {
    fn wrap(response: Self::Response) -> Response;

    /// None for the response of another API.
    fn unwrap(response: &mut Response) -> Option<&mut Self::Response>;
}

macro_rules! served {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident, $acls:tt;)+) => {
        $(impl Served for messages::$request {
            fn wrap(response: Self::Response) -> Response {
                Response::$name(response)
            }

            fn unwrap(response: &mut Response) -> Option<&mut Self::Response> {
                if let Response::$name(response) = response { Some(response) } else { None }
            }
        })+
    };
}

protocol::for_each_served_api!(served);

/// The handler of an API. It runs when all earlier responses of the connection have been sent, and is cancelled if the
/// connection closes.
pub(crate) trait Handler: Served + Send + 'static {
    fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> impl Future<Output = Self::Response> + Send;
}

/// A handler that does its work in the call and leaves only the waiting to a future. That lets requests overlap
/// ([`protocol::Processing::Overlapping`]). It can also send no response, or records straight from files.
pub(crate) trait EagerHandler: Served + Sized {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self>;
}

impl<R: Handler> EagerHandler for R {
    fn start<H: Host>(context: RequestContext<H>, request: R) -> Handled<R> {
        Handled::later(async move { R::handle(&context, request).await })
    }
}

/// A response, and what is sent with it.
pub(crate) struct Reply<T = Response> {
    pub(crate) response: T,
    /// For each partition of a fetch: records that are sent from their file, in place of those in the response.
    pub(crate) in_files: Vec<Option<FileRange>>,
    /// The memory of a fetch response, which is charged while it is built.
    pub(crate) charge: Option<Charge>,
}

impl<T> From<T> for Reply<T> {
    fn from(response: T) -> Reply<T> {
        Reply { response, in_files: Vec::new(), charge: None }
    }
}

/// What the connection does about a request that has been started.
#[allow(clippy::large_enum_variant, reason = "a box would cost every immediate response an allocation")]
pub(crate) enum Outcome {
    Ready(Reply),
    Pending(Pin<Box<dyn Future<Output = Reply> + Send>>),
    /// A Produce with acks=0.
    NoResponse,
    /// A Produce with acks=0 that failed: closing the connection is the only way to tell the client.
    Close,
}

impl Outcome {
    /// Adds the errors of items that the handler has not seen. Without a response, only closing can report them.
    pub(super) fn amended(self, amend: impl FnOnce(&mut Response) + Send + 'static) -> Outcome {
        let amended = |mut reply: Reply| {
            amend(&mut reply.response);
            reply
        };
        match self {
            Outcome::Ready(reply) => Outcome::Ready(amended(reply)),
            Outcome::Pending(reply) => Outcome::Pending(Box::pin(reply.map(amended))),
            Outcome::NoResponse | Outcome::Close => Outcome::Close,
        }
    }
}

/// An [`Outcome`] whose response is of the right type for requests of type `R`.
pub(crate) struct Handled<R>(Outcome, PhantomData<R>);

impl<R: Served> Handled<R> {
    pub(crate) fn now(reply: impl Into<Reply<R::Response>>) -> Handled<R> {
        Handled(Outcome::Ready(Self::wrap(reply.into())), PhantomData)
    }

    pub(crate) fn later(reply: impl Future<Output: Into<Reply<R::Response>>> + Send + 'static) -> Handled<R> {
        Handled(Outcome::Pending(Box::pin(reply.map(|reply| Self::wrap(reply.into())))), PhantomData)
    }

    pub(crate) fn no_response() -> Handled<R> {
        Handled(Outcome::NoResponse, PhantomData)
    }

    pub(crate) fn close() -> Handled<R> {
        Handled(Outcome::Close, PhantomData)
    }

    pub(super) fn into_outcome(self) -> Outcome {
        self.0
    }

    fn wrap(Reply { response, in_files, charge }: Reply<R::Response>) -> Reply {
        Reply { response: R::wrap(response), in_files, charge }
    }
}
