//! `broker acl`: adds, removes, lists and explains ACLs.

use clap::{Args, Subcommand};
use client::Admin;
use host::real::RealHost;
use model::{Acl, AclFilter, AclOperation, PatternFilter, PatternType, Permission, Planted, ResourceType};
use serde_json::json;
use server::acls::{Acls, Action, Authorizer};

use super::cluster_access::{ClusterAccess, refused};
use crate::failure::Failure;

/// Add, remove, list and explain ACLs
///
///     broker acl add --allow alice --operation Read,Write --topic orders
///     broker acl add --allow alice --operation Read --group billing- --prefix
///     broker acl explain alice Write --topic orders
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AclCommand {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Allow or deny operations on a resource. A denial has priority over every allowance.
    Add(Rules),
    /// Remove the ACLs that `add` creates with the same arguments.
    Remove(Rules),
    /// List all ACLs, or those that apply to a resource.
    #[command(mut_group("Resource", |group| group.required(false)))]
    List {
        #[command(flatten)]
        resource: Resource,
        /// Only the ACLs that name this principal.
        #[arg(long, value_parser = principal)]
        principal: Option<String>,
        /// Print one JSON array.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Show whether a principal may do something, and why. Exits with 1 if it may not.
    Explain {
        /// A user name, or a principal such as User:alice.
        #[arg(value_parser = principal)]
        principal: String,
        /// Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs or
        /// IdempotentWrite.
        operation: AclOperation,
        #[command(flatten)]
        resource: Resource,
        /// The client's IP address. Without it, only ACLs for every host count.
        #[arg(long, default_value = Acl::WILDCARD, hide_default_value = true, value_parser = client_address)]
        host: String,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

#[derive(Args)]
struct Rules {
    /// The user or principal to allow; * for all.
    #[arg(
        long,
        value_name = "PRINCIPAL",
        value_parser = principal,
        required_unless_present = "deny",
        conflicts_with = "deny"
    )]
    allow: Option<String>,
    /// The user or principal to deny; * for all.
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    deny: Option<String>,
    /// All, Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs or
    /// IdempotentWrite, separated by commas.
    #[arg(long = "operation", value_name = "OPERATIONS", value_delimiter = ',', required = true)]
    operations: Vec<AclOperation>,
    #[command(flatten)]
    resource: Resource,
    /// The name is a prefix. Without this, only the name * matches other names.
    #[arg(long, conflicts_with = "cluster_resource")]
    prefix: bool,
    /// The client's IP address.
    #[arg(long, default_value = Acl::WILDCARD)]
    host: String,
    #[command(flatten)]
    cluster: ClusterAccess,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct Resource {
    /// A topic.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// A consumer group.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// A transactional id.
    #[arg(long, value_name = "NAME")]
    transactional_id: Option<String>,
    /// The cluster itself.
    #[arg(long = "cluster")]
    cluster_resource: bool,
}

fn principal(text: &str) -> Result<String, String> {
    match text {
        "" => Err("it is empty".into()),
        _ if text.starts_with("User:") => Ok(text.into()),
        _ if ["user:", "group:"].iter().any(|kind| text.to_lowercase().starts_with(kind)) => {
            Err("every principal has the type User: write User:NAME".into())
        }
        _ => Ok(format!("User:{text}")),
    }
}

impl Resource {
    fn named(self) -> Option<(ResourceType, String)> {
        let cluster = self.cluster_resource.then(|| Acl::CLUSTER.into());
        let kinds = [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];
        kinds
            .into_iter()
            .zip([self.topic, self.group, self.transactional_id, cluster])
            .find_map(|(kind, name)| Some((kind, name?)))
    }

    /// For the commands whose parser requires one.
    fn required(self) -> (ResourceType, String) {
        self.named().unwrap_or((ResourceType::Cluster, Acl::CLUSTER.into()))
    }
}

impl Rules {
    fn into_acls(self) -> (Vec<Acl>, ClusterAccess) {
        let permission = if self.allow.is_some() { Permission::Allow } else { Permission::Deny };
        let pattern = if self.prefix { PatternType::Prefixed } else { PatternType::Literal };
        let (principal, (resource, name)) = (self.allow.or(self.deny).unwrap_or_default(), self.resource.required());
        let acl = |operation| {
            let (name, principal, host) = (name.clone(), principal.clone(), self.host.clone());
            Acl { resource, pattern, name, principal, host, operation, permission }
        };
        (self.operations.into_iter().map(acl).collect(), self.cluster)
    }
}

impl AclCommand {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Add(rules) => {
                let (acls, cluster) = rules.into_acls();
                cluster.administer(async |admin| {
                    admin.create_acls(&acls).await.map_err(refused)?;
                    print_each("added: ", &acls)
                })
            }
            What::Remove(rules) => {
                let (acls, cluster) = rules.into_acls();
                let filters: Vec<AclFilter> = acls.into_iter().map(Into::into).collect();
                cluster.administer(async |admin| match &admin.delete_acls(&filters).await.map_err(refused)?[..] {
                    [] => Err(Failure::failed("there is no such ACL: `broker acl list` shows all")),
                    removed => print_each("removed: ", removed),
                })
            }
            What::List { resource, principal, json, cluster } => cluster.administer(async |admin| {
                let filter = AclFilter { principal, ..applying_to(resource.named()) };
                let acls = admin.describe_acls(&filter).await.map_err(refused)?;
                if json { super::print(&format!("{}\n", json!(acls))) } else { print_each("", &acls) }
            }),
            What::Explain { principal, operation, resource, host, cluster } => {
                let (resource, name) = resource.required();
                let action = Action { principal: &principal, host: &host, operation, resource, name: &name };
                cluster.administer(async |admin| explain(&admin, action).await)
            }
        }
    }
}

