//! The users of a served cluster inside the simulation, and the faults that concern them.
//!
//! Their real passwords stay with the [`Terminator`](crate::serve::Terminator). Here each has the same placeholder.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use client::{Admin, ClientError};
use host::Host;
use model::sorted::SortedMap;
use model::{Acl, AclFilter, AclOperation, PatternType, Permission, ResourceType};
use protocol::Header;
use protocol::messages::{AnyRequest, ApiKey, SaslAuthenticateRequest};
use protocol::wire::Request;
use server::{Config, Mechanism, Protocol};
use sim::{SimHost, World};

use runner::aimed::AccessFault;
use runner::cluster::OUTSIDE;
use runner::workload::{WorkloadContext, tasks};

pub(crate) const LENGTH_BYTES: usize = 4;
const PLACEHOLDER: &str = "placeholder";
/// Less than a command waits for its response.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Makes or undoes a fault's change of the cluster, if it has one.
pub(crate) async fn apply(
    fault: &AccessFault,
    is_on: bool,
    world: &World,
    context: &WorkloadContext,
) -> Result<(), String> {
    let fault = fault.clone();
    let change = move |admin: Admin<SimHost>| {
        let fault = fault.clone();
        async move {
            match fault {
                AccessFault::Deny(acl) if is_on => admin.create_acls(&[acl]).await,
                AccessFault::Deny(acl) => admin.delete_acls(&[AclFilter::from(acl)]).await.map(drop),
                AccessFault::Throttle(_, entity, key, rate) => {
                    admin.alter_quotas(&entity, &[(key, is_on.then_some(rate))]).await
                }
                AccessFault::ChangePassword(_) | AccessFault::ExpireLogins(_) => Ok(()),
            }
        }
    };
    administer(world, context, change).await
}

async fn administer<F>(
    world: &World,
    context: &WorkloadContext,
    change: impl Fn(Admin<SimHost>) -> F + Clone + Send + Sync + 'static,
) -> Result<(), String>
where
    F: Future<Output = Result<(), ClientError>> + Send,
{
    let context = context.clone();
    let done = tasks::run(world, tasks::ADMIN, CHANGE_TIME_MAX, move |host| {
        let (context, change) = (context.clone(), change.clone());
        async move {
            while change(Admin::new(host.clone(), context.client(&host))).await.is_err() {
                host.sleep(RETRY_INTERVAL).await;
            }
        }
    });
    done.await.ok_or_else(|| "the cluster did not confirm the change; heal it first".into())
}

/// Gives the listener for external clients SASL, and the node an authorizer.
pub(crate) fn secure(config: &mut Config, users: &[String]) {
    let security = &mut config.security;
    security.protocols.insert(OUTSIDE.into(), Protocol::SaslPlaintext);
    security.has_authorizer = true;
    security.super_users.push("User:ANONYMOUS".into());
    let passwords: Vec<String> = users.iter().map(|user| format!("user_{user}={PLACEHOLDER}")).collect();
    let (prefix, module) = (format!("listener.name.{}", OUTSIDE.to_lowercase()), Mechanism::Plain.login_module());
    security
        .settings
        .set(format!("{prefix}.plain.sasl.jaas.config"), format!("{module} required {};", passwords.join(" ")));
    security
        .settings
        .set(format!("{prefix}.oauthbearer.sasl.jaas.config"), runner::cluster::security::unsigned_tokens());
    security.settings.set(format!("{prefix}.sasl.enabled.mechanisms"), Mechanism::ALL.map(Mechanism::name).join(","));
}

/// Each user may do everything until a fault, or the application, changes its ACLs.
pub(crate) async fn allow_all(world: &World, context: &WorkloadContext, users: &[String]) -> Result<(), String> {
    let resources = [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];
    let acl = |user: &String, resource| Acl {
        resource,
        pattern: PatternType::Literal,
        name: if resource == ResourceType::Cluster { Acl::CLUSTER } else { Acl::WILDCARD }.into(),
        principal: format!("User:{user}"),
        host: Acl::WILDCARD.into(),
        operation: AclOperation::All,
        permission: Permission::Allow,
    };
    let acls: Vec<Acl> = users.iter().flat_map(|user| resources.map(|resource| acl(user, resource))).collect();
    let create = move |admin: Admin<SimHost>| {
        let acls = acls.clone();
        async move { admin.create_acls(&acls).await }
    };
    administer(world, context, create).await
}

pub(crate) fn api_of(frame: &[u8]) -> Option<ApiKey> {
    ApiKey::try_from(i16::from_be_bytes(*frame.get(LENGTH_BYTES..)?.first_chunk()?)).ok()
}

pub(crate) fn encode(header: &Header, request: &impl AnyRequest) -> io::Result<Bytes> {
    let client_id = header.client_id.clone().unwrap_or_default();
    protocol::encode_request(header.version, header.correlation_id, &client_id, request).map_err(io::Error::other)
}

pub(crate) fn placeholder_login(header: &Header, user: &str, is_right: bool) -> io::Result<Bytes> {
    let message = format!("\0{user}\0{}", if is_right { PLACEHOLDER } else { "wrong" });
    encode(header, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()))
}

/// The state of these faults.
#[derive(Default)]
pub(crate) struct Access {
    pub(crate) users: Vec<String>,
    /// By id, with their words.
    pub(crate) active: SortedMap<u32, (AccessFault, String)>,
    /// How often each user's logins were expired.
    pub(crate) expiries: SortedMap<String, u32>,
}

/// The user of a connection, and its count in [`Access::expiries`] at the login.
pub(crate) type Login = Option<(String, u32)>;

impl Access {
    /// The frame that the broker is to get.
    ///
    /// # Errors
    /// If the login has expired. A broker then closes the connection at its next request.
    pub(crate) fn pass(&self, frame: Bytes, login: &mut Login) -> io::Result<Bytes> {
        let expiries = |user: &str| self.expiries.get(user).copied().unwrap_or(0);
        match api_of(&frame).filter(|_| !self.users.is_empty()) {
            Some(ApiKey::SaslAuthenticate) => {
                let Ok((header, Request::SaslAuthenticate(request))) =
                    protocol::wire::decode_request(frame.slice(LENGTH_BYTES..))
                else {
                    return Ok(frame);
                };
                let user =
                    String::from_utf8_lossy(&request.auth_bytes).split('\0').nth(1).unwrap_or_default().to_owned();
                *login = Some((user.clone(), expiries(&user)));
                let is_changed =
                    self.active.values().any(|(fault, _)| *fault == AccessFault::ChangePassword(user.clone()));
                if is_changed { placeholder_login(&header, &user, false) } else { Ok(frame) }
            }
            Some(ApiKey::SaslHandshake) => Ok(frame),
            _ if login.as_ref().is_some_and(|(user, then)| *then < expiries(user)) => {
                Err(io::ErrorKind::ConnectionReset.into())
            }
            _ => Ok(frame),
        }
    }
}
