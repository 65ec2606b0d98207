//! Changes of `metadata.version` (KIP-584, KIP-778). Every node must support the new version. A downgrade must lose no
//! metadata, unless the operator allows it.

use model::{Bug, MetadataVersion, MetadataVersions};

use super::record::FeatureLevel;
use super::{
    Controller, Decision, Image, LevelChange, Record, Refusal, Registrant, Reply, UpdateLevel, is_tls_setting,
};

impl Controller {
    pub(super) fn update_level(&self, request: &UpdateLevel) -> Result<Decision, Refusal> {
        let current = self.image.metadata_version();
        self.check_level(request, current)?;
        let mut draft = self.draft();
        if request.level != current && !request.validate_only {
            model::reached!("the metadata's level was changed");
            draft.push(Record::FeatureLevel(FeatureLevel::of(request.level)));
        }
        Ok(Decision { records: draft.records, reply: Reply::LevelUpdated })
    }

    fn check_level(&self, request: &UpdateLevel, current: MetadataVersion) -> Result<(), Refusal> {
        let refused = |why: String| Err(Refusal::InvalidLevel(why));
        let level = request.level;
        let known = MetadataVersions::up_to(self.settings.metadata_version_max);
        if !known.contains(level) {
            return refused(format!("the controller supports metadata.version {known}, not {level}"));
        }
        match request.change {
            LevelChange::Raise if level < current => {
                return refused(format!("metadata.version is {current}: to lower it to {level}, request a downgrade"));
            }
            LevelChange::LowerWithoutLoss | LevelChange::LowerWithLoss if current < level => {
                return refused(format!("metadata.version is {current}: to raise it to {level}, request an upgrade"));
            }
            LevelChange::Raise | LevelChange::LowerWithoutLoss | LevelChange::LowerWithLoss => {}
        }
        if self.settings.planted.has(Bug::LevelRaisedTooEarly) {
            return Ok(());
        }
        let brokers = self.image.brokers.iter().map(|(id, registration)| ("broker", id, registration.versions));
        let controllers = request.controllers.iter().map(|(id, versions)| ("controller", id, *versions));
        if let Some((role, id, versions)) = brokers.chain(controllers).find(|(_, _, known)| !known.contains(level)) {
            model::reached!("a level was refused that some node does not know");
            return refused(format!(
                "{role} {id} only supports metadata.version {versions}: run a release that supports {level} on it, or \
                 remove it from the cluster"
            ));
        }
        if level < current && self.image.voters.is_some() && !level.has_voters() {
            return refused(format!(
                "cannot downgrade from {current}: the set of voters has changed, which metadata.version {level} \
                 cannot represent"
            ));
        }
        // Not even as an unsafe downgrade: to drop a denial would open a resource.
        let has_tls_settings = || self.image.broker_configs.keys().any(|(_, name)| is_tls_setting(name));
        if !level.has_security() && (!self.image.security.is_empty() || has_tls_settings()) {
            return refused(format!(
                "cannot downgrade to {level}: first delete all ACLs, SCRAM users, quotas and dynamic ssl settings"
            ));
        }
        let is_for_subnet = |acl: &model::Acl| acl.host.contains('/');
        if (level..current).contains(&MetadataVersion::ELIGIBLE_REPLICAS)
            && self.image.security.acls.iter().any(is_for_subnet)
        {
            return refused(format!("cannot downgrade to {level}: first delete the ACLs for subnets"));
        }
        // The release that brought this level was also the first with tiered storage.
        if level < current.min(MetadataVersion::ELIGIBLE_REPLICAS)
            && let Some(topic) = self.image.first_tiered_topic()
        {
            return refused(format!(
                "cannot downgrade to {level}: releases of that level cannot read the remote records of the tiered \
                 topic {topic}; copy the records that you need, and disable its remote.storage.enable"
            ));
        }
        if request.change == LevelChange::LowerWithoutLoss && self.image.would_forget(level) {
            return refused(format!(
                "a downgrade to {level} would lose metadata: bring the leaderless partitions back online, or request \
                 an unsafe downgrade"
            ));
        }
        Ok(())
    }

    /// Rejects a broker that does not support the cluster's metadata version.
    pub(super) fn check_versions(&self, registrant: &Registrant) -> Result<(), Refusal> {
        let level = self.image.metadata_version();
        if registrant.versions.contains(level) || self.settings.planted.has(Bug::LevelRaisedTooEarly) {
            return Ok(());
        }
        let (broker, versions) = (registrant.broker, registrant.versions);
        Err(Refusal::UnsupportedVersion(format!(
            "broker {broker} only supports metadata.version {versions}, but the cluster is at {level}: run a newer \
             release on it"
        )))
    }
}

impl Image {
    pub fn metadata_version(&self) -> MetadataVersion {
        self.level.unwrap_or_default()
    }

    /// True if a downgrade to `level` would lose metadata.
    fn would_forget(&self, level: MetadataVersion) -> bool {
        !level.has_last_leaders() && self.partitions().any(|(_, partition)| partition.last_leader.is_some())
    }
}
