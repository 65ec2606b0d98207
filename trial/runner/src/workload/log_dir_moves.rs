//! The administrators that move replicas between log directories.

use client::{Admin, ClientError, TopicPartition};
use evidence::{Annotation, What};
use host::Host;
use model::sorted::SortedMap;
use model::{Endpoint, Time};
use protocol::ErrorCode;
use scenarios::{LogDirMove, Spec};
use sim::{SimHost, World};

use super::changes::{Changes, LastError, PAUSE};
use super::{client_config, sleep_until, tasks};
use crate::cluster;

/// One move, and the time in which it is in force.
#[derive(Clone)]
struct Mover {
    planned: LogDirMove,
    at: Time,
    /// When the next move of its topic begins.
    superseded_at: Option<Time>,
    workload_end: Time,
    /// Whether the scenario deletes the topic. Otherwise a broker that does not know it is only behind.
    may_be_deleted: bool,
}

/// Starts an administrator for each move, which `changes` then waits for. Time zero is `zero`.
pub(crate) fn start(world: &World, scenario: &Spec, zero: Time, bootstrap: &[Endpoint], changes: &Changes) {
    let time = |(place, planned): (usize, &LogDirMove)| {
        let mut stream = world.stream(&format!("log_dir_moves/{place}"));
        (zero + super::phases::draw(planned.at, &mut stream), place)
    };
    let moves: SortedMap<_, _> = scenario.log_dir_moves.iter().enumerate().map(|one| (time(one), one.1)).collect();
    for (&(at, place), &planned) in &moves {
        let next = moves.range((at, place + 1)..).find(|(_, other)| other.topic == planned.topic);
        let superseded_at = next.map(|((at, _), _)| *at);
        let may_be_deleted =
            scenario.changes.iter().any(|change| change.topic() == Some(&planned.topic) && change.loses_topic());
        let workload_end = zero + scenario.length();
        let mover = Mover { planned: planned.clone(), at, superseded_at, workload_end, may_be_deleted };
        let name = format!("log directory administrator {}", place + 1);
        let (change, changes) = (format!("{planned} ({name})"), changes.clone());
        let (last_error, bootstrap, notes) = (changes.begin(&change), bootstrap.to_vec(), world.clone());
        tasks::start(world, &name, move |host| {
            let admin = Admin::new(host.clone(), client_config(bootstrap.clone(), host.name()));
            let (mover, last_error, notes) = (mover.clone(), last_error.clone(), notes.clone());
            let changes = changes.clone();
            async move {
                sleep_until(&host, mover.at).await;
                notes.note(What::Note { text: format!("requested: {}", mover.planned) });
                mover.run(&host, &admin, &last_error).await;
                notes.note(What::Note { text: format!("completed: {}", mover.planned) });
                notes.note(Annotation::LogDirMoveEnded { topic: mover.planned.topic.clone() }.into());
                changes.end(&last_error);
            }
        });
    }
}

impl Mover {
    async fn run(&self, host: &SimHost, admin: &Admin<SimHost>, last_error: &LastError) {
        let mut rate = None;
        while self.superseded_at.is_none_or(|at| host.world_time() < at) {
            let is_over = self.workload_end <= host.world_time();
            let wanted = self.planned.throttle.map(|throttle| throttle.0).filter(|_| !is_over);
            let attempt = async {
                // Another move may have left its throttle.
                if rate != Some((wanted, is_over)) {
                    admin.throttle_log_dirs(wanted).await?;
                    rate = Some((wanted, is_over));
                }
                self.request(admin, is_over).await
            };
            match attempt.await {
                Ok(None) | Err(ClientError::Unknown(_)) => return,
                Err(ClientError::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) if self.may_be_deleted => {
                    return;
                }
                Ok(Some(waiting_for)) => *last_error.lock() = Some(waiting_for),
                Err(error) => *last_error.lock() = Some(error.to_string()),
            }
            host.sleep(PAUSE).await;
        }
    }

    /// Requests the moves again, and names a replica that is still to arrive. Once the
    /// workload is over, the replicas that are offline no longer count: other checks decide whether they may be.
    async fn request(&self, admin: &Admin<SimHost>, is_over: bool) -> Result<Option<String>, ClientError> {
        let (name, path) = (&self.planned.topic, cluster::log_directory(self.planned.to));
        let (topic, live) = (admin.topic(name).await?, admin.describe_cluster().await?.brokers);
        let mut replicas = SortedMap::<_, Vec<TopicPartition>>::new();
        for (index, partition) in (0..).zip(&topic.partitions).filter(|(_, one)| !is_over || one.leader.is_some()) {
            for broker in if is_over { &partition.in_sync } else { &partition.replicas } {
                replicas.entry(*broker).or_default().push(TopicPartition::new(name, index));
            }
        }
        let mut waiting_for = None;
        for (broker, mut partitions) in replicas {
            let directories = match live.get(&broker) {
                Some(endpoint) => admin.log_dirs(endpoint).await.map(|directories| (endpoint, directories)),
                None => Err(ClientError::Missing),
            };
            let Ok((endpoint, directories)) = directories else {
                waiting_for = Some(format!("broker {broker} does not respond"));
                continue;
            };
            // An operator's procedure may have removed the directory.
            let Some(logs) = directories.iter().find(|one| one.path == path).map(|one| &one.logs) else { continue };
            // This also cancels a move that leads away from it.
            let refused = admin.move_to_log_dir(endpoint, &partitions, &path).await?;
            let is_unusable =
                |error: &ClientError| matches!(error, ClientError::Refused { code: ErrorCode::KafkaStorageError, .. });
            partitions.retain(|partition| {
                let is_damaged = refused.iter().any(|(one, error)| one == partition && is_unusable(error));
                logs.get(partition).is_none_or(|log| log.is_future) && !(is_over && is_damaged)
            });
            waiting_for =
                partitions.first().map(|one| format!("{one} has not arrived on broker {broker}")).or(waiting_for);
        }
        Ok(waiting_for)
    }
}
