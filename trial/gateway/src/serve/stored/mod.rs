//! The stored disks of `trial serve --data`: saving them, resuming from them, and converting older folders.

pub(super) mod disks;
pub(super) mod folder;
pub(super) mod migration;
pub(super) mod persistent;
mod registry;
pub(super) mod resume;
