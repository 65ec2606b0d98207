//! Broker registration, heartbeats and session expiry (KIP-631).

use model::{BrokerEpoch, BrokerId, Bug, DirectoryId, Time};

use super::draft::Draft;
use super::record::RegisterBroker;
use super::rollback::inherited_epochs;
use super::{
    Controller, Decision, Heartbeat, HeartbeatReply, Image, Record, Refusal, RegisteredSettings, Registrant,
    Registration, Reply,
};

impl Controller {
    /// A new process of a broker replaces the previous one at once, unless that one may still be running.
    pub(super) fn register_broker(
        &self,
        now: Time,
        registrant: &Registrant,
        settings: RegisteredSettings,
    ) -> Result<Decision, Refusal> {
        self.check_versions(registrant)?;
        if let Some(known) = self.image.brokers.get(&registrant.broker)
            && known.incarnation == registrant.incarnation
        {
            return Ok(Decision { records: Vec::new(), reply: Reply::Registered { epoch: known.epoch } });
        }
        if let Some(known) = self.image.brokers.get(&registrant.broker)
            && self.has_session(now, registrant.broker, known)
            && !(self.settings.topic_defaults.added.has_fast_failure_detection && is_successor(registrant, known))
            && !self.settings.planted.has(Bug::DuplicateIdAccepted)
        {
            let (broker, endpoint) = (registrant.broker, known.endpoint.clone());
            return Err(Refusal::DuplicateBrokerRegistration { broker, endpoint });
        }
        if self.image.brokers.get(&registrant.broker).is_some_and(|known| !known.fenced) {
            model::reached!("a new process of a broker came before the old one's session ended");
        }
        let mut draft = self.draft();
        let epoch = BrokerEpoch(draft.image.end.0);
        draft.push(Record::RegisterBroker(RegisterBroker {
            epoch: None,
            broker: registrant.broker,
            incarnation: registrant.incarnation,
            endpoint: registrant.endpoint.clone(),
            rack: registrant.rack.clone(),
            versions: Some(registrant.versions),
            directories: (!registrant.directories.is_empty()).then(|| registrant.directories.clone()),
            listeners: (!registrant.listeners.is_empty()).then(|| registrant.listeners.clone()),
            directory_epochs: Some(inherited_epochs(&self.image, registrant)).filter(|epochs| !epochs.is_empty()),
        }));
        // A clean shutdown does not count if a later registration may have written more.
        let known = self.image.brokers.get(&registrant.broker);
        let stopped_in_order = known
            .zip(registrant.previous_epoch)
            .is_some_and(|(known, previous)| previous == known.epoch || known.has_not_served_since(previous));
        if stopped_in_order {
            model::reached!("a broker came back that had stopped in order");
        }
        let before = self.image.registered_settings(registrant.broker);
        if settings != before {
            draft.push(settings.record(registrant.broker));
        }
        if !stopped_in_order && !self.has_synced(before, settings) {
            draft.distrust(registrant.broker);
        }
        if !self.settings.planted.has(Bug::RestartKeepsLeadership) {
            draft.settle_partitions_of(&[registrant.broker]);
        }
        Ok(Decision { records: draft.records, reply: Reply::Registered { epoch } })
    }

    /// Whether the previous process synced what it acknowledged. The new one's policy counts too, because a controller
    /// of an earlier release does not update the record.
    fn has_synced(&self, previous: RegisteredSettings, new: RegisteredSettings) -> bool {
        let is_assumed = model::planted!(self.settings.planted, "flush-policy-assumed",
            missing: "The controller judges a restarted broker by that broker's `flush.policy`, not by its own.",
            had: "Trial's broker", breaks: "a replica that has lost unsynced records is elected");
        let reported = previous.syncs_before_ack.into_iter().chain(new.syncs_before_ack).min();
        reported.filter(|_| !is_assumed).unwrap_or(self.settings.answers_after_sync)
    }

    pub(super) fn heartbeat(&self, heartbeat: &Heartbeat) -> Result<Decision, Refusal> {
        let registration = self.registration(heartbeat.broker, heartbeat.epoch)?;
        let is_caught_up = heartbeat.epoch.0 < heartbeat.metadata_end.0;
        let mut draft = None;
        let epochs = registration.changed_directory_epochs(heartbeat);
        if !epochs.is_empty() {
            draft.get_or_insert_with(|| self.draft()).take_directory_epochs(heartbeat.broker, registration, &epochs);
        }
        let is_lost = |directory: &DirectoryId| heartbeat.offline_directories.contains(directory);
        if registration.directories.iter().any(is_lost) {
            model::reached!("a controller learned that a broker had lost a log directory");
            let left = registration.directories.iter().copied().filter(|directory| !is_lost(directory)).collect();
            draft.get_or_insert_with(|| self.draft()).leave_directories(heartbeat.broker, left);
        }
        let mut should_shut_down = false;
        if heartbeat.wants_shut_down {
            should_shut_down = registration.fenced
                || (registration.in_controlled_shutdown && !leads_anything(&self.image, heartbeat.broker));
            if should_shut_down && !registration.fenced {
                model::reached!("a broker was let go in order");
                draft.get_or_insert_with(|| self.draft()).fence(heartbeat.broker, true);
            } else if !registration.in_controlled_shutdown && !registration.fenced {
                draft.get_or_insert_with(|| self.draft()).begin_controlled_shutdown(heartbeat.broker);
            }
        } else if heartbeat.wants_fence != registration.fenced && (heartbeat.wants_fence || is_caught_up) {
            draft.get_or_insert_with(|| self.draft()).fence(heartbeat.broker, heartbeat.wants_fence);
        }
        let after = draft.as_ref().map_or(&self.image, |draft| &draft.image);
        let is_fenced = after.brokers.get(&heartbeat.broker).is_none_or(|registration| registration.fenced);
        let reply = Reply::Heartbeat(HeartbeatReply { is_caught_up, is_fenced, should_shut_down });
        Ok(Decision { records: draft.map_or_else(Vec::new, |draft: Draft| draft.records), reply })
    }

