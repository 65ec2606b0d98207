//! Damage to the files of a stopped node: beside the other faults of a scenario, or to the only copy of a single node.

use std::time::Duration;

use evidence::Excuse;
use proptest::prelude::*;
use proptest::sample::select;

use super::exclusions::excluded;
use super::{Profile, sample};
use crate::cluster::{ConfigValue, FlushPolicy};
use crate::fault::{Atlas, DamagedFile, FaultAction, FaultKind, FaultSpec, FileDamage, OperatorFault, StopKind, When};
use crate::spec::Spec;
use crate::words::{Range, Selector};

/// Each gives the cluster and the workload.
const SINGLE_NODES: &[&str] = &[
    include_str!("../../storage/only-copy-is-damaged.toml"),
    include_str!("../../storage/idle-log-is-damaged.toml"),
    include_str!("../../storage/only-copy-of-a-marker-is-damaged.toml"),
];

const FILES: &[&str] = &[
    "orders-*.log",
    "orders-*.log",
    "orders-*/partition.metadata",
    "orders-*/",
    "journal/",
    "/meta",
    "/quorum-",
    "/broker-epoch-checkpoint",
    "/high-watermark-checkpoint",
    "__cluster_metadata-0/*.log",
    "__cluster_metadata-0/",
];

pub(super) fn add_to(scenario: &mut Spec, seed: u64, profile: Profile) {
    if !matches!(profile, Profile::Standard | Profile::Disk) {
        return;
    }
    // The limits of other disk faults do not know of this damage, and could take the last intact copy.
    let has_spare_copies = scenario.cluster.flush_policy == FlushPolicy::Commit
        && scenario.faults.iter().all(|fault| match &fault.kind {
            FaultKind::Operator(operator) => {
                matches!(operator, OperatorFault::Roll(_) | OperatorFault::Retire(_) | OperatorFault::ChangeAddress(_))
            }
            other => !matches!(other, FaultKind::Disk(_)),
        });
    let has_time = scenario.expect.unavailable_at_most.is_none();
    match sample(seed, b"damaged?", 0..16) {
        // These take a twentieth of the time of the others.
        0..2 => *scenario = single_node(scenario, seed),
        2..7 if !excluded(Excuse::DamageAlone, !has_spare_copies || !has_time) => {
            let fault = sample(seed, b"damaged ", fault(Atlas::On));
            scenario.set_faults(scenario.all_faults().into_iter().chain([fault]));
        }
        _ => {}
    }
}

/// A scenario file without its goals, under the name and the seed of `drawn`.
pub(super) fn in_place_of(drawn: &Spec, text: &str) -> Spec {
    let parsed = Spec::parse("a scenario of the catalogue", text);
    let mut scenario = parsed.unwrap_or_else(|error| unreachable!("the catalogue is tested: {error}"));
    let base = &mut scenario.base;
    (base.title, base.teaches, base.seed) = (drawn.title.clone(), drawn.teaches.clone(), drawn.seed);
    base.expect.reach.clear();
    scenario
}

fn single_node(drawn: &Spec, seed: u64) -> Spec {
    let mut scenario = in_place_of(drawn, sample(seed, b"one node", select(SINGLE_NODES)));
    let fault = fault(Atlas::Off);
    let (fault, segment_bytes) = sample(seed, b"damaged ", (fault, select(&[4_096, 1 << 20][..])));
    scenario.base.cluster.config.insert("log.segment.bytes".into(), ConfigValue::Number(segment_bytes));
    scenario.set_faults([fault]);
    scenario
}

fn fault(atlas: Atlas) -> impl Strategy<Value = FaultSpec> {
    use FileDamage::{Empty, Flip, Foreign, Remove, Shorten, Zero};
    let damages = select(&[Flip, Flip, Flip, Zero, Shorten, Empty, Remove, Foreign][..]);
    let stops = select(&[StopKind::Clean, StopKind::Crash, StopKind::PowerLoss][..]);
    (select(FILES), damages, stops, 2_000..5_000_u64, 10..3_000_u64).prop_map(move |(file, damage, stop, at, lasts)| {
        let is_only_voter = atlas == Atlas::Off && file.starts_with("__cluster_metadata");
        let file = if excluded(Excuse::OnlyVoterSpared, is_only_voter) { FILES[0] } else { file };
        // A clean stop leaves no journal.
        let stop = if file == "journal/" && stop == StopKind::Clean { StopKind::PowerLoss } else { stop };
        let kind = FaultAction::DamagedFile(DamagedFile {
            of: Selector::RandomBroker,
            file: file.into(),
            damage,
            stop,
            atlas,
        });
        let [at, lasts] = [at, lasts].map(|ms| Range::exactly(Duration::from_millis(ms)));
        FaultSpec { lasts: Some(lasts), ..FaultSpec::new(When::At(at), kind) }
    })
}
