//! Programs from a seed: episodes of mostly valid requests, some with one field changed, out of order or pipelined.
//!
//! ```text
//! draft      the program so far, what it has probably created, and random choices
//! mutate     one field stale, empty, oversized or duplicated
//! users      ACLs, and a user who sends some of the requests
//! topics, records, producers, offsets, *_groups, configs, cluster   the episodes
//! ```
//! No timeout in a request expires while a program runs, except a fetch's short wait.

mod classic_groups;
mod cluster;
mod configs;
mod consumer_groups;
mod draft;
mod mutate;
mod offsets;
mod producers;
mod records;
mod share_groups;
mod streams_groups;
mod topics;
mod users;

use std::fmt;
use std::str::FromStr;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use self::draft::Draft;
use crate::program::Program;
use crate::wire::Versions;

/// What programs may contain.
#[derive(Clone, Debug)]
pub struct Options {
    pub versions: Versions,
    /// Not empty.
    pub themes: Vec<Theme>,
    /// Whether programs may change the cluster itself, and use names that are not theirs.
    pub is_disposable: bool,
    /// Whether the clusters have logins and an authorizer.
    pub has_users: bool,
}

/// Which APIs a program mostly uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Theme {
    Records,
    Idempotence,
    Transactions,
    Offsets,
    ClassicGroups,
    ConsumerGroups,
    /// Members of both protocols in one group.
    Migration,
    Topics,
    Configs,
    Cluster,
    ShareGroups,
}

/// Any theme. New ones are added here, because [`Theme`] is exhaustive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProgramTheme {
    Base(Theme),
    StreamsGroups,
}

/// A few related requests, and how often they are chosen.
type Episode = (u32, fn(&mut Draft));

impl Options {
    /// Every theme.
    pub fn new(versions: Versions) -> Options {
        Options {
            versions,
            themes: Theme::NAMES.iter().map(|(theme, _)| *theme).collect(),
            is_disposable: false,
            has_users: false,
        }
    }
}

/// The program of a seed. The same options give the same program, until the generator changes.
///
/// # Panics
/// If the options have no theme.
pub fn generate(seed: u64, options: &Options) -> Program {
    generate_with(seed, options, &base_themes(options))
}

/// The same with these themes instead of those of the options.
///
/// # Panics
/// If there is no theme.
pub fn generate_with(seed: u64, options: &Options, themes: &[ProgramTheme]) -> Program {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &key);
    let mut runner = TestRunner::new_with_rng(Config { failure_persistence: None, ..Config::default() }, rng);
    let tree = programs_of(options.clone(), themes.to_vec()).new_tree(&mut runner);
    tree.unwrap_or_else(|reason| panic!("the strategy rejected a program: {reason}")).current()
}

/// Programs as a proptest strategy, which shrinks by dropping episodes.
///
/// # Panics
/// If the options have no theme.
pub fn programs(options: Options) -> impl Strategy<Value = Program> {
    let themes = base_themes(&options);
    programs_of(options, themes)
}

fn base_themes(options: &Options) -> Vec<ProgramTheme> {
    options.themes.iter().copied().map(ProgramTheme::Base).collect()
}

fn programs_of(options: Options, themes: Vec<ProgramTheme>) -> impl Strategy<Value = Program> {
    let seed = || any::<u64>().no_shrink();
    let themes = prop::sample::select(themes).no_shrink();
    (themes, seed(), prop::collection::vec(seed(), 4..=16)).prop_map(move |(theme, seed, episode_seeds)| {
        let mut draft = Draft::new(&options, seed);
        // Swarm testing: each program leaves some kinds of episode out, and favours others.
        let mut episodes = theme.episodes().to_vec();
        episodes.iter_mut().skip(1).for_each(|(weight, _)| *weight *= draft.pick(&[0, 1, 1, 1, 3]));
        topics::prepare(&mut draft, theme);
        match theme {
            ProgramTheme::Base(Theme::ShareGroups) => share_groups::prepare(&mut draft),
            ProgramTheme::StreamsGroups => streams_groups::prepare(&mut draft),
            ProgramTheme::Base(_) => {}
        }
        for seed in episode_seeds {
            draft.reseed(seed);
            draft.weighted(&episodes)(&mut draft);
        }
        // Shows what the episodes have left.
        theme.inspections().iter().for_each(|inspect| inspect(&mut draft));
        let program = draft.finish();
        if options.has_users { users::add(&mut Draft::new(&options, !seed), &program) } else { program }
    })
}

