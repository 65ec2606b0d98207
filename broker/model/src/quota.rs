//! Client quotas: whom one applies to, and what it limits (KIP-546).

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// What a quota limits, on each broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "snake_case")]
#[cbor(index_only)]
pub enum QuotaKey {
    /// Bytes of Produce requests per second.
    #[n(0)]
    ProducerByteRate,
    /// Bytes of fetched records per second.
    #[n(1)]
    ConsumerByteRate,
    /// Percent of one thread's time.
    #[n(2)]
    RequestPercentage,
    /// Partitions created or deleted per second (KIP-599).
    #[n(3)]
    ControllerMutationRate,
    /// Connections per second. The only quota of an IP address (KIP-612).
    #[n(4)]
    ConnectionCreationRate,
}

impl QuotaKey {
    /// All supported quotas.
    pub const ALL: [QuotaKey; 5] = [
        QuotaKey::ProducerByteRate,
        QuotaKey::ConsumerByteRate,
        QuotaKey::RequestPercentage,
        QuotaKey::ControllerMutationRate,
        QuotaKey::ConnectionCreationRate,
    ];

    /// Kafka's name, such as `producer_byte_rate`.
    pub fn name(self) -> &'static str {
        match self {
            QuotaKey::ProducerByteRate => "producer_byte_rate",
            QuotaKey::ConsumerByteRate => "consumer_byte_rate",
            QuotaKey::RequestPercentage => "request_percentage",
            QuotaKey::ControllerMutationRate => "controller_mutation_rate",
            QuotaKey::ConnectionCreationRate => "connection_creation_rate",
        }
    }
}

impl FromStr for QuotaKey {
    type Err = String;

    fn from_str(text: &str) -> Result<QuotaKey, String> {
        let found = QuotaKey::ALL.into_iter().find(|key| key.name() == text);
        found.ok_or_else(|| format!("{text:?} is not one of {}", QuotaKey::ALL.map(QuotaKey::name).join(", ")))
    }
}

/// The value of a quota: the bits of an `f64`, so that it can be compared and hashed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Encode, Decode)]
#[serde(from = "f64", into = "f64")]
#[cbor(transparent)]
pub struct Rate(#[n(0)] u64);

impl From<f64> for Rate {
    fn from(value: f64) -> Rate {
        Rate(value.to_bits())
    }
}

impl From<Rate> for f64 {
    fn from(rate: Rate) -> f64 {
        f64::from_bits(rate.0)
    }
}

impl fmt::Debug for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", f64::from(*self))
    }
}

/// The user, client id or IP address that a quota applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "snake_case")]
pub enum EntityName {
    /// Each one that has no quota of its own.
    #[n(0)]
    Default,
    /// Only the one with this name.
    #[n(1)]
    Named(#[n(0)] String),
}

impl EntityName {
    /// The name on the wire, where null is the default.
    pub fn as_wire(&self) -> Option<&str> {
        match self {
            EntityName::Default => None,
            EntityName::Named(name) => Some(name),
        }
    }

    /// On the wire, a null name means the default.
    pub fn from_wire(name: Option<&str>) -> EntityName {
        name.map_or(EntityName::Default, |name| EntityName::Named(name.into()))
    }
}

/// A user, a client id, both, or an IP address.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[cbor(map)]
pub struct QuotaEntity {
    /// The authenticated user, without `User:`.
    #[n(0)]
    pub user: Option<EntityName>,
    /// `client.id`
    #[n(1)]
    pub client_id: Option<EntityName>,
    /// The client's address. Cannot be combined with the other two.
    #[n(2)]
    pub ip: Option<EntityName>,
}

impl QuotaEntity {
    /// The entity types on the wire.
    pub const TYPES: [&'static str; 3] = ["user", "client-id", "ip"];

    /// Each part with its entity type.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &EntityName)> {
        let parts = QuotaEntity::TYPES.into_iter().zip([&self.user, &self.client_id, &self.ip]);
        parts.filter_map(|(kind, name)| Some((kind, name.as_ref()?)))
    }

    /// # Errors
    /// If an entity type is unknown or repeated.
    pub fn from_parts<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Result<QuotaEntity, String> {
        let mut names = [None, None, None];
        for (kind, name) in parts {
            let position = QuotaEntity::TYPES.iter().position(|known| *known == kind);
            let position =
                position.ok_or_else(|| format!("unknown entity type {kind:?}; use user, client-id or ip"))?;
            if names[position].replace(EntityName::from_wire(name)).is_some() {
                return Err(format!("the entity type {kind} is repeated"));
            }
        }
        let [user, client_id, ip] = names;
        Ok(QuotaEntity { user, client_id, ip })
    }
}

/// `user "alice", default client-id`.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |(kind, name): (&str, &EntityName)| match name {
            EntityName::Default => format!("default {kind}"),
            EntityName::Named(name) => format!("{kind} {name:?}"),
        };
        f.write_str(&self.parts().map(part).collect::<Vec<_>>().join(", "))
    }
}
