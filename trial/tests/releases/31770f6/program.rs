//! A program for release 31770f6. Frozen: if it stops compiling or passing, users' programs do too.

use scenarios::{Profile, Scenario, catalogue, random};
use trial::Options;

#[test]
fn runs_the_catalogue_and_a_random_scenario() {
    let all: Vec<Scenario> = catalogue().iter().map(|tale: &scenarios::Tale| tale.scenario().unwrap()).collect();
    for scenario in [&all[0], &random(1, Profile::Calm)] {
        let finished = trial::run(scenario, 1, &Options { source: "mine".into(), ..Options::default() });
        assert!(finished.is_as_expected() && finished.violation.is_none());
        assert_eq!(Scenario::parse("mine", &scenario.to_toml()).unwrap(), finished.run.scenario);
    }
}

// Exhaustive patterns of the types that have had their shape since this release.
const _: fn(client::Acks) = |value| {
    use client::Acks as E;
    let (E::None | E::Leader | E::All) = value;
};
const _: fn(client::ClientError) = |value| {
    use client::ClientError as E;
    let (E::NoBroker(..)
    | E::NoBootstrap
    | E::Call(..)
    | E::Version(..)
    | E::Refused { .. }
    | E::NoLeader { .. }
    | E::Unknown(..)
    | E::Missing) = value;
};
const _: fn(client::ClusterInfo) = |client::ClusterInfo { id: _, controller: _, brokers: _ }| {};
const _: fn(client::ConsumeError) = |value| {
    use client::ConsumeError as E;
    let (E::OutOfRange { .. } | E::Truncated { .. } | E::Corrupt { .. } | E::Partition { .. } | E::Client(..)) = value;
};
const _: fn(client::ConsumerConfig) = |client::ConsumerConfig {
                                           client: _,
                                           out_of_range: _,
                                           isolation: _,
                                           fetch_wait_max: _,
                                           fetch_bytes_min: _,
                                           fetch_bytes_max: _,
                                           partition_bytes_max: _,
                                       }| {};
const _: fn(client::Election) = |value| {
    use client::Election as E;
    let (E::Preferred | E::Unclean) = value;
};
const _: fn(client::FeaturesInfo) = |client::FeaturesInfo { finalized: _, brokers: _ }| {};
const _: fn(client::Isolation) = |value| {
    use client::Isolation as E;
    let (E::ReadUncommitted | E::ReadCommitted) = value;
};
const _: fn(client::LevelUpdate) = |value| {
    use client::LevelUpdate as E;
    let (E::Upgrade | E::Downgrade | E::UnsafeDowngrade) = value;
};
const _: fn(client::Message) = |client::Message { key: _, value: _, headers: _, timestamp: _ }| {};
const _: fn(client::Move) = |client::Move { partition: _, replicas: _, adding: _, removing: _ }| {};
const _: fn(client::NewTopic) = |client::NewTopic { name: _, partitions: _, replication_factor: _, settings: _ }| {};
const _: fn(client::OutOfRange) = |value| {
    use client::OutOfRange as E;
    let (E::Earliest | E::Latest | E::Fail) = value;
};
const _: fn(client::PartitionInfo) = |client::PartitionInfo { leader: _, leader_epoch: _, replicas: _, in_sync: _ }| {};
const _: fn(client::Polled) = |client::Polled { partition: _, records: _, high_watermark: _ }| {};
const _: fn(client::Position) = |value| {
    use client::Position as E;
    let (E::Earliest | E::Latest | E::Time(..) | E::Offset(..)) = value;
};
const _: fn(client::ProducerConfig) = |client::ProducerConfig {
                                           client: _,
                                           acks: _,
                                           linger: _,
                                           batch_bytes: _,
                                           request_bytes_max: _,
                                           buffer_bytes_max: _,
                                           compression: _,
                                           delivery_timeout: _,
                                           retries: _,
                                           idempotent: _,
                                           in_flight_max: _,
                                           in_flight_per_partition_max: _,
                                       }| {};
const _: fn(client::QuorumInfo) =
    |client::QuorumInfo { leader: _, epoch: _, high_watermark: _, voters: _, observers: _ }| {};
const _: fn(client::QuorumReplica) =
    |client::QuorumReplica { id: _, directory: _, log_end: _, last_fetch: _, last_caught_up: _ }| {};
const _: fn(client::Reason) = |value| {
    use client::Reason as E;
    let (E::Refused(..)
    | E::Call(..)
    | E::Missing
    | E::NoLeader
    | E::NoPartition(..)
    | E::NoProducerId(..)
    | E::TooLarge(..)
    | E::BufferFull
    | E::Closed) = value;
};
const _: fn(client::Resource) = |value| {
    use client::Resource as E;
    let (E::Topic(..) | E::Cluster) = value;
};
const _: fn(client::SendError) = |value| {
    use client::SendError as E;
    let (E::NotWritten(..) | E::InDoubt(..)) = value;
};
const _: fn(client::Sent) = |client::Sent { partition: _, offset: _ }| {};
const _: fn(client::SettingInfo) = |client::SettingInfo { name: _, value: _, is_set: _, is_own: _ }| {};
const _: fn(client::TopicInfo) = |client::TopicInfo { id: _, partitions: _ }| {};
const _: fn(client::TopicPartition) = |client::TopicPartition { topic: _, partition: _ }| {};
const _: fn(evidence::Acks) = |value| {
    use evidence::Acks as E;
    let (E::All | E::Leader | E::None) = value;
};
const _: fn(evidence::Claims) = |evidence::Claims {
                                     acks: _,
                                     idempotent: _,
                                     isolation: _,
                                     unclean_election: _,
                                     min_insync_replicas: _,
                                     crash_budget: _,
                                 }| {};