    /// Removes a broker permanently. Its replicas stay assigned to it, so reassign them first.
    pub(super) fn unregister_broker(&self, broker: BrokerId) -> Result<Decision, Refusal> {
        if !self.image.brokers.contains_key(&broker) {
            return Err(Refusal::BrokerIdNotRegistered(broker));
        }
        let mut draft = self.draft();
        draft.unregister(broker);
        Ok(Decision { records: draft.records, reply: Reply::Unregistered })
    }

    pub(super) fn expire_sessions(&self, now: Time) -> Decision {
        let unfenced = self.image.brokers.iter().filter(|(_, registration)| !registration.fenced);
        self.fence(unfenced.map(|(&broker, _)| broker).filter(|broker| self.session_ends(*broker) <= now).collect())
    }

    /// Fences dead processes before their sessions expire. Ignores brokers that are fenced or have registered again.
    pub(super) fn end_sessions(&self, gone: &[(BrokerId, BrokerEpoch)]) -> Decision {
        let is_counted_on = |&(broker, epoch): &(BrokerId, BrokerEpoch)| {
            self.image.brokers.get(&broker).is_some_and(|known| known.epoch == epoch && !known.fenced)
        };
        let mut gone: Vec<BrokerId> = gone.iter().copied().filter(is_counted_on).map(|(broker, _)| broker).collect();
        if self.settings.planted.has(Bug::NeverFence) {
            gone.clear();
        }
        if !gone.is_empty() {
            model::reached!("a broker's process was gone before its session ended");
        }
        self.fence(gone)
    }

    /// These processes are gone, so others may register in their place at once.
    pub(super) fn forget_sessions(&mut self, gone: &[(BrokerId, BrokerEpoch)]) {
        for &(broker, epoch) in gone {
            if self.registration(broker, epoch).is_ok() {
                self.heard.remove(&broker);
            }
        }
    }

    /// True if the registered process may be alive. A fenced one has a session while it heartbeats, as during recovery.
    fn has_session(&self, now: Time, broker: BrokerId, known: &Registration) -> bool {
        let is_gone = known.fenced && (known.in_controlled_shutdown || !self.heard.contains_key(&broker));
        !is_gone && now < self.session_ends(broker)
    }

    fn fence(&self, silent: Vec<BrokerId>) -> Decision {
        if silent.is_empty() {
            return Decision { records: Vec::new(), reply: Reply::SessionsExpired };
        }
        if 1 < silent.len() {
            model::reached!("several sessions ended at once");
        }
        let mut draft = self.draft();
        draft.fence_all(&silent);
        Decision { records: draft.records, reply: Reply::SessionsExpired }
    }

    /// The registration of `broker`, if `epoch` is current.
    pub(super) fn registration(&self, broker: BrokerId, epoch: BrokerEpoch) -> Result<&Registration, Refusal> {
        let registration = self.image.brokers.get(&broker).ok_or(Refusal::BrokerIdNotRegistered(broker))?;
        if registration.epoch != epoch {
            model::reached!("a process that was replaced was refused");
            return Err(Refusal::StaleBrokerEpoch { broker, current: registration.epoch, asked: epoch });
        }
        Ok(registration)
    }

    /// When the broker's session expires. Before its first heartbeat, the session counts from this controller's start.
    pub(super) fn session_ends(&self, broker: BrokerId) -> Time {
        if self.settings.planted.has(Bug::NeverFence) {
            return Time(u64::MAX);
        }
        self.heard.get(&broker).copied().unwrap_or(self.started) + self.settings.session_timeout
    }
}

/// True if the registered process must have ended for `registrant` to run, so a restart need not wait for its session.
fn is_successor(registrant: &Registrant, known: &Registration) -> bool {
    // The node id of the active controller is its own, and a clean shutdown is the last thing that a process records.
    if registrant.is_controller || registrant.previous_epoch == Some(known.epoch) {
        return true;
    }
    // A process locks its directories and binds its address. A clone has its ids, but another address or older epoch.
    let shares_directory =
        known.directories.is_empty() || known.directories.iter().any(|id| registrant.directories.contains(id));
    let is_older_copy = registrant.directory_epochs.iter().any(|&(id, epoch)| known.is_rolled_back(id, epoch));
    registrant.endpoint == known.endpoint && shares_directory && !is_older_copy
}

fn leads_anything(image: &Image, broker: BrokerId) -> bool {
    image.topics.values().any(|topic| topic.partitions.iter().any(|partition| partition.leader == Some(broker)))
}
