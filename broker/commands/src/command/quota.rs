//! `broker quota`: sets, removes and lists client quotas.

use clap::{Args, Subcommand};
use model::{EntityName, QuotaEntity, QuotaKey};
use serde_json::{Map, Value, json};

use super::cluster_access::{ClusterAccess, refused};
use crate::failure::Failure;

/// Set, remove and list the quotas of users, client ids and IP addresses
///
/// Each broker applies them by itself.
///
///     broker quota set --user alice producer_byte_rate=1000000 consumer_byte_rate=2000000
///     broker quota set --default-ip connection_creation_rate=50
///     broker quota remove --user alice producer_byte_rate
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Quota {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Set quotas.
    Set {
        #[command(flatten)]
        entity: Entity,
        /// producer_byte_rate, consumer_byte_rate, request_percentage or controller_mutation_rate; for an IP address,
        /// connection_creation_rate.
        #[arg(value_name = "KEY=VALUE", required = true, value_parser = rate)]
        rates: Vec<(QuotaKey, f64)>,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Remove quotas.
    Remove {
        #[command(flatten)]
        entity: Entity,
        /// Default: all quotas of the entity.
        keys: Vec<QuotaKey>,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// List all quotas.
    List {
        /// Print one JSON array. The default entity has the name null.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

#[derive(Args)]
#[group(required = true)]
struct Entity {
    /// One user.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Each user that has no quota of its own.
    #[arg(long, conflicts_with = "user")]
    default_user: bool,
    /// One client id; with a user, only that user's.
    #[arg(long, value_name = "NAME")]
    client_id: Option<String>,
    /// Each client id that has no quota of its own.
    #[arg(long, conflicts_with = "client_id")]
    default_client_id: bool,
    /// One IP address.
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<std::net::IpAddr>,
    /// Each address that has no quota of its own.
    #[arg(long, conflicts_with = "ip")]
    default_ip: bool,
}

impl From<Entity> for QuotaEntity {
    fn from(entity: Entity) -> QuotaEntity {
        let part = |name: Option<String>, is_default: bool| {
            name.map(EntityName::Named).or(is_default.then_some(EntityName::Default))
        };
        QuotaEntity {
            user: part(entity.user, entity.default_user),
            client_id: part(entity.client_id, entity.default_client_id),
            ip: part(entity.ip.map(|ip| ip.to_canonical().to_string()), entity.default_ip),
        }
    }
}

fn rate(text: &str) -> Result<(QuotaKey, f64), String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE, such as producer_byte_rate=1000000")?;
    Ok((key.parse()?, value.parse().map_err(|_| format!("{value:?} is not a number"))?))
}

impl Quota {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Set { entity, rates, cluster } => cluster.administer(async |admin| {
                let (entity, changes) =
                    (entity.into(), Vec::from_iter(rates.iter().map(|&(key, rate)| (key, Some(rate)))));
                admin.alter_quotas(&entity, &changes).await.map_err(refused)?;
                super::print(&rates.iter().map(|&(key, rate)| line(&entity, key, rate)).collect::<String>())
            }),
            What::Remove { entity, keys, cluster } => cluster.administer(async |admin| {
                let (entity, quotas): (QuotaEntity, _) =
                    (entity.into(), admin.describe_quotas().await.map_err(refused)?);
                let is_meant = |(of, key): &(_, _)| *of == entity && (keys.is_empty() || keys.contains(key));
                let removed: Vec<_> = quotas.into_keys().filter(is_meant).map(|(_, key)| (key, None)).collect();
                if removed.is_empty() {
                    return Err(Failure::failed(format!("{entity} has no such quota: `broker quota list` shows all")));
                }
                admin.alter_quotas(&entity, &removed).await.map_err(refused)?;
                super::print(
                    &removed.iter().map(|(key, _)| format!("{entity}: removed {}\n", key.name())).collect::<String>(),
                )
            }),
            What::List { json, cluster } => cluster.administer(async |admin| {
                let quotas = admin.describe_quotas().await.map_err(refused)?;
                if !json {
                    return super::print(
                        &quotas.iter().map(|((entity, key), rate)| line(entity, *key, *rate)).collect::<String>(),
                    );
                }
                let objects = quotas.iter().map(|((entity, key), rate)| {
                    let entity: Map<_, _> =
                        entity.parts().map(|(kind, name)| (kind.into(), json!(name.as_wire()))).collect();
                    json!({ "entity": entity, "key": key, "value": rate })
                });
                super::print(&format!("{}\n", objects.collect::<Value>()))
            }),
        }
    }
}

fn line(entity: &QuotaEntity, key: QuotaKey, rate: f64) -> String {
    format!("{entity}: {}={rate}\n", key.name())
}
