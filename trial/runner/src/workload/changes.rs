//! The administrative changes of a scenario. Each has its own admin client, which retries until the change is made.

use std::sync::Arc;
use std::time::Duration;

use client::{Admin, ClientConfig, ClientError, Election, LevelUpdate, NewTopic, Resource, TopicPartition};
use conform::{ProgramClient, Versions};
use evidence::{OperatorStep, Order, What};
use host::Host;
use model::sorted::SortedMap;
use model::{BrokerId, Endpoint, MetadataVersion, Time};
use parking_lot::Mutex;
use scenarios::{Change, ChangeKind, Reassign, Scenario, Throughput, Topic};
use sim::{SimHost, World};

use crate::cluster;
use crate::workload::admin_log::{AdminLog, create_topic};
use crate::workload::{client_config, extremes, sleep_until, tasks};

/// Pause between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(300);

/// Why the last attempt failed, if one did.
pub(super) type LastError = Arc<Mutex<Option<String>>>;

/// Whether a leader in this topic has lost its disk, and the controller has not noticed yet.
pub(crate) type HasUnnoticedLoss = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The changes of a run: which are not done yet, and what came of them.
#[derive(Clone, Default)]
pub(crate) struct Changes {
    open: Arc<Mutex<Vec<(String, LastError)>>>,
    /// A sentence for each malformed response, and for each change that was made although it had to be refused.
    wrong_responses: Arc<Mutex<Vec<String>>>,
    /// How many partitions topics were given.
    pub(crate) grown: Arc<Mutex<SortedMap<String, i32>>>,
    pub(crate) voter_removals: Vec<Time>,
}

impl Changes {
    /// Sets an administrator to work on each; time zero is `zero`.
    pub(crate) fn start(
        world: &World,
        scenario: &Scenario,
        zero: Time,
        bootstrap: &[Endpoint],
        admin_log: &AdminLog,
        has_unnoticed_loss: HasUnnoticedLoss,
    ) -> Changes {
        let mut changes = Changes::default();
        let listeners: SortedMap<BrokerId, Endpoint> =
            cluster::plans(&scenario.cluster).into_iter().map(|plan| (plan.id, plan.config.listener)).collect();
        let replicas = scenario.topics.iter().map(|topic| topic.replicas).max().unwrap_or(1);
        let replicas = i16::try_from(replicas).unwrap_or(i16::MAX);
        let session_timeout = cluster::session_timeout(scenario);
        let begun: Vec<_> =
            scenario.changes.iter().map(|change| (change, changes.begin(&change.to_string()))).collect();
        for (place, (change, last_error)) in (1..).zip(begun.clone()) {
            let name = format!("administrator {place}");
            let mut stream = world.stream(&format!("changes/{place}"));
            let at = zero
                + change.at.from
                + stream.duration(Duration::ZERO..change.at.to - change.at.from + Duration::from_nanos(1));
            if matches!(change.kind, ChangeKind::RemoveVoter(_)) {
                changes.voter_removals.push(at);
            }
            let topic = change.topic().and_then(|topic| scenario.topic(topic)).cloned();
            let creation = topic.as_ref().map(|topic| create_topic(topic, scenario));
            let admin_log = admin_log.clone();
            let (world, change, bootstrap, own) = (world.clone(), change.clone(), bootstrap.to_vec(), changes.clone());
            let (listeners, has_unnoticed_loss) = (listeners.clone(), has_unnoticed_loss.clone());
            let first: Vec<LastError> =
                begun.iter().filter(|(other, _)| waits_for(&change, other)).map(|(_, one)| one.clone()).collect();
            tasks::start(&world.clone(), &name, move |host| {
                let (world, change, topic) = (world.clone(), change.clone(), topic.clone());
                let (bootstrap, own, listeners) = (bootstrap.clone(), own.clone(), listeners.clone());
                let (first, admin_log, creation, last_error) =
                    (first.clone(), admin_log.clone(), creation.clone(), last_error.clone());
                let has_unnoticed_loss = has_unnoticed_loss.clone();
                async move {
                    *last_error.lock() = Some("it is due after the end of the run; set `duration` in [cluster]".into());
                    sleep_until(&host, at).await;
                    *last_error.lock() = None;
                    while first.iter().any(|one| own.open.lock().iter().any(|(_, open)| Arc::ptr_eq(open, one))) {
                        host.sleep(PAUSE).await;
                    }
                    // An election changes nothing while the metadata has a leader, and would not be repeated.
                    while matches!(&change.kind, ChangeKind::ElectUnclean(topic) if has_unnoticed_loss(topic)) {
                        *last_error.lock() = Some("the controller has not noticed that a leader lost its disk".into());
                        host.sleep(PAUSE).await;
                    }
                    world.note(What::Note { text: format!("requested: {change}") });
                    let config = client_config(bootstrap, host.name());
                    let admin = Admin::new(host.clone(), config.clone());
                    let administrator = Administrator {
                        host: &host,
                        config: &config,
                        admin: &admin,
                        admin_log: &admin_log,
                        listeners: &listeners,
                        session_timeout,
                        replicas,
                        last_error: &last_error,
                        wrong_responses: &own.wrong_responses,
                    };
                    match &change.kind {
                        ChangeKind::Refused(kind) if administrator.is_refused(kind).await => {
                            host.note(What::Operator(OperatorStep::Refused));
                        }
                        ChangeKind::Refused(_) => own
                            .wrong_responses
                            .lock()
                            .push(format!("the cluster accepted a change that it should refuse: {change}")),
                        _ => administrator.apply(&change, topic.as_ref(), creation).await,
                    }
                    if let ChangeKind::AddPartitions(more) = &change.kind {
                        let count = i32::try_from(more.to).unwrap_or(i32::MAX);
                        // A topic that has more by then keeps them.
                        let mut grown = own.grown.lock();
                        let known = grown.entry(more.topic.clone()).or_default();
                        *known = count.max(*known);
                    }
                    // The replicas move later.
                    let state = if matches!(change.kind, ChangeKind::Reassign(_)) { "accepted" } else { "completed" };
                    world.note(What::Note { text: format!("{state}: {change}") });
                    own.end(&last_error);
                }
            });
        }
        changes
    }

