//! Profiles: what a random scenario may hold.

use crate::spec::Spec;
use crate::words::{WordError, nearest};

/// What a random scenario may hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// Everything that goes wrong with nodes, networks, disks and clocks: three brokers and four clients in the mean.
    #[default]
    Standard,
    /// The same, for a whole minute.
    Long,
    /// Nothing goes wrong.
    Calm,
    /// Crashes, power loss, restarts, pauses.
    Nodes,
    /// Cuts of every shape, slow and lossy links, connections that die or do not come.
    Network,
    /// Disks that fail.
    Disk,
    /// A constant workload for two days, with a restart every few hours. Resource use must level off.
    Steady,
}

impl Profile {
    /// Every variant. [`Generator`] also has the profiles that were added later.
    pub const ALL: &'static [Profile] = &[
        Profile::Standard,
        Profile::Long,
        Profile::Calm,
        Profile::Nodes,
        Profile::Network,
        Profile::Disk,
        Profile::Steady,
    ];

    /// The word for it on command lines.
    pub fn name(self) -> &'static str {
        match self {
            Profile::Standard => "standard",
            Profile::Long => "long",
            Profile::Calm => "calm",
            Profile::Nodes => "nodes",
            Profile::Network => "network",
            Profile::Disk => "disk",
            Profile::Steady => "steady",
        }
    }
}

impl std::str::FromStr for Profile {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Profile, WordError> {
        named(Profile::ALL, Profile::name, text)
    }
}

fn named<T: Copy>(all: &[T], name: fn(T) -> &'static str, text: &str) -> Result<T, WordError> {
    let names = || all.iter().copied().map(name);
    all.iter().copied().find(|one| name(*one) == text).ok_or_else(|| {
        let help = match nearest(text, names()) {
            Some(meant) => format!("did you mean \"{meant}\"?"),
            None => format!("write one of: {}", names().collect::<Vec<_>>().join(", ")),
        };
        WordError::new(format!("there is no profile \"{text}\""), help)
    })
}

impl std::fmt::Display for Profile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// Every profile of `trial fuzz`: a [`Profile`], or one that was added after that type was released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Generator {
    /// One of the original profiles.
    Profile(Profile),
    /// Settings that people choose and the other profiles avoid, also those that lose records.
    Users,
    /// Clusters in racks, mostly like Kafka, whose clients have Kafka's properties; outages, deployments and scaling.
    Incidents,
}

impl Generator {
    /// The scenario of a seed, with that seed pinned.
    pub fn scenario(self, seed: u64) -> Spec {
        match self {
            Generator::Profile(profile) => Spec::random(seed, profile),
            Generator::Users => super::users::scenario(seed),
            Generator::Incidents => super::incidents::scenario(seed),
        }
    }

    /// The word for it on command lines.
    pub fn name(self) -> &'static str {
        match self {
            Generator::Profile(profile) => profile.name(),
            Generator::Users => "users",
            Generator::Incidents => "incidents",
        }
    }
}

impl From<Profile> for Generator {
    fn from(profile: Profile) -> Generator {
        Generator::Profile(profile)
    }
}

impl std::str::FromStr for Generator {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Generator, WordError> {
        let all: Vec<Generator> =
            Profile::ALL.iter().copied().map(Generator::from).chain([Generator::Users, Generator::Incidents]).collect();
        named(&all, Generator::name, text)
    }
}

impl std::fmt::Display for Generator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}
