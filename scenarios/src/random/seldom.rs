//! What most random scenarios have nothing of. It is drawn last, and moves no other draw.

use proptest::bool::weighted;
use proptest::prelude::*;
use proptest::strategy::BoxedStrategy;

use super::Profile;
use super::disks::{Disks, disks};
use super::groups::{Groups, groups};
use super::handover::{Handover, handover};
use super::leaving::{Leaving, leaving};
use super::losing::{Losing, losing};
use super::moving::{Moving, moving};
use super::ordering::{Ordering, ordering};
use super::packing::{Packing, packing};
use super::pipelines::{Pipelines, pipelines};
use super::quorum::{Quorum, quorum};
use super::racks::{Racks, racks};
use super::reading::{Reading, reading};
use super::releases::{Releases, releases};
use super::remaking::{Remaking, remaking};
use super::stops::{Stops, stops};
use super::tidying::{Tidying, tidying};
use super::tuning::{Tuning, tuning};
use super::voters::{Voters, voters};
use crate::cluster::{Cluster, Topic};
use crate::scenario::Scenario;

/// What most scenarios have nothing of.
#[derive(Clone, Debug, Default)]
pub(super) struct Seldom {
    handover: Handover,
    quorum: Quorum,
    racks: Racks,
    packing: Packing,
    moving: Moving,
    losing: Losing,
    disks: Disks,
    remaking: Remaking,
    releases: Releases,
    stops: Stops,
    voters: Voters,
    tidying: Tidying,
    groups: Groups,
    pipelines: Pipelines,
    ordering: Ordering,
    reading: Reading,
    leaving: Leaving,
    tuning: Tuning,
    /// Pipelines are clients from before Kafka 4.
    has_older_clients: bool,
    has_static_members: bool,
}

/// Only where everything may happen, too.
pub(super) fn seldom(profile: Profile, cluster: &Cluster, topics: &[Topic]) -> BoxedStrategy<Seldom> {
    match profile {
        Profile::Standard | Profile::Long => {
            let faults = (handover(topics), quorum(cluster));
            let rest = (racks(), packing(topics), moving(cluster, topics), losing(topics));
            let last =
                (disks(topics), remaking(topics), releases(), stops(), voters(), tidying(), groups(), pipelines());
            // What is new is drawn last: seeds keep the rest of their scenarios.
            let newest = (ordering(topics), reading(), leaving(), tuning(topics), weighted(0.3), weighted(0.3));
            let drawn = (faults, rest, last, newest).prop_map(|((handover, quorum), rest, last, newest)| {
                let (ordering, reading, leaving, tuning, has_older_clients, has_static_members) = newest;
                let (racks, packing, moving, losing) = rest;
                let (disks, remaking, releases, stops, voters, tidying, groups, pipelines) = last;
                Seldom {
                    handover,
                    quorum,
                    racks,
                    packing,
                    moving,
                    losing,
                    disks,
                    remaking,
                    releases,
                    stops,
                    voters,
                    tidying,
                    groups,
                    pipelines,
                    ordering,
                    reading,
                    leaving,
                    tuning,
                    has_older_clients,
                    has_static_members,
                }
            });
            drawn.boxed()
        }
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk => Just(Seldom::default()).boxed(),
    }
}

impl Seldom {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        self.handover.add_to(scenario);
        self.stops.add_to(scenario);
        self.quorum.add_to(scenario);
        self.voters.add_to(scenario);
        self.racks.add_to(scenario);
        self.packing.add_to(scenario);
        self.moving.add_to(scenario);
        self.losing.add_to(scenario);
        self.disks.add_to(scenario);
        self.remaking.add_to(scenario);
        self.releases.add_to(scenario);
        self.tidying.add_to(scenario);
        self.groups.add_to(scenario);
        self.pipelines.add_to(scenario);
        self.ordering.add_to(scenario);
        self.reading.add_to(scenario);
        self.leaving.add_to(scenario);
        self.tuning.add_to(scenario);
        scenario.groups.iter_mut().for_each(|group| group.static_members = self.has_static_members);
        if self.has_older_clients {
            scenario.pipelines.iter_mut().for_each(|pipeline| pipeline.transaction_version = Some(1));
        }
    }
}
