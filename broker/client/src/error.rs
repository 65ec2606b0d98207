//! Why an operation other than a send did not succeed.

use protocol::ErrorCode;
use thiserror::Error;

use crate::CallError;

/// Why an operation other than a send failed. See [`ClientError::is_retriable`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum ClientError {
    /// No broker could be reached. Holds the error of the last attempt.
    #[error("no broker is reachable; last error: {0}")]
    NoBroker(CallError),
    /// [`ClientConfig::bootstrap`](crate::ClientConfig::bootstrap) is empty.
    #[error("no bootstrap server is configured")]
    NoBootstrap,
    /// A request got no valid response.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The broker supports no version of this API that the client does.
    #[error(
        "the broker and this client have no version of {0} in common: upgrade the older of the two, or check that this \
         is not a controller listener"
    )]
    Version(&'static str),
    /// The broker responded with the error `code`, and possibly a `message` that explains it.
    #[error("refused: {code}{}", reason(message))]
    Refused { code: ErrorCode, message: Option<String> },
    /// The partition has no leader at the moment, as during an election. Retry later.
    #[error("{topic}/{partition} has no leader")]
    NoLeader { topic: String, partition: i32 },
    /// The topic with this name does not exist.
    #[error("topic \"{0}\" does not exist")]
    Unknown(String),
    /// The response omits an item of the request. A retry may succeed.
    #[error("the response is missing a requested item")]
    Missing,
}

fn reason(message: &Option<String>) -> String {
    message.as_ref().filter(|message| !message.is_empty()).map_or(String::new(), |message| format!(": {message}"))
}

impl ClientError {
    /// True if a later retry, possibly on another broker, may succeed.
    pub fn is_retriable(&self) -> bool {
        match self {
            ClientError::NoBroker(CallError::Authentication(_)) => false,
            ClientError::NoBroker(_) | ClientError::NoLeader { .. } | ClientError::Missing => true,
            ClientError::Call(error) => !matches!(error, CallError::Request(_) | CallError::Authentication(_)),
            // The controller has moved, or the previous transaction is still completing.
            ClientError::Refused { code: ErrorCode::NotController | ErrorCode::ConcurrentTransactions, .. } => true,
            ClientError::Refused { code, .. } => code.is_retriable(),
            ClientError::NoBootstrap | ClientError::Version(_) | ClientError::Unknown(_) => false,
        }
    }

    /// Converts a response's error code. `None` on success.
    pub(crate) fn from_code(code: i16, message: Option<&str>) -> Option<ClientError> {
        let code = ErrorCode::try_from_code(code)?;
        Some(ClientError::Refused { code, message: message.map(str::to_owned) })
    }
}
