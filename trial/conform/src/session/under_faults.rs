//! Runs a program as one more client of a simulated cluster with several brokers and faults. Faults leave no one right
//! response, so each must only be well-formed. The cluster's invariants must hold, and it must serve the program's
//! groups and transactions afterwards.

use std::time::Duration;

use host::{Host, timeout};
use model::Endpoint;
use serde_json::{Value, json};

use super::{PREFIX, Session};
use crate::program::symbols::Symbols;
use crate::program::{Program, Step, scope};
use crate::wire::schema::{self, Entity};
use crate::wire::{
    Connection, NO_ERROR, Received, Versions, decode_response, encode_request, error_codes, find, items,
};

/// For one request: a broker may be down or cut off.
const REQUEST_MAX: Duration = Duration::from_secs(2);
/// For a response that the coordinator may hold back, and between attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// The rest of a program is skipped after this time.
const PROGRAM_MAX: Duration = Duration::from_secs(12);
/// One request in so many goes to any broker instead of the right one.
const MISDIRECTED_ONE_IN: u64 = 12;
/// Simulated disks and memory budgets are small.
const VALUE_BYTES_MAX: u64 = 100_000;

/// The client that runs a program.
pub struct ProgramClient<H: Host> {
    host: H,
    /// One for each broker.
    sessions: Vec<Session<H>>,
    symbols: Symbols,
    /// The program's topics, groups and transactional ids that have not been cleaned up.
    names: Vec<(Entity, String)>,
    malformed: Vec<String>,
}

impl<H: Host> ProgramClient<H> {
    /// Programs that run at the same time need different `name`s.
    pub fn new(host: H, brokers: &[Endpoint], name: &str) -> ProgramClient<H> {
        let sessions = brokers.iter().map(|endpoint| Session::new(host.clone(), endpoint.clone())).collect();
        let symbols = Symbols::new(format!("{PREFIX}{name}-"), 1, host.wall_clock().0);
        ProgramClient { host, sessions, symbols, names: Vec::new(), malformed: Vec::new() }
    }

    /// A sentence for each response that did not match Kafka's schema.
    pub fn malformed_responses(&self) -> &[String] {
        &self.malformed
    }

    /// Its topics get `replicas` replicas, and it leaves out the requests with which a client may legally lose records.
    pub async fn run(&mut self, program: &Program, replicas: i16) {
        let steps = program.steps.iter().filter(|step| keeps_guarantees(step)).map(|step| replicated(step, replicas));
        let program = Program { steps: steps.collect() };
        let deadline = self.host.now() + PROGRAM_MAX;
        let mut waiting: Vec<(&Step, Value, Connection<H>)> = Vec::new();
        for (_, steps) in program.pipelines() {
            if deadline < self.host.now() {
                break;
            }
            let Ok(requests) = steps.iter().map(|step| self.symbols.request(step)).collect::<Result<Vec<_>, _>>()
            else {
                continue;
            };
            let Some(mut connection) = self.send(steps, &requests).await else { continue };
            if let ([step], [request]) = (steps, &requests[..])
                && step.may_wait()
            {
                waiting.push((step, request.clone(), connection));
            } else {
                for (step, request) in steps.iter().zip(&requests).filter(|(step, _)| step.expects_response()) {
                    // A late response would be taken for that of the next request.
                    if !self.receive(step, request, &mut connection, REQUEST_MAX).await {
                        break;
                    }
                }
            }
            for (step, request, mut connection) in std::mem::take(&mut waiting) {
                if !self.receive(step, &request, &mut connection, PAUSE).await {
                    waiting.push((step, request, connection));
                }
            }
        }
    }

    /// Checks that coordinators serve the program's groups and transactional ids, aborts its transactions, and deletes
    /// its topics.
    ///
    /// # Errors
    /// Says what is left. Call it again.
    pub async fn clean_up(&mut self) -> Result<(), String> {
        self.names.sort();
        self.names.dedup();
        while let Some((entity, name)) = self.names.last().cloned() {
            let (api, request) = match entity {
                Entity::Topic => ("DeleteTopics", json!({ "topics": [{ "name": name }], "timeout_ms": 1_000 })),
                Entity::Group => ("OffsetFetch", json!({ "groups": [{ "group_id": name, "topics": null }] })),
                _ => ("InitProducerId", json!({ "transactional_id": name, "transaction_timeout_ms": 10_000 })),
            };
            let broker = self.coordinator(entity, &name).await.unwrap_or_else(|| self.any_broker());
            let response = self.call(broker, api, request).await;
            let failure = error_codes(&response).into_iter().find(|code| !FINAL_CODES.contains(code));
            if let Some(code) = failure.or(response.is_null().then_some("no response")) {
                return Err(format!("{api} for {}: {code}", &name[..name.floor_char_boundary(60)]));
            }
            self.names.pop();
        }
        Ok(())
    }

    async fn send(&mut self, steps: &[Step], requests: &[Value]) -> Option<Connection<H>> {
        let mut frames = Vec::new();
        for (step, request) in steps.iter().zip(requests) {
            let names = scope::names(step, request).into_iter().filter(|(_, name)| name.starts_with(PREFIX));
            self.names.extend(names.filter(|_| !step.is_read_only()));
            let client_id = self.symbols.resolve(&step.client_id).ok()?;
            frames.push(encode_request(step.api, step.version, 0, client_id.as_str(), request).ok()?);
        }
        let is_misdirected = self.host.entropy().is_multiple_of(MISDIRECTED_ONE_IN);
        let broker = if is_misdirected { None } else { self.route(&steps[0], &requests[0]).await };
        let endpoint = &self.sessions[broker.unwrap_or_else(|| self.any_broker())].endpoint;
        let mut connection = Connection::open(&self.host, endpoint, REQUEST_MAX).await.ok()?;
        connection.send(&frames, REQUEST_MAX).await;
        Some(connection)
    }

