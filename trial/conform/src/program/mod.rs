//! A program is a list of requests whose names and ids are [symbols](symbols), so that it can run against any broker.

pub(crate) mod file;
pub(crate) mod scope;
pub(crate) mod symbols;

use serde_json::{Value, json};

use crate::wire::schema::Api;

pub(crate) const CLIENT_ID: &str = "trial-conform";

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program {
    pub steps: Vec<Step>,
}

/// One request.
#[derive(Clone, Debug)]
pub struct Step {
    pub(crate) api: &'static Api,
    pub version: i16,
    /// The member, producer or fetch session whose symbols the response binds.
    pub(crate) actor: Option<String>,
    /// Who sends it, if not the super user. A pipeline has the user of its first request.
    pub(crate) user: Option<String>,
    pub(crate) client_id: Value,
    /// The next request is sent without waiting for the response to this one.
    pub(crate) is_pipelined: bool,
    pub(crate) request: Value,
}

/// What a broker did with a request.
#[derive(Clone, Debug, PartialEq)]
pub struct Reply {
    /// The normalized response, or one of the strings below.
    pub body: Value,
    /// How many later requests were sent before the response came, on other connections.
    pub waited: usize,
}

impl Reply {
    pub(crate) const CLOSED: &str = "connection closed";
    pub(crate) const NO_RESPONSE: &str = "no response";
    pub(crate) const UNREACHABLE: &str = "broker unreachable";
    /// Stands for a response or a field that differs between runs of the reference.
    pub(crate) const VARIES: &str = "(varies)";

    pub(crate) fn new(body: impl Into<Value>) -> Reply {
        Reply { body: body.into(), waited: 0 }
    }
}

impl Program {
    /// Whether it uses anything but its own topics, groups and transactional ids.
    pub fn is_cluster_wide(&self) -> bool {
        self.steps.iter().any(scope::is_cluster_wide)
    }

    /// Whether it needs a cluster with logins and an authorizer.
    pub fn has_users(&self) -> bool {
        self.steps.iter().any(|step| step.user.is_some() || scope::has_only_own_principals(step))
    }

    /// The index of the first step of each pipeline, and its steps. Most have one.
    pub(crate) fn pipelines(&self) -> impl Iterator<Item = (usize, &[Step])> {
        self.steps.split_inclusive(|step| !step.is_pipelined).scan(0, |next, steps| {
            *next += steps.len();
            Some((*next - steps.len(), steps))
        })
    }
}

impl Step {
    pub(crate) fn new(api: &'static Api, version: i16, request: Value) -> Step {
        Step { api, version, actor: None, user: None, client_id: json!(CLIENT_ID), is_pipelined: false, request }
    }

    pub fn api(&self) -> &'static str {
        self.api.name
    }

    /// The version whose fields the request has.
    pub(crate) fn layout(&self) -> i16 {
        self.api.layout(self.version)
    }

    /// Whether later responses are independent of what the broker does with this request.
    pub(crate) fn is_read_only(&self) -> bool {
        match self.api.name {
            "Fetch" => self.request.get("session_epoch").is_none() && self.request.get("session_id").is_none(),
            "Metadata" => self.request["allow_auto_topic_creation"] == false,
            "ApiVersions" | "FindCoordinator" | "OffsetFetch" | "OffsetForLeaderEpoch" | "Heartbeat" => true,
            name => name.contains("Describe") || name.starts_with("List"),
        }
    }

    /// Whether the coordinator may hold the response until other members have sent their requests.
    pub(crate) fn may_wait(&self) -> bool {
        matches!(self.api.name, "JoinGroup" | "SyncGroup")
    }

    pub(crate) fn expects_response(&self) -> bool {
        self.api.name != "Produce" || self.request.get("acks").is_some_and(|acks| acks != 0)
    }
}

impl PartialEq for Step {
    fn eq(&self, other: &Step) -> bool {
        (self.api.key, self.version, self.is_pipelined) == (other.api.key, other.version, other.is_pipelined)
            && (&self.actor, &self.user, &self.client_id, &self.request)
                == (&other.actor, &other.user, &other.client_id, &other.request)
    }
}
