//! Waits for the effects that a broker may show only some time after its response, so that timing causes no difference.

use host::Host;
use serde_json::{Value, json};

use super::{Error, Pace, Session};
use crate::program::scope::{self, TOPIC_RESOURCE};
use crate::program::symbols::Symbols;
use crate::program::{Reply, Step};
use crate::wire::schema::Entity;
use crate::wire::{NO_ERROR, error_codes, has_no_error, items};

/// A topic setting without effect during a program.
const BARRIER_KEY: &str = "file.delete.delay.ms";
/// A status of a streams group.
const MISSING_INTERNAL_TOPICS: i8 = 3;

impl<H: Host> Session<H> {
    pub(super) async fn settle(
        &mut self,
        step: &Step,
        request: &Value,
        response: &Value,
        symbols: &mut Symbols,
        pace: Pace,
    ) -> Result<(), Error> {
        if step.is_read_only() {
            return Ok(());
        }
        let may_have_changed = response == Reply::CLOSED || error_codes(response).contains(&NO_ERROR);
        match step.api.name {
            "CreateTopics" | "CreatePartitions" if may_have_changed => {
                self.barrier().await?;
                let topics = scope::names(step, request).into_iter().filter(|(entity, _)| *entity == Entity::Topic);
                self.await_leaders(topics.map(|(_, name)| name).collect(), symbols).await?;
            }
            "DeleteTopics"
            | "CreateAcls"
            | "DeleteAcls"
            | "AlterClientQuotas"
            | "AlterUserScramCredentials"
            | "AlterConfigs"
            | "IncrementalAlterConfigs"
            | "AlterPartitionReassignments"
                if may_have_changed =>
            {
                self.barrier().await?;
            }
            "Metadata" if self.auto_creates_topics => self.await_auto_creation(response, symbols).await?,
            "EndTxn" | "InitProducerId" => self.await_markers(&request["transactional_id"]).await?,
            // The high watermark follows the response. Patterns are matched in the background.
            "Produce" if request["acks"] != -1 => self.host.sleep(pace.patience()).await,
            "ConsumerGroupHeartbeat" if request["subscribed_topic_regex"].is_string() => {
                self.host.sleep(pace.patience()).await;
            }
            // Kafka creates the internal topics after its response.
            "StreamsGroupHeartbeat"
                if items(&response["status"]).iter().any(|one| one["status_code"] == MISSING_INTERNAL_TOPICS) =>
            {
                self.host.sleep(pace.patience()).await;
                self.barrier().await?;
            }
            "ShareGroupHeartbeat" if may_have_changed => self.await_share_state(request).await?,
            // The records of a closed session are released after the response.
            "ShareFetch" | "ShareAcknowledge" if request["share_session_epoch"] == -1 => {
                self.host.sleep(pace.patience()).await
            }
            _ => {}
        }
        self.host.sleep(pace.pause()).await;
        Ok(())
    }

    /// Waits until the broker has applied all metadata that the controller has committed.
    ///
    /// It changes a setting of the session's own topic and waits until that shows. Twice, because Kafka publishes a
    /// batch of metadata before its logs and coordinators have acted on it, but not the next batch.
    pub(super) async fn barrier(&mut self) -> Result<(), Error> {
        for _ in 0..2 {
            self.barriers += 1;
            let value = self.barriers.to_string();
            let mut resource = json!({ "resource_type": TOPIC_RESOURCE, "resource_name": self.prefix });
            let mut change = resource.clone();
            change["configs"] = json!([{ "name": BARRIER_KEY, "value": value }]);
            let response = self.call("IncrementalAlterConfigs", json!({ "resources": [change] })).await?;
            if response.is_null() || !has_no_error(&response) {
                self.host.sleep(Pace::Careful.patience()).await;
                return Ok(());
            }
            resource["configuration_keys"] = json!([BARRIER_KEY]);
            let shows = |response: &Value| response["results"][0]["configs"][0]["value"] == value;
            self.poll("DescribeConfigs", json!({ "resources": [resource] }), shows).await?;
        }
        Ok(())
    }