    /// Adds a change that must be done by the end of the run.
    pub(super) fn begin(&self, change: &str) -> LastError {
        let last_error = LastError::default();
        self.open.lock().push((change.into(), last_error.clone()));
        last_error
    }

    /// A scenario can have the same change twice, so its text does not identify it.
    pub(super) fn end(&self, change: &LastError) {
        self.open.lock().retain(|(_, open)| !Arc::ptr_eq(open, change));
    }

    /// Waits until all are done; returns a sentence for each that is late or got a wrong response.
    pub(crate) async fn wait(&self, world: &World, wait_max: Duration) -> Vec<String> {
        let deadline = world.now() + wait_max;
        while world.now() < deadline && !self.open.lock().is_empty() {
            world.sleep(PAUSE).await;
        }
        let late = |(change, last_error): &(String, LastError)| {
            let last_error = last_error.lock();
            let last_error =
                last_error.as_ref().map_or(String::new(), |last_error| format!(" (last error: {last_error})"));
            format!("not done {} s after the faults ended: {change}{last_error}", wait_max.as_secs())
        };
        self.open.lock().iter().map(late).chain(self.wrong_responses.lock().iter().cloned()).collect()
    }
}

/// Whether `other` must be done before `change`. An outage would otherwise let their retries overtake each other.
fn waits_for(change: &Change, other: &Change) -> bool {
    match (&change.kind, &other.kind) {
        (ChangeKind::LiftThrottle(topic), ChangeKind::Reassign(reassign)) => {
            reassign.topic == *topic && reassign.throttle.is_some()
        }
        (ChangeKind::AlterTopic(later), ChangeKind::AlterTopic(earlier)) => {
            later.topic == earlier.topic && other.at.to < change.at.from
        }
        _ => change.loses_topic() && other.topic() == change.topic() && other.tiers_topic(),
    }
}

