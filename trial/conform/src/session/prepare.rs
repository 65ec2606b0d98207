//! The start and the end of a session.

use host::Host;
use model::Endpoint;
use serde_json::{Value, json};

use super::{Error, Session};
use crate::wire::{Versions, error_codes, has_no_error, items};

impl<H: Host> Session<H> {
    /// Checks that the cluster has one broker, and waits until it coordinates groups and transactions.
    ///
    /// # Errors
    /// If it cannot be reached, has several brokers, or does not create a topic.
    pub async fn open(host: H, endpoint: Endpoint) -> Result<Session<H>, Error> {
        let mut session = Session::new(host, endpoint);
        let response = session.call("ApiVersions", json!({})).await?;
        session.versions = Versions::advertised(&response);
        if session.versions.of("ApiVersions").is_none() && session.versions.of("Metadata").is_none() {
            return Err(session.unsuitable("it does not respond to ApiVersions; name a Kafka listener without TLS"));
        }
        if session.versions.of("Metadata").is_none() {
            return Err(
                session.unsuitable("it does not serve Metadata; name a listener for clients, not a controller's")
            );
        }
        if session.versions.of("SaslHandshake").is_some() {
            session.detect_logins().await?;
            session.connection = None;
        }
        session.find_broker().await?;
        if session.versions.of("CreateTopics").is_some() {
            session.create_barrier_topic().await?;
        }
        session.start_coordinators().await?;
        Ok(session)
    }

    /// Deletes the session's own topic.
    ///
    /// # Errors
    /// If the broker cannot be reached.
    pub async fn close(&mut self) -> Result<(), Error> {
        let topics = [self.prefix.clone()];
        self.delete_topics(&topics).await
    }

    async fn find_broker(&mut self) -> Result<(), Error> {
        let has_brokers = |response: &Value| !items(&response["brokers"]).is_empty();
        let response = self.poll("Metadata", json!({ "topics": [] }), has_brokers).await?;
        if response.is_null() {
            return Err(self.unsuitable("its response to Metadata is malformed or missing"));
        }
        let [broker] = items(&response["brokers"]) else {
            let count = items(&response["brokers"]).len();
            return Err(self.unsuitable(format!("the cluster has {count} brokers; compare clusters of one broker")));
        };
        self.broker_id = broker["node_id"].as_i64().unwrap_or_default();
        self.metadata = response;
        // Without CreateTopics, a broker has no other way to get topics.
        self.auto_creates_topics = self.versions.of("CreateTopics").is_none()
            || self.broker_setting("auto.create.topics.enable").await? == "true";
        let replicas = self.broker_setting("share.coordinator.state.topic.replication.factor").await?;
        if replicas.parse().is_ok_and(|replicas: i16| 1 < replicas) {
            // One broker cannot create that topic.
            self.versions.remove_share_groups();
        }
        Ok(())
    }

    async fn broker_setting(&mut self, key: &str) -> Result<String, Error> {
        let resource = json!({ "resource_type": 4, "resource_name": self.broker_id, "configuration_keys": [key] });
        let response = self.call("DescribeConfigs", json!({ "resources": [resource] })).await?;
        Ok(response["results"][0]["configs"][0]["value"].as_str().unwrap_or_default().to_owned())
    }

    async fn create_barrier_topic(&mut self) -> Result<(), Error> {
        let topic = json!({ "name": self.prefix, "num_partitions": 1, "replication_factor": 1 });
        // A broker that has just started may not have registered yet.
        let response = self.poll("CreateTopics", json!({ "topics": [topic] }), has_no_error).await?;
        match error_codes(&response).first() {
            Some(_) if has_no_error(&response) => Ok(()),
            code => {
                Err(self.unsuitable(format!("CreateTopics failed with {}", code.unwrap_or(&"a closed connection"))))
            }
        }
    }

    async fn start_coordinators(&mut self) -> Result<(), Error> {
        let name = self.prefix.clone();
        let find = |key_type: i8| json!({ "key": name, "coordinator_keys": [name], "key_type": key_type });
        let requests = [
            ("FindCoordinator", find(0)),
            ("FindCoordinator", find(1)),
            ("InitProducerId", json!({ "transactional_id": null })),
        ];
        for (api, request) in requests {
            let response = self.poll(api, request, has_no_error).await?;
            if !has_no_error(&response) {
                let (codes, remedy) = (error_codes(&response).join(", "), "give its internal topics one replica");
                return Err(self.unsuitable(format!("{api} keeps failing with {codes}; {remedy}")));
            }
        }
        self.barrier().await?;
        // Lists succeed once every partition of the internal topic has been loaded.
        self.poll("ListGroups", json!({}), has_no_error).await?;
        self.poll("ListTransactions", json!({ "producer_id_filters": [-2] }), has_no_error).await?;
        Ok(())
    }
}
