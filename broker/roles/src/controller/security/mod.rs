//! ACLs, SCRAM credentials and client quotas: their records, and their part of the image.

mod acls;
mod changes;
mod hosts;

use std::collections::BTreeMap;
use std::sync::Arc;

use minicbor::{Decode, Encode};
use model::{Acl, EntityName, QuotaEntity, QuotaKey, Rate, ScramCredential, ScramMechanism, SecurityChange};

pub use self::acls::{Acls, Action, Authorizer, Verdict};
pub use self::changes::{AlterSecurity, QuotaChange};
use super::fold::Fold;

/// Since [`model::MetadataVersion::SECURITY`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub enum SecurityRecord {
    #[n(0)]
    AddAcl(#[n(0)] Acl),
    #[n(1)]
    RemoveAcl(#[n(0)] Acl),
    #[n(2)]
    Credential(#[n(0)] CredentialRecord),
    #[n(3)]
    Quota(#[n(0)] QuotaRecord),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CredentialRecord {
    #[n(0)]
    pub user: String,
    #[n(1)]
    pub mechanism: ScramMechanism,
    /// `None` deletes it.
    #[n(2)]
    pub credential: Option<ScramCredential>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QuotaRecord {
    #[n(0)]
    pub entity: QuotaEntity,
    #[n(1)]
    pub key: QuotaKey,
    /// `None` removes it.
    #[n(2)]
    pub rate: Option<Rate>,
}

impl SecurityRecord {
    /// The record without its secrets.
    pub fn change(&self) -> SecurityChange {
        match self.clone() {
            SecurityRecord::AddAcl(acl) => SecurityChange::AclAdded(acl),
            SecurityRecord::RemoveAcl(acl) => SecurityChange::AclRemoved(acl),
            SecurityRecord::Credential(CredentialRecord { user, mechanism, credential }) => {
                SecurityChange::Credential { user, mechanism, iterations: credential.map(|one| one.iterations) }
            }
            SecurityRecord::Quota(QuotaRecord { entity, key, rate }) => SecurityChange::Quota { entity, key, rate },
        }
    }
}

/// Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    pub acls: Arc<Acls>,
    pub credentials: Arc<BTreeMap<(String, ScramMechanism), ScramCredential>>,
    /// No inner map is empty.
    pub quotas: Arc<BTreeMap<QuotaKey, BTreeMap<QuotaEntity, Rate>>>,
}

impl Security {
    pub fn is_empty(&self) -> bool {
        self.acls.is_empty() && self.credentials.is_empty() && self.quotas.is_empty()
    }

    pub fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.credentials.get(&(user.to_owned(), mechanism))
    }

    /// The most specific quota for a client, in Kafka's order, and the clients that share it.
    pub fn client_quota(&self, key: QuotaKey, user: &str, client_id: &str) -> Option<(QuotaEntity, Rate)> {
        let quotas = self.quotas.get(&key)?;
        let choices = |name: &str| [Some(EntityName::Named(name.into())), Some(EntityName::Default), None];
        let (users, client_ids) = (choices(user), choices(client_id));
        let mut candidates = users.iter().flat_map(|user| client_ids.iter().map(move |client_id| (user, client_id)));
        candidates.find_map(|(user, client_id)| {
            let rate = *quotas.get(&QuotaEntity { user: user.clone(), client_id: client_id.clone(), ip: None })?;
            let (user, client_id) =
                (user.as_ref().and(users[0].clone()), client_id.as_ref().and(client_ids[0].clone()));
            Some((QuotaEntity { user, client_id, ip: None }, rate))
        })
    }

    /// The same for the connections of an address.
    pub fn connection_quota(&self, ip: &str) -> Option<(QuotaEntity, Rate)> {
        let quotas = self.quotas.get(&QuotaKey::ConnectionCreationRate)?;
        let [own, default] = [EntityName::Named(ip.into()), EntityName::Default]
            .map(|ip| QuotaEntity { ip: Some(ip), ..QuotaEntity::default() });
        let rate = *quotas.get(&own).or_else(|| quotas.get(&default))?;
        Some((own, rate))
    }

    /// Applies a record. Returns the hashes that leave and enter the image's digest.
    pub(super) fn apply(&mut self, record: &SecurityRecord) -> (u64, u64) {
        match record {
            SecurityRecord::AddAcl(acl) if Arc::make_mut(&mut self.acls).insert(acl.clone()) => (0, Fold::of(acl)),
            SecurityRecord::RemoveAcl(acl) if Arc::make_mut(&mut self.acls).remove(acl) => (Fold::of(acl), 0),
            SecurityRecord::AddAcl(_) | SecurityRecord::RemoveAcl(_) => (0, 0),
            SecurityRecord::Credential(CredentialRecord { user, mechanism, credential }) => {
                set(Arc::make_mut(&mut self.credentials), (user.clone(), *mechanism), credential.clone(), ())
            }
            SecurityRecord::Quota(QuotaRecord { entity, key, rate }) => {
                let quotas = Arc::make_mut(&mut self.quotas);
                let hashes = set(quotas.entry(*key).or_default(), entity.clone(), *rate, key);
                quotas.retain(|_, of_key| !of_key.is_empty());
                hashes
            }
        }
    }

    /// The records that rebuild it.
    pub fn records(&self) -> impl Iterator<Item = SecurityRecord> {
        let credentials = self.credentials.iter().map(|((user, mechanism), credential)| {
            let (user, mechanism, credential) = (user.clone(), *mechanism, Some(credential.clone()));
            SecurityRecord::Credential(CredentialRecord { user, mechanism, credential })
        });
        let quotas = self.quotas.iter().flat_map(|(&key, of_key)| {
            of_key.iter().map(move |(entity, &rate)| QuotaRecord { entity: entity.clone(), key, rate: Some(rate) })
        });
        self.acls
            .iter()
            .cloned()
            .map(SecurityRecord::AddAcl)
            .chain(credentials)
            .chain(quotas.map(SecurityRecord::Quota))
    }
}

fn set<K, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>, tag: impl std::hash::Hash) -> (u64, u64)
where
    K: Ord + std::hash::Hash,
    V: std::hash::Hash,
{
    let hash = |value: &Option<V>| value.as_ref().map_or(0, |value| Fold::of(&(&tag, &key, value)));
    let hashes = (hash(&map.remove(&key)), hash(&value));
    map.extend(value.map(|value| (key, value)));
    hashes
}
