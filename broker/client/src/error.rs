//! Why an operation other than a send did not succeed.

use protocol::ErrorCode;
use thiserror::Error;

use crate::CallError;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ClientError {
    #[error("no broker is reachable; last error: {0}")]
    NoBroker(CallError),
    #[error("no bootstrap server is configured")]
    NoBootstrap,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(
        "the broker and this client have no version of {0} in common: upgrade the older of the two, or check that this \
         is not a controller listener"
    )]
    Version(&'static str),
    #[error("refused: {code}{}", reason(message))]
    Refused { code: ErrorCode, message: Option<String> },
    #[error("{topic}/{partition} has no leader")]
    NoLeader { topic: String, partition: i32 },
    #[error("topic \"{0}\" does not exist")]
    Unknown(String),
    #[error("the response is missing a requested item")]
    Missing,
}

fn reason(message: &Option<String>) -> String {
    message.as_ref().map_or(String::new(), |message| format!(": {message}"))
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
