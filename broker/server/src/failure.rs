//! Failures that stop a node.

/// Why a node cannot continue.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    Disk(String),
    /// The cluster's metadata is too new for this release.
    Release(String),
    /// Continuing could lose data.
    Refused(String),
}
