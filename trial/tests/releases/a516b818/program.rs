//! A program for release a516b818. Frozen: if it stops compiling or passing, users' programs do too.

use scenarios::{Fault, FaultKind, NodeFault, Scenario, Selector, When, catalogue};
use trial::{Branch, Fork, Options};

#[test]
fn builds_a_fault_and_forks_its_run() {
    let kind = FaultKind::Node(NodeFault::Crash(Selector::Broker(2)));
    let fault = Fault { when: When::At("1s".parse().unwrap()), moment: None, kind, lasts: None, during: None };
    let scenario = Scenario { faults: vec![fault], expect: Default::default(), ..catalogue()[0].scenario().unwrap() };
    let branch = Branch::of(vec![Fork::Reseed { event: 100, seed: 7, only: None }]);
    let finished = trial::run_branch(&scenario, 1, &Options::default(), &branch);
    assert!(finished.is_as_expected() && finished.branch.errors.is_empty());
    assert_eq!(finished.happened()[0].whom, ["broker 2"]);
}

// Exhaustive patterns of the types that have had their shape since this release.
const _: fn(client::BrokerInfo) = |client::BrokerInfo { endpoint: _, rack: _, is_fenced: _ }| {};
const _: fn(client::CallError) = |value| {
    use client::CallError as E;
    let (E::Connect(..)
    | E::Refused(..)
    | E::Request(..)
    | E::Timeout
    | E::Closed
    | E::Reset(..)
    | E::Malformed(..)
    | E::Authentication(..)) = value;
};
const _: fn(client::ClientConfig) = |client::ClientConfig {
                                         bootstrap: _,
                                         client_id: _,
                                         rack: _,
                                         metadata_age_max: _,
                                         connect_timeout: _,
                                         request_timeout: _,
                                         operation_timeout: _,
                                         retry_backoff: _,
                                         retry_backoff_max: _,
                                         security: _,
                                     }| {};
const _: fn(client::LogDirectoryInfo) = |client::LogDirectoryInfo { path: _, is_online: _, space: _ }| {};
const _: fn(client::NodeInfo) = |client::NodeInfo {
                                     id: _,
                                     cluster: _,
                                     is_controller: _,
                                     controller: _,
                                     brokers: _,
                                     voters: _,
                                     versions: _,
                                     finalized: _,
                                     directories: _,
                                 }| {};