/// The admin client of one change.
struct Administrator<'a> {
    host: &'a SimHost,
    config: &'a ClientConfig,
    admin: &'a Admin<SimHost>,
    admin_log: &'a AdminLog,
    listeners: &'a SortedMap<BrokerId, Endpoint>,
    session_timeout: Duration,
    /// The replication factor for topics that the scenario does not declare.
    replicas: i16,
    /// What came of the last attempt.
    last_error: &'a LastError,
    wrong_responses: &'a Mutex<Vec<String>>,
}

impl Administrator<'_> {
    /// `creation` is the request that creates the topic again, for `remake_topic`.
    async fn apply(&self, change: &Change, topic: Option<&Topic>, creation: Option<Order>) {
        let Administrator { host, admin, admin_log, listeners, .. } = *self;
        match &change.kind {
            ChangeKind::Refused(_) => {}
            ChangeKind::DeleteTopic(name) => self.delete(name).await,
            ChangeKind::RemakeTopic(name) => {
                self.delete(name).await;
                if let Some((topic, creation)) = topic.zip(creation) {
                    let new = new_topic(topic);
                    admin_log.record(creation, self.until_done(|| admin.create_topic(&new))).await;
                }
            }
            ChangeKind::AddPartitions(more) => {
                let (topic, count) = (more.topic.clone(), i32::try_from(more.to).unwrap_or(i32::MAX));
                let grown = self.until_done(|| admin.add_partitions(&more.topic, count));
                admin_log.record(Order::GrowTopic { topic, partitions: count }, grown).await;
            }
            ChangeKind::AlterTopic(alter) => {
                let order = Order::SetTopic { topic: alter.topic.clone(), settings: alter.settings.clone() };
                let settings = alter.settings.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect();
                let resource = Resource::Topic(alter.topic.clone());
                admin_log.record(order, self.until_done(|| admin.alter_settings(&resource, &settings))).await;
            }
            ChangeKind::Reassign(reassign) => self.reassign(reassign).await,
            ChangeKind::CancelReassignment(name) => self.cancel(name).await,
            ChangeKind::LiftThrottle(name) => {
                let topics = [Arc::from(name.as_str())].into();
                let lifted = self.until_done(|| admin.lift_throttle(&topics));
                admin_log.record(Order::LiftThrottle { topic: name.clone() }, lifted).await;
            }
            ChangeKind::ElectPreferred(name) => self.elect(name, Election::Preferred).await,
            ChangeKind::ElectUnclean(name) => self.elect(name, Election::Unclean).await,
            ChangeKind::Inspect(name) => inspect(admin, name).await,
            ChangeKind::ExtremeRequests(name) => extremes::send(host, self.config, name, self.session_timeout).await,
            ChangeKind::RunProgram(seed) => self.run_program(*seed).await,
            ChangeKind::AddVoter(node) => {
                let node = BrokerId(i32::try_from(*node).unwrap_or(i32::MAX));
                if let Some(endpoint) = listeners.get(&node) {
                    let added = self.until_done(|| admin.add_voter(node, endpoint));
                    admin_log.record(Order::Vote { node, votes: true }, added).await;
                }
            }
            ChangeKind::RemoveVoter(node) => {
                let node = BrokerId(i32::try_from(*node).unwrap_or(i32::MAX));
                let removed = self.until_done(|| admin.remove_voter(node));
                admin_log.record(Order::Vote { node, votes: false }, removed).await;
            }
            ChangeKind::UnregisterBroker(broker) => {
                let broker = BrokerId(i32::try_from(*broker).unwrap_or(i32::MAX));
                let unregistered = self.until_done(|| admin.unregister_broker(broker));
                admin_log.record(Order::Unregister { broker }, unregistered).await;
            }
            ChangeKind::UpdateFeatures(level) => {
                let level = MetadataVersion(*level);
                let brought = self.until_done(|| update_level(admin, level));
                admin_log.record(Order::Level { level }, brought).await;
            }
            ChangeKind::DeleteRecords(name) => {
                for index in (0..).take(topic.map_or(0, |topic| topic.partitions as usize)) {
                    tasks::delete_records(host, admin, &admin_log.recorder, &TopicPartition::new(name, index)).await;
                }
            }
        }
    }

    /// Requests a change until the cluster makes it, or refuses it for good.
    async fn is_refused(&self, kind: &ChangeKind) -> bool {
        let Administrator { admin, listeners, .. } = *self;
        let id = |node: &u32| BrokerId(i32::try_from(*node).unwrap_or(i32::MAX));
        loop {
            let result = match kind {
                ChangeKind::AlterTopic(alter) => {
                    let settings = alter.settings.iter().map(|(name, value)| (name.clone(), Some(value.clone())));
                    admin.alter_settings(&Resource::Topic(alter.topic.clone()), &settings.collect()).await
                }
                ChangeKind::AddVoter(node) => admin.add_voter(id(node), &listeners[&id(node)]).await,
                ChangeKind::RemoveVoter(node) => admin.remove_voter(id(node)).await,
                ChangeKind::UnregisterBroker(broker) => admin.unregister_broker(id(broker)).await,
                ChangeKind::UpdateFeatures(level) => update_level(admin, MetadataVersion(*level)).await,
                other => panic!("{other:?} cannot be expected to be refused: a scenario that was read has none"),
            };
            match result {
                Ok(()) => return false,
                Err(error @ ClientError::Refused { .. }) if !error.is_retriable() => return true,
                Err(error) => *self.last_error.lock() = Some(error.to_string()),
            }
            self.host.sleep(PAUSE).await;
        }
    }

    async fn run_program(&self, seed: u64) {
        let Administrator { host, config, .. } = *self;
        let mut client = ProgramClient::new(host.clone(), &config.bootstrap, &host.name().replace(' ', "-"));
        let (options, themes) = (conform::Options::new(Versions::all()), conform::ProgramTheme::all());
        client.run(&conform::generate_with(seed, &options, &themes), self.replicas).await;
        self.wrong_responses.lock().extend_from_slice(client.malformed_responses());
        while let Err(error) = client.clean_up().await {
            *self.last_error.lock() = Some(error);
            host.sleep(PAUSE).await;
        }
    }

    async fn delete(&self, name: &str) {
        let deleted = self.until_done(|| self.admin.delete_topic(name));
        self.admin_log.record(Order::DeleteTopic { topic: name.to_owned() }, deleted).await;
    }

    async fn reassign(&self, reassign: &Reassign) {
        let Administrator { admin, admin_log, .. } = *self;
        let topic = || reassign.topic.clone();
        let to: Vec<BrokerId> = reassign.to.iter().filter_map(|&id| i32::try_from(id).ok()).map(BrokerId).collect();
        if let Some(Throughput(bytes_per_second)) = reassign.throttle {
            // In force from its first attempt on.
            let id = admin_log.requested(Order::Throttle { topic: topic(), bytes_per_second });
            admin_log.completed(id);
        }
        self.until_done(async || {
            let all = partitions(admin, &reassign.topic).await?;
            let indexes = all.iter().map(|each| each.partition).collect();
            let moves: Vec<_> = all.into_iter().map(|each| (each, Some(to.clone()))).collect();
            if let Some(Throughput(bytes_per_second)) = reassign.throttle {
                admin.throttle(&moves, bytes_per_second).await?;
            }
            let id = admin_log.requested(Order::Place { topic: topic(), partitions: indexes, replicas: to.clone() });
            admin.reassign(&moves).await?;
            admin_log.completed(id);
            Ok(())
        })
        .await;
    }

    async fn cancel(&self, name: &str) {
        let Administrator { admin, admin_log, .. } = *self;
        self.until_done(async || {
            let moves = admin.reassignments().await?.into_iter().filter(|moving| *moving.partition.topic == *name);
            let (mut cancelled, mut given) = (Vec::new(), Vec::new());
            for moving in moves {
                let stay = |broker: &BrokerId| !moving.adding.contains(broker);
                let replicas = moving.replicas.iter().copied().filter(stay).collect();
                let partitions = vec![moving.partition.partition];
                given.push(admin_log.requested(Order::Place { topic: name.to_owned(), partitions, replicas }));
                cancelled.push((moving.partition, None));
            }
            admin.reassign(&cancelled).await?;
            given.into_iter().for_each(|id| admin_log.completed(id));
            Ok(())
        })
        .await;
    }

    async fn elect(&self, name: &str, election: Election) {
        let Administrator { admin, admin_log, .. } = *self;
        self.until_done(async || {
            let all = partitions(admin, name).await?;
            let (topic, partitions) = (name.to_owned(), all.iter().map(|each| each.partition).collect());
            let id = admin_log.requested(match election {
                Election::Preferred => Order::GiveBack { topic, partitions },
                Election::Unclean => Order::Rescue { topic, partitions },
            });
            admin.elect_leaders(election, &all).await?;
            admin_log.completed(id);
            Ok(())
        })
        .await;
    }

    /// Retries after every error, except those that show that an earlier attempt succeeded.
    async fn until_done<F: Future<Output = Result<(), ClientError>>>(&self, mut attempt: impl FnMut() -> F) {
        use protocol::ErrorCode::{
            BrokerIdNotRegistered, DuplicateVoter, InvalidPartitions, NoReassignmentInProgress, TopicAlreadyExists,
            VoterNotFound,
        };

        let mut is_first = true;
        loop {
            match attempt().await {
                Ok(()) => return,
                Err(
                    ClientError::Unknown(_)
                    | ClientError::Refused {
                        code:
                            BrokerIdNotRegistered
                            | TopicAlreadyExists
                            | InvalidPartitions
                            | NoReassignmentInProgress
                            | DuplicateVoter
                            | VoterNotFound,
                        ..
                    },
                ) if !is_first => {
                    return;
                }
                Err(error) => *self.last_error.lock() = Some(error.to_string()),
            }
            is_first = false;
            self.host.sleep(PAUSE).await;
        }
    }
}

