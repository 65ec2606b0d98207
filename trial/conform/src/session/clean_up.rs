//! Deletes what programs have created. No request deletes a transactional id: it stays until it expires.

use host::Host;
use model::sorted::SortedSet;
use serde_json::{Value, json};

use super::{Error, Session};
use crate::program::Step;
use crate::program::scope::{self, TOPIC_RESOURCE};
use crate::program::symbols::Symbols;
use crate::wire::items;
use crate::wire::schema::Entity;

/// The operation of IncrementalAlterConfigs that removes a setting.
const DELETE: i8 = 1;
/// In each field of an ACL filter.
const ANY: i8 = 1;

/// What may exist because of the requests that were sent.
#[derive(Default)]
pub(super) struct Leftovers {
    names: SortedSet<(Entity, String)>,
    fetch_sessions: Vec<Value>,
    /// The request that closes each share session. Kafka closes only the last one of a connection by itself.
    share_sessions: Vec<Value>,
    member_ids: Vec<Value>,
    /// The program's own users that have ACLs.
    principals: SortedSet<String>,
    /// For each altered resource but topics, the IncrementalAlterConfigs resource that removes its settings.
    settings: Vec<Value>,
}

impl Leftovers {
    pub(super) fn add(&mut self, step: &Step, request: &Value, prefix: &str) {
        if step.is_read_only() {
            return;
        }
        self.names.extend(scope::names(step, request).into_iter().filter(|(_, name)| name.starts_with(prefix)));
        if step.api.name == "ShareFetch" && request["share_session_epoch"].as_i64().unwrap_or(0) == 0 {
            let (group, member) = (&request["group_id"], request["member_id"].as_str().unwrap_or_default());
            self.share_sessions.push(json!({ "group_id": group, "member_id": member, "share_session_epoch": -1 }));
        }
        let principals = items(&request["creations"]).iter().filter_map(|acl| acl["principal"].as_str());
        self.principals.extend(principals.filter(|principal| principal.contains(prefix)).map(str::to_owned));
        for resource in items(&request["resources"]).iter().filter(|of| of["resource_type"] != TOPIC_RESOURCE) {
            // One request for each key, because an unknown key fails its whole resource.
            for config in items(&resource["configs"]).iter().filter(|config| config["name"].is_string()) {
                let mut removal = resource.clone();
                removal["configs"] = json!([{ "name": config["name"], "config_operation": DELETE, "value": null }]);
                self.settings.push(removal);
            }
        }
    }

    pub(super) fn add_ids(&mut self, symbols: &Symbols) {
        let ids_of = |kind: &'static str| {
            symbols.ids.iter().filter(move |(owner, _)| owner.starts_with(kind)).flat_map(|(_, ids)| ids.clone())
        };
        self.fetch_sessions.extend(ids_of("session"));
        self.member_ids.extend(ids_of("member"));
    }
}

impl<H: Host> Session<H> {
    /// Aborts the transactions of the programs that have run, and deletes their groups, ACLs, settings and topics.
    ///
    /// # Errors
    /// If the broker cannot be reached.
    pub async fn clean_up(&mut self) -> Result<(), Error> {
        let Leftovers { names, fetch_sessions, share_sessions, member_ids, principals, settings } =
            std::mem::take(&mut self.leftovers);
        let named = |wanted: Entity| -> Vec<String> {
            names.iter().filter(|(entity, _)| *entity == wanted).map(|(_, name)| name.clone()).collect()
        };
        for id in named(Entity::TransactionalId) {
            let response = self.call("DescribeTransactions", json!({ "transactional_ids": [id] })).await?;
            if response.is_null() || response["transaction_states"][0]["transaction_state"] == "Ongoing" {
                self.call("InitProducerId", json!({ "transactional_id": id, "transaction_timeout_ms": 60_000 }))
                    .await?;
                self.await_markers(&json!(id)).await?;
            }
        }
        for id in fetch_sessions {
            self.call("Fetch", json!({ "session_id": id, "session_epoch": -1 })).await?;
        }
        for request in share_sessions {
            self.call("ShareAcknowledge", request).await?;
        }
        for group in named(Entity::Group) {
            self.delete_group(&group, &member_ids).await?;
        }
        for principal in principals {
            let filter = json!({
                "resource_type_filter": ANY, "resource_name_filter": null, "pattern_type_filter": ANY,
                "principal_filter": principal, "host_filter": null, "operation": ANY, "permission_type": ANY,
            });
            self.call("DeleteAcls", json!({ "filters": [filter] })).await?;
        }
        for resource in &settings {
            self.call("IncrementalAlterConfigs", json!({ "resources": [resource] })).await?;
        }
        if !settings.is_empty() {
            // The next program may describe the broker.
            self.barrier().await?;
        }
        self.delete_topics(&named(Entity::Topic)).await
    }

    async fn delete_group(&mut self, group: &str, member_ids: &[Value]) -> Result<(), Error> {
        let deletion = json!({ "groups_names": [group] });
        if self.call("DeleteGroups", deletion.clone()).await?["results"][0]["error_code"] != "NON_EMPTY_GROUP" {
            return Ok(());
        }
        // A member that got MEMBER_ID_REQUIRED and never rejoined is not described, but the rebalance waits for it.
        for id in member_ids {
            let members = json!([{ "member_id": id }]);
            self.call("LeaveGroup", json!({ "group_id": group, "member_id": id, "members": members })).await?;
        }
        let classic = self.call("DescribeGroups", json!({ "groups": [group] })).await?;
        let consumer = self.call("ConsumerGroupDescribe", json!({ "group_ids": [group] })).await?;
        for member in [&classic, &consumer].into_iter().flat_map(|response| items(&response["groups"][0]["members"])) {
            let id = &member["member_id"];
            let instance = member.get("instance_id").unwrap_or(&member["group_instance_id"]);
            let members = json!([{ "member_id": id, "group_instance_id": instance }]);
            self.call("LeaveGroup", json!({ "group_id": group, "member_id": id, "members": members })).await?;
        }
        for [describe, heartbeat] in
            [["ShareGroupDescribe", "ShareGroupHeartbeat"], ["StreamsGroupDescribe", "StreamsGroupHeartbeat"]]
        {
            let described = self.call(describe, json!({ "group_ids": [group] })).await?;
            for member in items(&described["groups"][0]["members"]) {
                self.call(
                    heartbeat,
                    json!({ "group_id": group, "member_id": member["member_id"], "member_epoch": -1 }),
                )
                .await?;
            }
        }
        self.call("DeleteGroups", deletion).await.map(drop)
    }

    pub(super) async fn delete_topics(&mut self, names: &[String]) -> Result<(), Error> {
        if !names.is_empty() {
            let topics: Vec<Value> = names.iter().map(|name| json!({ "name": name })).collect();
            self.call("DeleteTopics", json!({ "topics": topics, "topic_names": names, "timeout_ms": 10_000 })).await?;
        }
        Ok(())
    }
}