    /// Returns false if the response may still come.
    async fn receive(&mut self, step: &Step, request: &Value, from: &mut Connection<H>, wait_max: Duration) -> bool {
        let received = from.receive(wait_max).await;
        if let Received::Frame(frame) = &received {
            let (api, version) = (step.api.name, step.version);
            match decode_response(api, version, 0, frame) {
                Ok(response) => self.symbols.bind(step, request, &response),
                Err(error) => self.malformed.push(format!("a response to {api} v{version} is malformed: {error}")),
            }
        }
        !matches!(received, Received::TimedOut)
    }

    /// The coordinator of the request's group or transaction, or the leader of its first partition.
    async fn route(&mut self, step: &Step, request: &Value) -> Option<usize> {
        let names = scope::names(step, request);
        let entity = match step.api.name {
            "AddOffsetsToTxn" => Entity::TransactionalId,
            "Produce" | "ShareFetch" | "ShareAcknowledge" => Entity::Topic,
            _ => [Entity::Group, Entity::TransactionalId]
                .into_iter()
                .find(|wanted| names.iter().any(|(entity, _)| entity == wanted))
                .unwrap_or(Entity::Topic),
        };
        if entity != Entity::Topic {
            return self.coordinator(entity, &names.iter().find(|(of, _)| *of == entity)?.1).await;
        }
        // Also binds the ids of topics that an old version of CreateTopics has created.
        let metadata = self.call(self.any_broker(), "Metadata", json!({ "topics": null })).await;
        self.symbols.bind_topics(&metadata);
        let topic = *find(request, &|field| matches!(field, "name" | "topic" | "topic_id")).first()?;
        let topic = items(&metadata["topics"]).iter().find(|of| of["name"] == *topic || of["topic_id"] == *topic)?;
        let index = find(request, &|field| matches!(field, "index" | "partition" | "partition_index"));
        let index = index.first().and_then(|index| index.as_i64()).unwrap_or(0);
        let leader = &items(&topic["partitions"]).iter().find(|of| of["partition_index"] == index)?["leader_id"];
        self.broker_at(items(&metadata["brokers"]).iter().find(|broker| broker["node_id"] == *leader)?)
    }

    async fn coordinator(&mut self, entity: Entity, name: &str) -> Option<usize> {
        let key_type = [Entity::Group, Entity::TransactionalId].iter().position(|kind| *kind == entity)?;
        let request = json!({ "coordinator_keys": [name], "key_type": key_type });
        let response = self.call(self.any_broker(), "FindCoordinator", request).await;
        self.broker_at(&response["coordinators"][0])
    }

    fn broker_at(&self, node: &Value) -> Option<usize> {
        self.sessions.iter().position(|of| node["host"] == of.endpoint.host && node["port"] == of.endpoint.port)
    }

    fn any_broker(&self) -> usize {
        (self.host.entropy() % self.sessions.len() as u64) as usize
    }

    /// Null if there is no response.
    async fn call(&mut self, broker: usize, api: &str, request: Value) -> Value {
        let session = &mut self.sessions[broker];
        let call = async {
            // The broker may run another release than last time.
            if session.connection.is_none() {
                session.versions = Versions::all();
                session.versions = Versions::advertised(&session.call("ApiVersions", json!({})).await.ok()?);
            }
            session.call(api, request).await.ok()
        };
        timeout(&self.host, REQUEST_MAX, call).await.ok().flatten().unwrap_or_default()
    }
}

/// Responses that show a name to be cleaned up, or to be one that cannot exist.
const FINAL_CODES: &[&str] = &[NO_ERROR, "UNKNOWN_TOPIC_OR_PARTITION", "INVALID_TOPIC_EXCEPTION", "INVALID_REQUEST"];

/// False if the request acts as a broker or an operator who gives up records, or would exhaust a simulated node.
fn keeps_guarantees(step: &Step) -> bool {
    let has = |field: &str, is_unsafe: &dyn Fn(&Value) -> bool| {
        find(&step.request, &|name| name == field).into_iter().any(is_unsafe)
    };
    let is_unsafe = matches!(step.api.name, "AlterPartitionReassignments" | "ElectLeaders" | "WriteTxnMarkers")
        || step.api.name.starts_with("Create") && has("assignments", &|of| !items(of).is_empty())
        || has("replica_id", &|id| id.as_i64().is_none_or(|id| id >= 0))
        || has("name", &|name| name == "min.insync.replicas" || name == "unclean.leader.election.enable")
        || has("to", &|length| length.as_u64() > Some(VALUE_BYTES_MAX));
    !is_unsafe
}

fn replicated(step: &Step, replicas: i16) -> Step {
    let mut step = step.clone();
    schema::visit(&step.api.request, &mut step.request, &mut |_, object| {
        if object["replication_factor"].as_i64().is_some_and(|factor| factor == -1 || factor > 0) {
            object["replication_factor"] = json!(replicas);
        }
    });
    // An automatically created topic would have the broker's default.
    if step.api.name == "Metadata" {
        step.version = step.version.max(4);
        step.request["allow_auto_topic_creation"] = json!(false);
    }
    step
}
