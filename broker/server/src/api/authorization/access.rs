//! What the client of one request may do.

use std::sync::Arc;

use config::Config;
use host::Host;
use model::{Acl, Planted, Time};
use protocol::Operation::{self, *};
use protocol::messages::{Uuid, topic_id};
use protocol::wire::{Api, Key};
use protocol::{ErrorCode, Resource};
use roles::controller::{Action, Authorizer, Image};
use roles::group::Viewer;

use super::code_of;
use crate::api::{Services, Session};
use crate::audit::Audit;

/// The authorized operations in a response to a client that did not ask for them.
pub(crate) const OMITTED: i32 = i32::MIN;

/// Without an authorizer it allows everything. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Access(Option<Arc<Enforced>>);

struct Enforced {
    api: &'static Api,
    version: i16,
    config: Arc<Config>,
    session: Arc<Session>,
    audit: Arc<Audit>,
    /// One request is decided by the ACLs of one moment.
    image: Arc<Image>,
    now: Time,
    planted: Planted,
}

impl Enforced {
    fn authorizer(&self) -> Authorizer<'_> {
        let (acls, security) = (&self.image.security.acls, &self.config.security);
        let (super_users, allows_unprotected) = (&security.super_users, security.allows_unprotected);
        Authorizer { acls, super_users, allows_unprotected, planted: self.planted }
    }

    fn action<'a>(&'a self, operation: Operation, resource: Resource, name: &'a str) -> Action<'a> {
        Action { principal: self.session.principal(), host: &self.session.address, operation, resource, name }
    }

    /// The first operation of this resource type in the API's row.
    fn operation_on(&self, resource: Resource) -> Operation {
        let declared = self.api.permissions.iter().find(|(_, declared)| *declared == resource);
        declared.unwrap_or_else(|| panic!("{:?} declares no permission on {resource:?}", self.api.key)).0
    }
}

impl Access {
    pub(crate) fn new<H: Host>(
        services: &Services<H>,
        session: &Arc<Session>,
        api: &'static Api,
        version: i16,
    ) -> Access {
        Access((services.config.security.has_authorizer && services.unchecked_api != Some(api.key)).then(|| {
            Arc::new(Enforced {
                api,
                version,
                config: services.config.clone(),
                session: session.clone(),
                audit: services.audit.clone(),
                image: services.cluster.metadata.image(),
                now: services.host.now(),
                planted: services.host.planted(),
            })
        }))
    }

    pub(in crate::api) fn is_enforced(&self) -> bool {
        self.0.is_some()
    }

    /// None if the client sees every topic.
    pub(in crate::api) fn viewer(&self) -> Option<Viewer> {
        let enforced = self.0.as_ref()?;
        Viewer::new(enforced.authorizer(), enforced.session.principal(), &enforced.session.address)
    }

    pub(super) fn version(&self) -> i16 {
        self.0.as_ref().map_or(0, |enforced| enforced.version)
    }

    /// The error code if the client may not do with this resource what the API does. A denial is logged.
    pub(in crate::api) fn denial(&self, resource: Resource, name: &str) -> Option<i16> {
        self.denial_of(self.0.as_ref()?.operation_on(resource), resource, name)
    }

    /// The same for another of the API's permissions.
    pub(in crate::api) fn denial_of(&self, operation: Operation, resource: Resource, name: &str) -> Option<i16> {
        let enforced = self.0.as_ref().filter(|_| !self.permits(operation, resource, name))?;
        model::reached!("a request was denied");
        let action = enforced.action(operation, resource, name);
        enforced.audit.denied(enforced.now, enforced.api.key, action, enforced.authorizer().decide(action));
        Some(code_of(resource))
    }

    pub(in crate::api) fn cluster_denial(&self) -> Option<i16> {
        self.denial(Resource::Cluster, Acl::CLUSTER)
    }

    /// For listings and alternatives, where "no" is not worth a line in the audit log.
    pub(in crate::api) fn permits(&self, operation: Operation, resource: Resource, name: &str) -> bool {
        self.0.as_ref().is_none_or(|enforced| {
            let Api { key, permissions, .. } = enforced.api;
            assert!(
                permissions.contains(&(operation, resource)),
                "{key:?} does not declare {operation:?} on {resource:?}"
            );
            enforced.authorizer().decide(enforced.action(operation, resource, name)).is_allowed()
        })
    }

    pub(crate) fn permits_on_cluster(&self, operation: Operation) -> bool {
        self.permits(operation, Resource::Cluster, Acl::CLUSTER)
    }

    pub(super) fn permits_on_any_topic(&self) -> bool {
        self.0.as_ref().is_none_or(|enforced| {
            let action = enforced.action(enforced.operation_on(Resource::Topic), Resource::Topic, "any topic");
            enforced.authorizer().allows_any(action)
        })
    }

    pub(super) fn has_topic(&self, name: &str) -> bool {
        self.0.as_ref().is_some_and(|enforced| enforced.image.topic_by_name(name).is_some())
    }

    /// The name of a topic that a request has the id of.
    pub(super) fn topic_name(&self, id: Uuid) -> Option<&str> {
        Some(&self.0.as_ref()?.image.topics.get(&topic_id(id))?.name)
    }

    /// [`Access::denial`] for a topic that has either a name or an id. An unknown id is refused here, because the topic
    /// could come to exist before the handler looks for it.
    pub(super) fn topic_denial(&self, name: &str, id: Option<Uuid>) -> Option<i16> {
        match id.map_or(Some(name), |id| self.topic_name(id)) {
            Some(name) => self.denial(Resource::Topic, name),
            None => Some(ErrorCode::UnknownTopicId.code()),
        }
    }

    /// A bit for each operation that the client may do with a resource (KIP-430).
    pub(in crate::api) fn operations(&self, resource: Resource, name: &str) -> i32 {
        let own: &[Operation] = match resource {
            Resource::Topic => &[Read, Write, Create, Delete, Alter],
            Resource::Group => &[Read, Delete],
            _ => &[Create, Alter, ClusterAction, IdempotentWrite],
        };
        let is_allowed = |operation: &&Operation| {
            let decide = |enforced: &Arc<Enforced>| {
                enforced.authorizer().decide(enforced.action(**operation, resource, name)).is_allowed()
            };
            self.0.as_ref().is_none_or(decide)
        };
        own.iter().chain(&[Describe, DescribeConfigs, AlterConfigs]).filter(is_allowed).map(|one| 1 << one.code()).sum()
    }

    /// The same for the cluster, which shows nothing to a client that may not describe it.
    pub(in crate::api) fn cluster_operations(&self) -> i32 {
        if self.permits_on_cluster(Describe) { self.operations(Resource::Cluster, Acl::CLUSTER) } else { 0 }
    }
}

/// For planted bugs: the API that this process serves without authorization.
pub(in crate::api) fn unchecked_api<H: Host>(host: &H) -> Option<Key> {
    if model::planted!(
        host.planted(),
        "offset-commit-unauthorized",
        missing: "OffsetCommit needs Read on its group and its topics.",
        had: "a mutant of Trial's broker",
        breaks: "any user can move the offsets of any group",
    ) {
        return Some(Key::OffsetCommit);
    }
    model::planted!(
        host.planted(),
        "one-api-unauthorized",
        missing: "Every API checks its permissions. With this bug, each start of a node draws one that does not.",
        had: "a mutant of Trial's broker",
        breaks: "a user without ACLs is served",
    )
    .then(|| protocol::APIS[host.entropy() as usize % protocol::APIS.len()].key)
}