const _: fn(evidence::Entry) = |evidence::Entry { index: _, time: _, node: _, what: _ }| {};
const _: fn(evidence::Harm) = |value| {
    use evidence::Harm as E;
    let (E::Rotted | E::Unreadable | E::Lost | E::Misdirected | E::MovedAway | E::Wiped) = value;
};
const _: fn(evidence::History) = |evidence::History { claims: _, operations: _, holes: _ }| {};
const _: fn(evidence::HistoryError) = |value| {
    use evidence::HistoryError as E;
    let (E::Empty | E::Line { .. } | E::Column { .. } | E::Operation { .. } | E::Read { .. }) = value;
};
const _: fn(evidence::Isolation) = |value| {
    use evidence::Isolation as E;
    let (E::ReadCommitted | E::ReadUncommitted) = value;
};
const _: fn(evidence::Membership) = |evidence::Membership { group: _, generation: _, keys: _ }| {};
const _: fn(evidence::MicroOperation) = |value| {
    use evidence::MicroOperation as E;
    let (E::Send { .. } | E::Poll | E::Polled(..)) = value;
};
const _: fn(evidence::Operation) =
    |evidence::Operation { index: _, time: _, process: _, outcome: _, action: _, error: _, rebalance_log: _ }| {};
const _: fn(evidence::Outcome) = |value| {
    use evidence::Outcome as E;
    let (E::Invoke | E::Ok | E::Fail | E::Info) = value;
};
const _: fn(evidence::Process) = |value| {
    use evidence::Process as E;
    let (E::Number(..) | E::Name(..)) = value;
};
const _: fn(evidence::Value) = |value| {
    use evidence::Value as E;
    let (E::Integer(..) | E::Text(..) | E::Json(..)) = value;
};
const _: fn(scenarios::Acks) = |value| {
    use scenarios::Acks as E;
    let (E::All | E::One | E::Zero) = value;
};
const _: fn(scenarios::AddPartitions) = |scenarios::AddPartitions { topic: _, to: _ }| {};
const _: fn(scenarios::AlterTopic) = |scenarios::AlterTopic { topic: _, settings: _ }| {};
const _: fn(scenarios::Atlas) = |value| {
    use scenarios::Atlas as E;
    let (E::On | E::Off) = value;
};
const _: fn(scenarios::Bandwidth) = |scenarios::Bandwidth { of: _, to: _, rate: _ }| {};
const _: fn(scenarios::Change) = |scenarios::Change { at: _, kind: _ }| {};
const _: fn(scenarios::Claims) = |scenarios::Claims {
                                      acks: _,
                                      idempotent: _,
                                      isolation: _,
                                      unclean_election: _,
                                      min_insync_replicas: _,
                                      flush_policy: _,
                                      crash_budget: _,
                                  }| {};
const _: fn(scenarios::Clients) = |value| {
    use scenarios::Clients as E;
    let (E::ReachBoth | E::StayWithOthers) = value;
};
const _: fn(scenarios::Clock) = |scenarios::Clock { of: _, offset: _, drift: _ }| {};
const _: fn(scenarios::ClockDrift) = |scenarios::ClockDrift { from: _, to: _ }| {};
const _: fn(scenarios::ClockOffset) = |scenarios::ClockOffset { from: _, to: _ }| {};
const _: fn(scenarios::Cluster) = |scenarios::Cluster {
                                       brokers: _,
                                       controllers: _,
                                       voters: _,
                                       flush_policy: _,
                                       log_dirs: _,
                                       buggify: _,
                                       racks: _,
                                       duration: _,
                                       config: _,
                                   }| {};