impl Theme {
    const NAMES: [(Theme, &str); 11] = [
        (Theme::Records, "records"),
        (Theme::Idempotence, "idempotence"),
        (Theme::Transactions, "transactions"),
        (Theme::Offsets, "offsets"),
        (Theme::ClassicGroups, "classic-groups"),
        (Theme::ConsumerGroups, "consumer-groups"),
        (Theme::Migration, "migration"),
        (Theme::Topics, "topics"),
        (Theme::Configs, "configs"),
        (Theme::Cluster, "cluster"),
        (Theme::ShareGroups, "share-groups"),
    ];

    fn episodes(self) -> &'static [Episode] {
        match self {
            Theme::Records => &[
                (20, records::produce),
                (6, records::produce_flawed),
                (2, records::produce_large),
                (12, records::fetch),
                (6, records::fetch_in_session),
                (10, records::list_offsets),
                (4, records::delete_records),
                (3, records::offset_for_leader_epoch),
                (4, records::pipeline),
                (2, topics::recreate),
                (1, topics::delete),
                (2, configs::change_how_records_are_stored),
            ],
            Theme::Idempotence => &[
                (20, producers::send),
                (10, producers::send_out_of_sequence),
                (4, producers::pipeline),
                (3, producers::init_idempotent),
                (4, producers::describe_producers),
                (3, records::delete_records),
                (3, records::fetch),
                (1, records::produce),
                (1, topics::recreate),
            ],
            Theme::Transactions => &[
                (20, producers::write_in_transaction),
                (16, producers::end_transaction),
                (8, producers::commit_offsets),
                (5, producers::end_again),
                (6, producers::init_transactional),
                (4, producers::write_with_mistake),
                (2, producers::write_markers),
                (2, producers::add_partitions_as_broker),
                (6, records::fetch),
                (3, records::list_offsets),
                (4, producers::describe_transactions),
                (2, producers::list_transactions),
                (3, producers::describe_producers),
                (3, offsets::fetch),
                (2, records::delete_records),
                (1, records::produce),
                (1, topics::recreate),
                (1, topics::delete),
            ],
            Theme::Offsets => &[
                (14, offsets::commit),
                (12, offsets::fetch),
                (4, offsets::delete),
                (3, offsets::pipeline),
                (10, producers::commit_offsets),
                (7, producers::end_transaction),
                (1, producers::init_transactional),
                (2, classic_groups::join),
                (2, consumer_groups::join),
                (3, classic_groups::delete),
                (2, classic_groups::list),
                (2, classic_groups::describe),
                (2, topics::recreate),
                (2, topics::delete),
            ],
            Theme::ClassicGroups => &[
                (16, classic_groups::join),
                (6, classic_groups::join_only),
                (6, classic_groups::sync),
                (8, classic_groups::heartbeat),
                (5, classic_groups::leave),
                (4, classic_groups::restart),
                (6, classic_groups::describe),
                (3, classic_groups::list),
                (2, classic_groups::delete),
                (6, offsets::commit),
                (2, offsets::fetch),
                (2, offsets::delete),
                (3, producers::commit_offsets),
                (1, consumer_groups::describe),
            ],
            Theme::ConsumerGroups => &[
                (14, consumer_groups::join),
                (14, consumer_groups::heartbeat),
                (6, consumer_groups::change_subscription),
                (5, consumer_groups::leave),
                (6, consumer_groups::describe),
                (2, classic_groups::list),
                (2, classic_groups::delete),
                (1, classic_groups::describe),
                (1, classic_groups::leave),
                (6, offsets::commit),
                (4, offsets::fetch),
                (2, offsets::delete),
                (3, producers::commit_offsets),
                (2, topics::grow),
                (1, topics::delete),
                (1, topics::recreate),
                (1, configs::alter_group),
            ],
            Theme::Migration => &[
                (10, classic_groups::join),
                (10, consumer_groups::join),
                (8, consumer_groups::heartbeat),
                (6, classic_groups::heartbeat),
                (3, classic_groups::sync),
                (4, consumer_groups::leave),
                (3, classic_groups::leave),
                (4, consumer_groups::describe),
                (3, classic_groups::describe),
                (2, classic_groups::list),
                (4, offsets::commit),
            ],
            Theme::ShareGroups => &[
                (16, share_groups::work),
                (12, share_groups::produce),
                (5, share_groups::fetch),
                (1, share_groups::keep_releasing),
                (3, share_groups::close_session),
                (4, share_groups::heartbeat),
                (1, share_groups::join),
                (1, share_groups::leave),
                (3, share_groups::describe),
                (4, share_groups::describe_offsets),
                (1, share_groups::use_share_coordinator),
                (1, classic_groups::list),
                (1, classic_groups::describe),
                (1, consumer_groups::describe),
                (1, offsets::commit),
                (1, offsets::fetch),
                (1, offsets::delete),
            ],
            Theme::Topics => &[
                (14, topics::create_variously),
                (10, topics::metadata),
                (6, topics::describe_partitions),
                (6, topics::delete),
                (6, topics::grow),
                (4, topics::elect_leaders),
                (4, topics::reassign),
                (2, topics::list_reassignments),
                (3, topics::describe_log_dirs),
                (3, topics::alter_log_dirs),
                (2, records::produce),
            ],
            Theme::Configs => &[
                (14, configs::alter_incrementally),
                (5, configs::replace),
                (10, configs::describe),
                (5, configs::create_topic),
                (4, configs::alter_group),
                (3, configs::list_resources),
                (1, topics::delete),
            ],
            Theme::Cluster => &[
                (8, cluster::find_coordinator),
                (5, cluster::api_versions),
                (5, cluster::describe_cluster),
                (3, cluster::describe_quorum),
                (4, cluster::acls),
                (2, cluster::describe_user),
                (3, cluster::unsupported_version),
                (4, cluster::controller_request),
                (3, cluster::update_features),
                (4, cluster::change_nodes),
                (4, cluster::use_nameless_group),
                (2, cluster::write_internal_topic),
                (6, configs::alter_broker),
                (2, topics::metadata),
            ],
        }
    }

    fn inspections(self) -> &'static [fn(&mut Draft)] {
        match self {
            Theme::Records => &[records::read_all],
            Theme::Idempotence => &[records::read_all, producers::describe_producers],
            Theme::Transactions => &[records::read_all, producers::describe_transactions, offsets::fetch],
            Theme::Offsets => &[offsets::fetch],
            Theme::ClassicGroups => &[classic_groups::describe],
            Theme::ConsumerGroups => &[consumer_groups::describe],
            Theme::Migration => &[classic_groups::describe, consumer_groups::describe],
            Theme::Topics => &[topics::metadata],
            Theme::Configs => &[configs::describe],
            Theme::Cluster => &[],
            Theme::ShareGroups => &[share_groups::fetch, share_groups::describe_offsets, share_groups::change_offsets],
        }
    }
}

