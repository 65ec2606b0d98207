//! The bugs that a trial may plant: checks of the broker that others once lacked, each switched off by one line.
//!
//! `if planted.has(Bug::X) { skip the check }`. The set comes from the Host; the real Host's is the constant empty set,
//! so nothing that an operator can write switches one on.
//!
//! Who wants to know whether a trial would notice something writes `if model::planted!(planted, "forgets-the-tail") { …
//! }` where it would be wrong, builds the trial, and says `--plant forgets-the-tail`. No catalogue needs to know.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The names of all that [`planted!`](crate::planted) plants in this program.
#[doc(hidden)]
#[linkme::distributed_slice]
pub static OWN_BUGS: [&'static str];

/// The catalogue entries that [`planted!`](crate::planted) declares: name, missing check, origin and effect.
#[doc(hidden)]
#[linkme::distributed_slice]
pub static DECLARED_BUGS: [[&'static str; 4]];

/// True if the bug of this name is planted. The call declares the bug. With `missing`, `had` and `breaks` it also joins
/// the [catalogue](Bug::catalogue); give them at one call only.
#[macro_export]
macro_rules! planted {
    ($planted:expr, $name:literal, missing: $missing:literal, had: $had:literal, breaks: $breaks:literal $(,)?) => {{
        #[$crate::coverage::linkme::distributed_slice($crate::DECLARED_BUGS)]
        #[linkme(crate = $crate::coverage::linkme)]
        #[allow(unsafe_code, reason = "the linker collects this section into a slice")]
        static ENTRY: [&'static str; 4] = [$name, $missing, $had, $breaks];
        $crate::planted!($planted, $name)
    }};
    ($planted:expr, $name:literal) => {{
        #[$crate::coverage::linkme::distributed_slice($crate::OWN_BUGS)]
        #[linkme(crate = $crate::coverage::linkme)]
        #[allow(unsafe_code, reason = "a section of the program's own, which the linker makes a slice of")]
        static NAME: &'static str = $name;
        $planted.has_own($name)
    }};
}

/// A bug that [`planted!`](crate::planted) declares: its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnBug(&'static str);

impl OwnBug {
    fn declared_at(self) -> Option<usize> {
        DECLARED_BUGS.iter().position(|[name, ..]| *name == self.0)
    }

    fn entry(self) -> [&'static str; 4] {
        self.declared_at().map_or([self.0, "A bug of your own.", "you", "unknown"], |index| DECLARED_BUGS[index])
    }
}

macro_rules! bugs {
    ($($(#[doc = $missing:literal])+ $name:ident = $word:literal, had: $had:literal, breaks: $breaks:literal;)+) => {
        /// A missing check, named for what it lets happen.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Bug {
            $($(#[doc = $missing])+ $name,)+
            /// One that [`planted!`](crate::planted) plants.
            Own(OwnBug),
        }

        /// Where each has its bit.
        enum Place { $($name,)+ }

        impl Bug {
            /// The bugs that have a variant. [`Bug::catalogue`] has all.
            pub const ALL: &'static [Bug] = &[$(Bug::$name,)+];

            /// The word for it on command lines and in catalogues.
            pub fn name(self) -> &'static str {
                match self {
                    $(Bug::$name => $word,)+
                    Bug::Own(OwnBug(name)) => name,
                }
            }

            /// In which word of [`Planted`] it has its bit, and that bit; none if it is in no catalogue.
            #[inline]
            pub(super) fn place(self) -> Option<(usize, u128)> {
                let number = match self {
                    $(Bug::$name => Place::$name as usize,)+
                    Bug::Own(own) => Bug::ALL.len() + own.declared_at()?,
                };
                Some((number / 128, 1 << (number % 128)))
            }

            /// What is missing, a sentence.
            pub fn story(self) -> &'static str {
                match self { $(Bug::$name => concat!($($missing),+).trim_ascii(),)+ Bug::Own(own) => own.entry()[1], }
            }

            /// Who had it.
            pub fn had_by(self) -> &'static str {
                match self { $(Bug::$name => $had,)+ Bug::Own(own) => own.entry()[2], }
            }

            /// What comes of it.
            pub fn breaks(self) -> &'static str {
                match self { $(Bug::$name => $breaks,)+ Bug::Own(own) => own.entry()[3], }
            }
        }
    };
}

mod variants;

pub use self::variants::Bug;

/// The bugs that are planted in one host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Planted {
    of_the_catalogue: [u128; 2],
    own: Option<OwnBug>,
}

impl Planted {
    /// Nothing planted: what every real host has.
    pub const NONE: Planted = Planted { of_the_catalogue: [0; 2], own: None };

    /// Adds `bug`. A [`Bug::Own`] replaces an earlier one.
    pub fn with(self, bug: Bug) -> Planted {
        let mut planted = self;
        match (bug, bug.place()) {
            (_, Some((word, bit))) => planted.of_the_catalogue[word] |= bit,
            (Bug::Own(own), None) => planted.own = Some(own),
            _ => {}
        }
        planted
    }

    /// True if `bug` is planted. Also counts the check.
    #[inline]
    pub fn has(self, bug: Bug) -> bool {
        self.contains(bug) && count_check(bug)
    }

    #[doc(hidden)]
    pub fn has_own(self, name: &str) -> bool {
        self != Planted::NONE
            && OWN_BUGS.iter().find(|own| **own == name).is_some_and(|own| self.has(Bug::Own(OwnBug(own))))
    }

    #[inline]
    fn contains(self, bug: Bug) -> bool {
        match bug.place() {
            Some((word, bit)) => self.of_the_catalogue[word] & bit != 0,
            None => self.own.map(Bug::Own) == Some(bug),
        }
    }
}

thread_local! {
    static CHECKS: Cell<u64> = const { Cell::new(0) };
    static CHECKED: Cell<Planted> = const { Cell::new(Planted::NONE) };
}

#[cold]
fn count_check(bug: Bug) -> bool {
    CHECKS.set(CHECKS.get() + 1);
    CHECKED.set(CHECKED.get().with(bug));
    true
}

/// True if this thread has passed a check of `bug` while it was planted. Otherwise the bug has had no effect.
pub fn was_checked(bug: Bug) -> bool {
    CHECKED.get().contains(bug)
}

/// How often this thread has passed the check of a planted bug. `trial why` compares its result with these places.
pub fn planted_checks() -> u64 {
    CHECKS.get()
}

impl Bug {
    /// Every documented bug in this program: [`Bug::ALL`], then those that [`planted!`](crate::planted) declares, by
    /// name.
    pub fn catalogue() -> &'static [Bug] {
        static CATALOGUE: LazyLock<Vec<Bug>> = LazyLock::new(|| {
            let declared: BTreeSet<Bug> = DECLARED_BUGS.iter().map(|[name, ..]| Bug::Own(OwnBug(name))).collect();
            Bug::ALL.iter().copied().chain(declared).collect()
        });
        &CATALOGUE
    }

    /// The bug of this name, in the catalogue or out of it.
    pub fn named(name: &str) -> Option<Bug> {
        let own = || OWN_BUGS.iter().find(|own| **own == name).map(|own| Bug::Own(OwnBug(own)));
        Bug::ALL.iter().copied().find(|bug| bug.name() == name).or_else(own)
    }
}

impl Serialize for Bug {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Bug {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bug, D::Error> {
        let name = String::deserialize(deserializer)?;
        Bug::named(&name).ok_or_else(|| D::Error::custom(format!("no bug is named {name}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_has_its_own_bit() {
        assert!(Bug::catalogue().len() <= 256);
    }

    #[test]
    fn a_bug_counts_as_checked_only_where_it_is_planted() {
        let declared = Bug::named("skips-a-sync").expect("declared below");
        let planted = Planted::NONE.with(declared).with(Bug::VoteTwice);
        assert!(planted.has(declared) && !planted.has(Bug::AckBeforeSync));
        assert_eq!([declared, Bug::VoteTwice, Bug::AckBeforeSync].map(was_checked), [true, false, false]);
    }

    #[test]
    fn planting_a_bug_enables_only_that_bug() {
        for &bug in Bug::ALL {
            let planted = Planted::NONE.with(bug);
            assert!(Bug::ALL.iter().all(|&other| planted.has(other) == (other == bug)));
            assert!(!bug.story().starts_with(' ') && bug.story().ends_with('.'));
            assert_eq!(Bug::named(bug.name()), Some(bug));
        }
    }

    #[test]
    fn only_a_documented_bug_joins_the_catalogue() {
        let bug = Bug::named("skips-a-sync").expect("declared below");
        assert!(
            crate::planted!(Planted::NONE.with(bug), "skips-a-sync", missing: "No sync.", had: "many", breaks: "data")
        );
        assert_eq!(Bug::catalogue()[Bug::ALL.len()..], [bug]);
        assert_eq!((bug.story(), bug.had_by(), bug.breaks()), ("No sync.", "many", "data"));
    }

    #[test]
    fn a_custom_bug_needs_one_line() {
        let has_it = |planted: Planted| crate::planted!(planted, "forgets-the-tail");
        let own = Bug::named("forgets-the-tail").expect("the line above names it");
        assert!(!has_it(Planted::NONE) && !has_it(Planted::NONE.with(Bug::VoteTwice)));
        assert!(has_it(Planted::NONE.with(Bug::VoteTwice).with(own)) && Planted::NONE.with(own).has(own));
        assert_eq!(Bug::named("forgets-the-head"), None);
    }
}