const _: fn(client::UserInfo) = |client::UserInfo { name: _, mechanism: _, iterations: _ }| {};
const _: fn(evidence::FoundLog) = |evidence::FoundLog { node: _, partition: _, ranges: _ }| {};
const _: fn(evidence::OperatorStep) = |value| {
    use evidence::OperatorStep as E;
    let (E::DiskSaved
    | E::DiskPutBack { .. }
    | E::BackupTaken
    | E::BackupRestored
    | E::MistakeMade
    | E::MistakeCorrected
    | E::LeftCluster
    | E::ReturnedToCluster
    | E::Refused
    | E::Done
    | E::DisksInspected { .. }) = value;
};
const _: fn(evidence::Probe) = |evidence::Probe { user: _, broker: _, sent: _, seen: _ }| {};
const _: fn(evidence::Seen) = |value| {
    use evidence::Seen as E;
    let (E::Access { .. } | E::ScramLogin { .. } | E::Attempt { .. } | E::Usage { .. } | E::Confirmed(..)) = value;
};
const _: fn(evidence::What) = |value| {
    use evidence::What as E;
    let (E::Witnessed(..)
    | E::NodeStarted
    | E::NodeCrashed
    | E::PowerLost
    | E::NodePaused
    | E::NodeResumed
    | E::DiskHurt { .. }
    | E::DiskMended
    | E::NodeStopped { .. }
    | E::FaultBegan { .. }
    | E::FaultEnded { .. }
    | E::Client { .. }
    | E::QuietBegan { .. }
    | E::QuietEnded
    | E::LogStored { .. }
    | E::LogFlawed { .. }
    | E::LogKept { .. }
    | E::LogImported { .. }
    | E::DiskMeasured { .. }
    | E::Ordered { .. }
    | E::OrderDone { .. }
    | E::Operator(..)
    | E::Probed(..)
    | E::Note { .. }) = value;
};
const _: fn(scenarios::Backup) = |scenarios::Backup { after: _, taken: _ }| {};
const _: fn(scenarios::ChangeKind) = |value| {
    use scenarios::ChangeKind as E;
    let (E::DeleteTopic(..)
    | E::RemakeTopic(..)
    | E::AddPartitions(..)
    | E::AlterTopic(..)
    | E::Reassign(..)
    | E::CancelReassignment(..)
    | E::LiftThrottle(..)
    | E::ElectPreferred(..)
    | E::ElectUnclean(..)
    | E::DeleteRecords(..)
    | E::Inspect(..)
    | E::ExtremeRequests(..)
    | E::RunProgram(..)
    | E::AddVoter(..)
    | E::RemoveVoter(..)
    | E::UnregisterBroker(..)
    | E::UpdateFeatures(..)
    | E::Refused(..)) = value;
};
const _: fn(scenarios::Counted) = |value| {
    use scenarios::Counted as E;
    let (E::Gone
    | E::Unread
    | E::WrittenTwice
    | E::ResultsTwice
    | E::ReadAgain
    | E::OutOfOrder
    | E::Silence
    | E::Redelivered) = value;
};
const _: fn(scenarios::DiskFault) = |value| {
    use scenarios::DiskFault as E;
    let (E::Full(..)
    | E::Quota(..)
    | E::NoInodes(..)
    | E::Error(..)
    | E::Dead(..)
    | E::Stalled(..)
    | E::Slow(..)
    | E::Rot(..)
    | E::Unreadable(..)
    | E::LostWrites(..)
    | E::MisdirectedWrites(..)
    | E::Wiped(..)) = value;
};
const _: fn(scenarios::Expect) = |scenarios::Expect {
                                      reach: _,
                                      unavailable_at_most: _,
                                      failover_at_most: _,
                                      elections_at_most: _,
                                      acknowledged_at_least: _,
                                      unread_at_most: _,
                                      read_again_at_most: _,
                                      out_of_order_at_most: _,
                                      redelivered_at_most: _,
                                      levels_off: _,
                                      broken: _,
                                      allowed: _,
                                  }| {};
const _: fn(scenarios::FaultKind) = |value| {
    use scenarios::FaultKind as E;
    let (E::Node(..) | E::Network(..) | E::Disk(..) | E::Clock(..) | E::Operator(..)) = value;
};
const _: fn(scenarios::Job) = |scenarios::Job {
                                   topic: _,
                                   every: _,
                                   transactions: _,
                                   transaction_version: _,
                                   works: _,
                                   aborts: _,
                                   reads: _,
                                   new_names: _,
                               }| {};
const _: fn(scenarios::LostVoters) = |scenarios::LostVoters { of: _, start_empty: _, reset_survivor: _ }| {};
const _: fn(scenarios::Misconfigure) =
    |scenarios::Misconfigure { of: _, node_id: _, cluster_id: _, voters: _, log_dirs: _ }| {};
const _: fn(scenarios::Moment) = |value| {
    use scenarios::Moment as E;
    let (E::WritesInFlight | E::LeaderIsNew | E::NodeIsStarting) = value;
};
const _: fn(scenarios::Old) =
    |scenarios::Old { offset: _, epochs_left: _, sequences_left: _, aborted_transactions: _, expiring_ids: _ }| {};