impl fmt::Display for Theme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Theme::NAMES.iter().find(|(theme, _)| theme == self).map_or("", |(_, name)| name))
    }
}

impl FromStr for Theme {
    type Err = String;

    fn from_str(text: &str) -> Result<Theme, String> {
        let found = Theme::NAMES.iter().find(|(_, name)| *name == text).map(|(theme, _)| *theme);
        found.ok_or_else(|| format!("choose from: {}", Theme::NAMES.map(|(_, name)| name).join(", ")))
    }
}

impl ProgramTheme {
    const STREAMS_GROUPS: &str = "streams-groups";

    pub fn all() -> Vec<ProgramTheme> {
        Theme::NAMES.iter().map(|(theme, _)| ProgramTheme::Base(*theme)).chain([ProgramTheme::StreamsGroups]).collect()
    }

    fn episodes(self) -> &'static [Episode] {
        match self {
            ProgramTheme::Base(theme) => theme.episodes(),
            ProgramTheme::StreamsGroups => &[
                (14, streams_groups::join),
                (16, streams_groups::heartbeat),
                (5, streams_groups::leave),
                (6, streams_groups::describe),
                (2, streams_groups::change_standby_replicas),
                (6, offsets::commit),
                (3, offsets::fetch),
                (2, offsets::delete),
                (3, producers::commit_offsets),
                (2, classic_groups::list),
                (2, classic_groups::delete),
                (1, classic_groups::describe),
                (1, classic_groups::join),
                (1, classic_groups::leave),
                (1, consumer_groups::join),
                (1, consumer_groups::describe),
                (2, topics::grow),
                (1, topics::delete),
                (1, topics::recreate),
            ],
        }
    }

    fn inspections(self) -> &'static [fn(&mut Draft)] {
        match self {
            ProgramTheme::Base(theme) => theme.inspections(),
            ProgramTheme::StreamsGroups => &[streams_groups::describe],
        }
    }
}

impl FromStr for ProgramTheme {
    type Err = String;

    fn from_str(text: &str) -> Result<ProgramTheme, String> {
        if text == Self::STREAMS_GROUPS {
            return Ok(ProgramTheme::StreamsGroups);
        }
        text.parse().map(ProgramTheme::Base).map_err(|choices| format!("{choices}, {}", Self::STREAMS_GROUPS))
    }
}
