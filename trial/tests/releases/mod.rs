//! Programs for each release. `.ci/releases` checks the scenario files and the names in these folders.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "they use the released names")]

#[path = "31770f6/program.rs"]
mod release_31770f6;
#[path = "85fcbc68/program.rs"]
mod release_85fcbc68;
#[path = "8b8e7242/program.rs"]
mod release_8b8e7242;
#[path = "a516b818/program.rs"]
mod release_a516b818;
#[path = "ab046af/program.rs"]
mod release_ab046af;