    /// Binds the ids of those `topics` that exist, and waits until their partitions serve requests.
    async fn await_leaders(&mut self, topics: Vec<String>, symbols: &mut Symbols) -> Result<(), Error> {
        let topics: Vec<Value> = topics.iter().map(|name| json!({ "name": name })).collect();
        let metadata = self.call("Metadata", json!({ "topics": topics, "allow_auto_topic_creation": false })).await?;
        symbols.bind_topics(&metadata);
        let latest = |partition: &Value| json!({ "partition_index": partition["partition_index"], "timestamp": -1 });
        let topics = items(&metadata["topics"]).iter().filter(|topic| topic["error_code"] == NO_ERROR).map(|topic| {
            let partitions: Vec<Value> = items(&topic["partitions"]).iter().map(latest).collect();
            json!({ "name": topic["name"], "partitions": partitions })
        });
        let request = json!({ "replica_id": -1, "topics": topics.collect::<Vec<_>>() });
        self.poll("ListOffsets", request, has_no_error).await.map(drop)
    }

    async fn await_auto_creation(&mut self, response: &Value, symbols: &mut Symbols) -> Result<(), Error> {
        // Some brokers create the topic before they respond, and an old version of the response has no ids.
        let is_new = |topic: &&Value| {
            let name = topic["name"].as_str().and_then(|name| name.strip_prefix(&symbols.prefix));
            match topic["error_code"].as_str() {
                Some("UNKNOWN_TOPIC_OR_PARTITION" | "LEADER_NOT_AVAILABLE") => name.is_some(),
                code => code == Some(NO_ERROR) && name.is_some() && topic.get("topic_id").is_none(),
            }
        };
        let new = items(&response["topics"]).iter().filter(is_new);
        let names: Vec<String> = new.filter_map(|topic| Some(topic["name"].as_str()?.to_owned())).collect();
        if names.is_empty() {
            return Ok(());
        }
        // The request to the controller is on its way, so a barrier could overtake it. It may also fail there.
        let topics: Vec<Value> = names.iter().map(|name| json!({ "name": name })).collect();
        let (host, deadline) = (self.host.clone(), self.host.now() + 4 * Pace::Careful.patience());
        let is_done = |response: &Value| has_no_error(response) || deadline < host.now();
        self.poll("Metadata", json!({ "topics": topics, "allow_auto_topic_creation": false }), is_done).await?;
        self.barrier().await?;
        self.await_leaders(names, symbols).await
    }

    /// Waits until a share group has state for the topics that a heartbeat has subscribed to.
    async fn await_share_state(&mut self, heartbeat: &Value) -> Result<(), Error> {
        let topics: Vec<Value> =
            items(&heartbeat["subscribed_topic_names"]).iter().map(|name| json!({ "name": name })).collect();
        if topics.is_empty() || heartbeat["member_epoch"] == -1 {
            return Ok(());
        }
        let metadata = self.call("Metadata", json!({ "topics": topics, "allow_auto_topic_creation": false })).await?;
        let is_done = |response: &Value| {
            items(&metadata["topics"]).iter().all(|topic| {
                let known = items(&response["groups"][0]["topics"]).iter().find(|of| of["topic_name"] == topic["name"]);
                items(&topic["partitions"]).len() <= known.map_or(0, |known| items(&known["partitions"]).len())
            })
        };
        let request = json!({ "groups": [{ "group_id": heartbeat["group_id"], "topics": null }] });
        self.poll("DescribeShareGroupOffsets", request, is_done).await.map(drop)
    }

    /// Waits until the coordinator has written the markers of a transaction that has been decided.
    pub(super) async fn await_markers(&mut self, transactional_id: &Value) -> Result<(), Error> {
        if !transactional_id.is_string() {
            return Ok(());
        }
        let is_done = |response: &Value| {
            let state = response["transaction_states"][0]["transaction_state"].as_str();
            !state.is_some_and(|state| state.starts_with("Prepare"))
        };
        let request = json!({ "transactional_ids": [transactional_id] });
        if self.poll("DescribeTransactions", request, is_done).await?.is_null() {
            self.host.sleep(Pace::Careful.patience()).await;
        }
        Ok(())
    }

    /// Whether the group of a JoinGroup or SyncGroup request is in the state in which that request waits.
    pub(super) async fn holds_back(&mut self, step: &Step, request: &Value) -> Result<bool, Error> {
        let response = self.call("DescribeGroups", json!({ "groups": [request["group_id"]] })).await?;
        let state = if step.api.name == "JoinGroup" { "PreparingRebalance" } else { "CompletingRebalance" };
        Ok(response["groups"][0]["group_state"] == state)
    }
}
