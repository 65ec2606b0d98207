//! Features that only some random scenarios use. They are generated last, so they do not change the other choices.

use proptest::bool::weighted;
use proptest::prelude::*;
use proptest::strategy::BoxedStrategy;

use super::Profile;
use super::admin_requests::{AdminRequests, admin_requests};
use super::compression::{Compression, compression};
use super::disks::{Disks, disks};
use super::extra_consumers::{ExtraConsumers, extra_consumers};
use super::groups::{Groups, groups};
use super::handover::{Handover, handover};
use super::pipelines::{Pipelines, pipelines};
use super::quorum::{Quorum, quorum};
use super::racks::{Racks, racks};
use super::rare_settings::{RareSettings, rare_settings};
use super::reassignment::{Reassignment, reassignment};
use super::releases::{Releases, releases};
use super::short_timers::{ShortTimers, short_timers};
use super::stops::{Stops, stops};
use super::topic_recreation::{TopicRecreation, topic_recreation};
use super::unclean_election::{UncleanElection, unclean_election};
use super::unregistration::{Unregistration, unregistration};
use super::voters::{Voters, voters};
use crate::cluster::{Cluster, Topic};
use crate::scenario::Scenario;

/// The optional features of one scenario.
#[derive(Clone, Debug, Default)]
pub(super) struct Features {
    handover: Handover,
    quorum: Quorum,
    racks: Racks,
    compression: Compression,
    reassignment: Reassignment,
    unclean_election: UncleanElection,
    disks: Disks,
    topic_recreation: TopicRecreation,
    releases: Releases,
    stops: Stops,
    voters: Voters,
    short_timers: ShortTimers,
    groups: Groups,
    pipelines: Pipelines,
    admin_requests: AdminRequests,
    extra_consumers: ExtraConsumers,
    unregistration: Unregistration,
    rare_settings: RareSettings,
    /// Pipelines are clients from before Kafka 4.
    has_older_clients: bool,
    has_static_members: bool,
}

/// Only where everything may happen, too.
pub(super) fn features(profile: Profile, cluster: &Cluster, topics: &[Topic]) -> BoxedStrategy<Features> {
    match profile {
        Profile::Standard | Profile::Long => {
            let faults = (handover(topics), quorum(cluster));
            let rest = (racks(), compression(topics), reassignment(cluster, topics), unclean_election(topics));
            let last = (
                disks(topics),
                topic_recreation(topics),
                releases(),
                stops(),
                voters(),
                short_timers(),
                groups(),
                pipelines(),
            );
            // What is new is drawn last: seeds keep the rest of their scenarios.
            let newest = (
                admin_requests(topics),
                extra_consumers(),
                unregistration(),
                rare_settings(topics),
                weighted(0.3),
                weighted(0.3),
            );
            let drawn = (faults, rest, last, newest).prop_map(|((handover, quorum), rest, last, newest)| {
                let (
                    admin_requests,
                    extra_consumers,
                    unregistration,
                    rare_settings,
                    has_older_clients,
                    has_static_members,
                ) = newest;
                let (racks, compression, reassignment, unclean_election) = rest;
                let (disks, topic_recreation, releases, stops, voters, short_timers, groups, pipelines) = last;
                Features {
                    handover,
                    quorum,
                    racks,
                    compression,
                    reassignment,
                    unclean_election,
                    disks,
                    topic_recreation,
                    releases,
                    stops,
                    voters,
                    short_timers,
                    groups,
                    pipelines,
                    admin_requests,
                    extra_consumers,
                    unregistration,
                    rare_settings,
                    has_older_clients,
                    has_static_members,
                }
            });
            drawn.boxed()
        }
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => {
            Just(Features::default()).boxed()
        }
    }
}

impl Features {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        self.handover.add_to(scenario);
        self.stops.add_to(scenario);
        self.quorum.add_to(scenario);
        self.voters.add_to(scenario);
        self.racks.add_to(scenario);
        self.compression.add_to(scenario);
        self.reassignment.add_to(scenario);
        self.unclean_election.add_to(scenario);
        self.disks.add_to(scenario);
        self.topic_recreation.add_to(scenario);
        self.releases.add_to(scenario);
        self.short_timers.add_to(scenario);
        self.groups.add_to(scenario);
        self.pipelines.add_to(scenario);
        self.admin_requests.add_to(scenario);
        self.extra_consumers.add_to(scenario);
        self.unregistration.add_to(scenario);
        self.rare_settings.add_to(scenario);
        scenario.groups.iter_mut().for_each(|group| group.static_members = self.has_static_members);
        if self.has_older_clients {
            scenario.pipelines.iter_mut().for_each(|pipeline| pipeline.transaction_version = Some(1));
        }
    }
}