const _: fn(scenarios::Codec) = |value| {
    use scenarios::Codec as E;
    let (E::Gzip | E::Snappy | E::Lz4 | E::Zstd) = value;
};
const _: fn(scenarios::ConfigValue) = |value| {
    use scenarios::ConfigValue as E;
    let (E::Bool(..) | E::Number(..) | E::Text(..)) = value;
};
const _: fn(scenarios::Connections) = |scenarios::Connections { of: _, to: _ }| {};
const _: fn(scenarios::Cut) = |scenarios::Cut { split: _, from: _, direction: _, clients: _ }| {};
const _: fn(scenarios::DeadDisk) = |scenarios::DeadDisk { of: _, log_dir: _ }| {};
const _: fn(scenarios::Direction) = |value| {
    use scenarios::Direction as E;
    let (E::Both | E::In | E::Out) = value;
};
const _: fn(scenarios::DiskError) = |scenarios::DiskError { of: _, log_dir: _, on: _, chance: _ }| {};
const _: fn(scenarios::Fault) = |scenarios::Fault { when: _, moment: _, kind: _, lasts: _, during: _ }| {};
const _: fn(scenarios::Flap) = |scenarios::Flap { of: _, to: _, up: _, down: _, direction: _ }| {};
const _: fn(scenarios::FlushPolicy) = |value| {
    use scenarios::FlushPolicy as E;
    let (E::Commit | E::Os) = value;
};
const _: fn(scenarios::Goal) = |value| {
    use scenarios::Goal as E;
    let (E::Seen(..) | E::Point(..)) = value;
};
const _: fn(scenarios::Happened) = |scenarios::Happened { fault: _, at: _, lasts: _, whom: _ }| {};
const _: fn(scenarios::Isolation) = |value| {
    use scenarios::Isolation as E;
    let (E::ReadCommitted | E::ReadUncommitted) = value;
};
const _: fn(scenarios::Lies) = |scenarios::Lies { of: _, chance: _, atlas: _ }| {};
const _: fn(scenarios::LogDir) = |value| {
    use scenarios::LogDir as E;
    let (E::Number(..) | E::Of(..)) = value;
};
const _: fn(scenarios::Lossy) = |scenarios::Lossy { of: _, to: _, loss: _, direction: _ }| {};
const _: fn(scenarios::NetworkFault) = |value| {
    use scenarios::NetworkFault as E;
    let (E::Partition(..)
    | E::Bridge(..)
    | E::Ring(..)
    | E::Swizzle(..)
    | E::Flap(..)
    | E::Hold(..)
    | E::Slow(..)
    | E::Lossy(..)
    | E::Bandwidth(..)
    | E::Refuse(..)
    | E::Ignore(..)
    | E::Reset(..)
    | E::HalfOpen(..)
    | E::Strand(..)) = value;
};
const _: fn(scenarios::NodeFault) = |value| {
    use scenarios::NodeFault as E;
    let (E::Crash(..) | E::PowerLoss(..) | E::Restart(..) | E::Reconfigure(..) | E::Pause(..)) = value;
};
const _: fn(scenarios::Operation) = |value| {
    use scenarios::Operation as E;
    let (E::Read | E::Write | E::Sync) = value;
};
const _: fn(scenarios::PartitionName) = |scenarios::PartitionName { topic: _, index: _ }| {};
const _: fn(scenarios::Phase) = |scenarios::Phase { name: _, lasts: _ }| {};
const _: fn(scenarios::Producer) = |scenarios::Producer {
                                        topic: _,
                                        acks: _,
                                        idempotent: _,
                                        rate: _,
                                        during: _,
                                        starts: _,
                                        lasts: _,
                                        retries: _,
                                        keys: _,
                                        tombstones: _,
                                        partition: _,
                                        compression: _,
                                        large: _,
                                        count: _,
                                    }| {};
const _: fn(scenarios::Quiet) = |scenarios::Quiet { leave: _, within: _ }| {};
const _: fn(scenarios::Range) = |scenarios::Range { from: _, to: _ }| {};
const _: fn(scenarios::Rate) = |scenarios::Rate { count: _, per: _ }| {};
const _: fn(scenarios::Reassign) = |scenarios::Reassign { topic: _, to: _, throttle: _ }| {};
const _: fn(scenarios::Reconfigure) = |scenarios::Reconfigure { of: _, with: _ }| {};
const _: fn(scenarios::Requests) = |scenarios::Requests { of: _, from: _ }| {};
const _: fn(scenarios::ServerKey) = |scenarios::ServerKey { name: _, number_min: _ }| {};
const _: fn(scenarios::Sleep) = |value| {
    use scenarios::Sleep as E;
    let (E::Once { .. } | E::Repeated { .. }) = value;
};
const _: fn(scenarios::Slow) = |scenarios::Slow { of: _, to: _, latency: _, direction: _ }| {};
const _: fn(scenarios::SlowDisk) = |scenarios::SlowDisk { of: _, times: _ }| {};
const _: fn(scenarios::Step) = |value| {
    use scenarios::Step as E;
    let (E::End | E::Faults | E::Clients | E::Cluster | E::Words) = value;
};
const _: fn(scenarios::Swizzle) = |scenarios::Swizzle { of: _, step: _ }| {};
const _: fn(scenarios::Topic) = |scenarios::Topic { name: _, partitions: _, replicas: _, min_insync_replicas: _ }| {};
const _: fn(scenarios::When) = |value| {
    use scenarios::When as E;
    let (E::At(..) | E::Every { .. }) = value;
};
const _: fn(scenarios::Wiped) = |scenarios::Wiped { of: _, log_dir: _, atlas: _ }| {};
const _: fn(scenarios::WordError) = |scenarios::WordError { message: _, help: _ }| {};
const _: fn(trial::Reason) = |trial::Reason { promise: _, shape: _, event: _ }| {};
