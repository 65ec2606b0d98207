//! The procedures of docs/operating.md, and the mistakes that they guard against, on real processes and real files.

mod directories;
mod faults;
mod nodes;
mod quorum;