fn applying_to(resource: Option<(ResourceType, String)>) -> AclFilter {
    let (resource, name) = resource.unzip();
    AclFilter { resource, name, pattern: PatternFilter::Match, ..AclFilter::default() }
}

fn print_each(before: &str, acls: &[Acl]) -> Result<(), Failure> {
    super::print(&acls.iter().map(|acl| format!("{before}{acl}\n")).collect::<String>())
}

/// An address as the broker sees it: an IPv4 client has no IPv6 address.
fn client_address(text: &str) -> Result<String, String> {
    match text.parse::<std::net::IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) if address.is_ipv4() => Ok(address.to_string()),
        Err(_) if text != Acl::WILDCARD => Err("expected the IP address of one client, such as 10.0.0.7".into()),
        _ => Ok(text.into()),
    }
}

/// Decides with the broker's own authorizer, over the cluster's ACLs and the settings of its first broker.
async fn explain(admin: &Admin<RealHost>, action: Action<'_>) -> Result<(), Failure> {
    let Action { principal, host, operation, resource, name } = action;
    let applying = admin.describe_acls(&applying_to(Some((resource, name.into())))).await.map_err(refused)?;
    let mut acls = Acls::default();
    applying.iter().for_each(|acl| _ = acls.insert(acl.clone()));
    let brokers = admin.describe_cluster().await.map_err(refused)?.brokers;
    let (&id, endpoint) = brokers.first_key_value().ok_or_else(|| Failure::failed("the cluster has no live broker"))?;
    let settings = admin.broker_settings(id, endpoint).await.map_err(refused)?;
    let setting = |key: &str| settings.get(key).map_or("", String::as_str);
    let super_users: Vec<String> = setting("super.users").split(';').map(|user| user.trim().into()).collect();
    let allows_unprotected = setting("allow.everyone.if.no.acl.found") == "true";
    let verdict = Authorizer { acls: &acls, super_users: &super_users, allows_unprotected, planted: Planted::NONE }
        .decide(action);
    let may = if verdict.is_allowed() { "may" } else { "may not" };
    super::print(&format!("{} {may} {operation:?} {resource:?} {name:?}: {verdict}\n", principal.escape_debug()))?;
    if !applying.is_empty() {
        super::print("The ACLs of this resource:\n")?;
        print_each("  ", &applying)?;
    }
    if host == Acl::WILDCARD && applying.iter().any(|acl| acl.host != Acl::WILDCARD) {
        super::print("Those for certain hosts were not considered: add --host with the client's address.\n")?;
    }
    if verdict.is_allowed() { Ok(()) } else { Err(Failure { message: "denied".into(), code: 1 }) }
}