async fn update_level(admin: &Admin<SimHost>, level: MetadataVersion) -> Result<(), ClientError> {
    let is_lower = level < admin.describe_features().await?.finalized;
    let update = if is_lower { LevelUpdate::Downgrade } else { LevelUpdate::Upgrade };
    admin.update_level(level, update, false).await
}

/// Sends every describe and list request once. Errors are ignored: the cluster only has to survive the requests.
async fn inspect(admin: &Admin<SimHost>, topic: &str) {
    let _cluster = (admin.describe_cluster().await, admin.describe_quorum().await, admin.describe_features().await);
    let _settings = admin.settings(&Resource::Topic(topic.to_owned())).await;
    let _topics = admin.topics().await;
    let moves = admin.reassignments().await.unwrap_or_default();
    let _sizes = admin.sizes(&moves).await;
    for group in admin.groups().await.unwrap_or_default() {
        let _group = (admin.group(&group.name).await, admin.group_offsets(&group.name).await);
    }
    for transaction in admin.transactions().await.unwrap_or_default() {
        let _transaction = admin.transaction(&transaction.id).await;
    }
    let _hanging = admin.hanging_transactions().await;
}

/// Every partition that a topic has now.
async fn partitions(admin: &Admin<SimHost>, topic: &str) -> Result<Vec<TopicPartition>, ClientError> {
    let known = admin.topic(topic).await?;
    Ok((0..).take(known.partitions.len()).map(|index| TopicPartition::new(topic, index)).collect())
}

/// A topic as the scenario declares it.
pub fn new_topic(topic: &Topic) -> NewTopic {
    NewTopic {
        name: topic.name.clone(),
        partitions: i32::try_from(topic.partitions).unwrap_or(i32::MAX),
        replication_factor: i16::try_from(topic.replicas).unwrap_or(i16::MAX),
        settings: [("min.insync.replicas".to_owned(), topic.min_insync_replicas.to_string())].into(),
    }
}