const _: fn(scenarios::OldDisk) = |scenarios::OldDisk { of: _, after: _, taken: _, outage: _, atlas: _ }| {};
const _: fn(scenarios::OperatorFault) = |value| {
    use scenarios::OperatorFault as E;
    let (E::Roll(..)
    | E::Grow(..)
    | E::Retire(..)
    | E::ReplaceDisk(..)
    | E::ChangeAddress(..)
    | E::RestoreBackup(..)
    | E::LoseVoters(..)
    | E::DamagedMetadata(..)
    | E::OldDisk(..)
    | E::Unmounted(..)
    | E::Duplicate(..)
    | E::Misconfigure(..)) = value;
};
const _: fn(scenarios::Profile) = |value| {
    use scenarios::Profile as E;
    let (E::Standard | E::Long | E::Calm | E::Nodes | E::Network | E::Disk | E::Steady) = value;
};
const _: fn(scenarios::Roll) = |scenarios::Roll { of: _, with: _, voters: _, log_dirs: _ }| {};
const _: fn(scenarios::SaslMechanism) = |value| {
    use scenarios::SaslMechanism as E;
    let (E::Plain | E::ScramSha256 | E::ScramSha512 | E::OAuthBearer) = value;
};
const _: fn(scenarios::Scenario) = |scenarios::Scenario {
                                        format: _,
                                        title: _,
                                        teaches: _,
                                        seed: _,
                                        cluster: _,
                                        old: _,
                                        phases: _,
                                        topics: _,
                                        producers: _,
                                        consumers: _,
                                        pipelines: _,
                                        jobs: _,
                                        workers: _,
                                        groups: _,
                                        faults: _,
                                        changes: _,
                                        security: _,
                                        claims: _,
                                        quiet: _,
                                        expect: _,
                                    }| {};
const _: fn(scenarios::ScenarioFile) = |scenarios::ScenarioFile { path: _, text: _ }| {};
const _: fn(scenarios::Sectors) = |scenarios::Sectors { of: _, topic: _, sectors: _, atlas: _ }| {};
const _: fn(scenarios::Security) = |scenarios::Security { mechanism: _, session: _, guests: _, changes: _ }| {};
const _: fn(scenarios::SecurityAction) = |value| {
    use scenarios::SecurityAction as E;
    let (E::Add(..) | E::Revoke(..) | E::NewPassword(..) | E::DeleteUser(..) | E::Quota(..)) = value;
};
const _: fn(scenarios::SecurityChange) =
    |scenarios::SecurityChange { at: _, allow: _, deny: _, revoke: _, new_password: _, delete_user: _, quota: _ }| {};
const _: fn(scenarios::Selector) = |value| {
    use scenarios::Selector as E;
    let (E::LeaderOf(..)
    | E::FollowerOf(..)
    | E::FollowersOf(..)
    | E::ReplicasOf(..)
    | E::FollowerInSyncOf(..)
    | E::FollowersInSyncOf(..)
    | E::CoordinatorOf(..)
    | E::TransactionCoordinatorOf(..)
    | E::Controller
    | E::Broker(..)
    | E::RandomBroker
    | E::AnyBrokers(..)
    | E::RandomMinority
    | E::RandomMajority
    | E::AllBrokers
    | E::AllNodes
    | E::Producer(..)
    | E::Consumer(..)
    | E::Pipeline(..)
    | E::Worker(..)
    | E::RandomClient
    | E::AllClients
    | E::Several(..)) = value;
};
const _: fn(scenarios::Taken) = |value| {
    use scenarios::Taken as E;
    let (E::Stopped | E::Running) = value;
};
const _: fn(scenarios::Unmounted) = |scenarios::Unmounted { of: _, log_dir: _ }| {};
const _: fn(trial::Fork) = |value| {
    use trial::Fork as E;
    let (E::Reseed { .. } | E::NoMoreFaults { .. } | E::Fault { .. } | E::Step { .. }) = value;
};
const _: fn(trial::Placements) =
    |trial::Placements { forks: _, writes: _, syncs: _, messages: _, repeated_messages: _ }| {};
const _: fn(trial::StepFault) = |value| {
    use trial::StepFault as E;
    let (E::Crash | E::PowerLoss | E::DiskError | E::LostMessage | E::Isolation) = value;
};
