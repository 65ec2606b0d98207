//! Reads the YAML in which clusters and applications are deployed: Strimzi's resources and other ones of Kubernetes,
//! Compose files, Helm values, and the configuration of Spring Boot and Quarkus.

use super::properties::{self, Entries, variable_name};
use super::yaml::{self, Node};
use super::{ImportError, Input, Line, partial, spring};

/// Where Bitnami's and Confluent's charts take server properties, as text or as a table.
const CHART_CONFIGS: [&str; 6] =
    ["config", "extraConfig", "extraConfigYaml", "overrideConfiguration", "configurationOverrides", "extraEnvVars"];

/// The values of older charts of Bitnami that stand for a server property.
const CHART_KEYS: [(&str, &str); 6] = [
    ("defaultReplicationFactor", "default.replication.factor"),
    ("offsetsTopicReplicationFactor", "offsets.topic.replication.factor"),
    ("transactionStateLogReplicationFactor", "transaction.state.log.replication.factor"),
    ("transactionStateLogMinIsr", "transaction.state.log.min.isr"),
    ("numPartitions", "num.partitions"),
    ("logRetentionHours", "log.retention.hours"),
];

struct Reader<'a, 'i> {
    file: &'a str,
    input: &'i mut Input<'a>,
    /// Something in the file was about Kafka.
    has_found: bool,
    /// The documents of an application's configuration complete each other.
    of_application: Entries<'a>,
}

pub(super) fn read<'a>(file: &'a str, text: &str, input: &mut Input<'a>) -> Result<(), ImportError> {
    let mut reader = Reader { file, input, has_found: false, of_application: Entries::new() };
    yaml::parse(file, text)?.iter().try_for_each(|document| reader.document(document))?;
    let entries = std::mem::take(&mut reader.of_application);
    reader.properties(entries)?;
    match reader.has_found {
        true => Ok(()),
        false => Err(Line(file, 1).error("the file has no key of a Kafka server or client", properties::EXPECTED)),
    }
}

impl<'a> Reader<'a, '_> {
    fn document(&mut self, node: &Node) -> Result<(), ImportError> {
        if let Some(kind) = node.at("kind").text() {
            return self.resource(kind, node);
        }
        for (_, service) in node.at("services").entries() {
            self.properties(self.variables(service.at("environment")))?;
        }
        self.chart(
            ["kafka", "cp-kafka"].map(|name| node.at(name)).into_iter().find(|one| one.exists()).unwrap_or(node),
        )?;
        let flat = node.flattened();
        if flat.iter().any(|(key, ..)| ["spring.config.activate.on-profile", "spring.profiles"].contains(&key.as_str()))
        {
            let file = self.file;
            self.input.notes.push(format!("CHECK: the profile at {file}:{} is left out.", node.line));
            return Ok(());
        }
        let is_of_a_client = |key: &str| {
            [spring::PREFIX, spring::BINDER, "kafka.", "mp.messaging."].iter().any(|one| key.starts_with(one))
        };
        for (key, line, value) in flat.into_iter().filter(|(key, ..)| is_of_a_client(key)) {
            self.of_application.insert(key, (Line(self.file, line), value));
        }
        Ok(())
    }

    fn resource(&mut self, kind: &str, node: &Node) -> Result<(), ImportError> {
        let spec = node.at("spec");
        if ["Kafka", "KafkaNodePool", "KafkaTopic"].contains(&kind) {
            let label = node.at("metadata.labels").entries().find(|(name, _)| *name == "strimzi.io/cluster");
            let cluster = if kind == "Kafka" { Some(node.at("metadata.name")) } else { label.map(|(_, value)| value) };
            cluster.map(|name| self.cluster(name)).transpose()?;
            let storages = [spec.at("storage"), spec.at("kafka.storage")];
            let mut all = storages.into_iter().flat_map(|one| one.at("volumes").items().iter().chain([one]));
            all.find(|one| one.at("type").text() == Some("ephemeral")).into_iter().for_each(|one| self.ephemeral(one));
        }
        match kind {
            _ if kind.ends_with("List") => node.at("items").items().iter().try_for_each(|item| self.document(item)),
            "Kafka" => self.kafka(spec),
            "KafkaNodePool" => {
                let has_role = |role| spec.at("roles").items().iter().any(|own| own.text() == Some(role));
                self.nodes(spec.at("replicas"), has_role("broker"), has_role("controller"))
            }
            "KafkaTopic" => {
                let name = Some(spec.at("topicName")).filter(|name| name.exists()).unwrap_or(node.at("metadata.name"));
                self.topic(name, spec, spec.at("partitions"), spec.at("replicas"))
            }
            "ConfigMap" => {
                let mut files = node.at("data").entries().filter(|(name, _)| name.ends_with(".properties"));
                files.try_for_each(|(_, text)| self.properties(self.settings(text)?))?;
                self.properties(self.variables(node.at("data")))
            }
            _ => {
                let mut containers = spec.at("template.spec.containers").items().iter();
                containers.try_for_each(|container| self.properties(self.variables(container.at("env"))))
            }
        }
    }

    fn cluster(&mut self, name: &Node) -> Result<(), ImportError> {
        let Some(own) = name.text() else { return Ok(()) };
        if self.input.nodes.cluster.get_or_insert_with(|| own.into()) == own {
            return Ok(());
        }
        let help = "give one cluster at a time; `kubectl get` selects its resources with -l strimzi.io/cluster=NAME";
        Err(Line(self.file, name.line).error("this resource belongs to another cluster than an earlier one", help))
    }

    fn ephemeral(&mut self, storage: &Node) {
        self.input.notes.push(format!(
            "CHECK: the storage at {}:{} is not persistent. A pod that is replaced loses its disk, unlike a node here.",
            self.file, storage.line
        ));
    }

    /// Strimzi's cluster. Since node pools, these have the number of nodes.
    fn kafka(&mut self, spec: &Node) -> Result<(), ImportError> {
        if std::mem::replace(&mut self.input.nodes.has_resource, true) {
            return Err(
                Line(self.file, spec.line).error("this is a second Kafka resource", "give one cluster at a time")
            );
        }
        let mut entries = self.settings(spec.at("kafka.config"))?;
        if spec.at("zookeeper").exists() {
            entries.insert("zookeeper.connect".into(), (Line(self.file, spec.line), "set".into()));
        }
        if spec.at("kafka.rack").exists() {
            self.input.notes.push("CHECK: Kubernetes knows the rack of each broker. Give them with --rack.".into());
        }
        self.input.nodes.brokers_without_pools = spec.at("kafka.replicas").number().unwrap_or(0);
        self.has_found = true;
        properties::read_server(self.file, entries, self.input)
    }

    fn chart(&mut self, values: &Node) -> Result<(), ImportError> {
        let (controller, broker) = (values.at("controller"), values.at("broker"));
        let mut entries = Entries::new();
        for (key, name) in CHART_KEYS {
            let value = values.at(key);
            entries.extend(value.text().map(|text| (name.into(), (Line(self.file, value.line), text.into()))));
        }
        for (part, key) in
            [values, controller, broker].into_iter().flat_map(|part| CHART_CONFIGS.map(|key| (part, key)))
        {
            let node = part.at(key);
            entries.extend(if key == "extraEnvVars" { self.variables(node) } else { self.settings(node)? });
        }
        let topics = values.at("provisioning.topics").items();
        let is_chart =
            properties::is_of_server(&entries) || !topics.is_empty() || controller.at("replicaCount").exists();
        if !is_chart {
            return Ok(());
        }
        self.nodes(controller.at("replicaCount"), controller.at("controllerOnly").text() != Some("true"), true)?;
        for count in [broker.at("replicaCount"), values.at("replicaCount"), values.at("brokers")] {
            self.nodes(count, true, false)?;
        }
        let persistence = [values, controller, broker].map(|part| part.at("persistence.enabled"));
        persistence.into_iter().filter(|one| one.text() == Some("false")).for_each(|one| self.ephemeral(one));
        for topic in topics {
            let keys = [("partitions", "numPartitions"), ("replicationFactor", "replicationFactor")];
            let [partitions, replicas] = keys.map(|(own, of_all)| {
                Some(topic.at(own)).filter(|own| own.exists()).unwrap_or(values.at("provisioning").at(of_all))
            });
            // The chart creates its topics with 1 of each by default, whatever the brokers' defaults are.
            let created =
                self.input.partial.topic(Line(self.file, topic.line), topic.at("name").text().unwrap_or_default())?;
            (created.partitions, created.replicas) = (created.partitions.or(Some(1)), created.replicas.or(Some(1)));
            self.topic(topic.at("name"), topic, partitions, replicas)?;
        }
        self.has_found = true;
        properties::read_server(self.file, entries, self.input)
    }

    fn nodes(&mut self, count: &Node, is_broker: bool, is_controller: bool) -> Result<(), ImportError> {
        let (nodes, count) = (&mut self.input.nodes, partial::count(Line(self.file, count.line), count.text())?);
        let count = count.unwrap_or(0);
        nodes.brokers = nodes.brokers.saturating_add(count * u32::from(is_broker));
        nodes.controllers = nodes.controllers.saturating_add(count * u32::from(is_controller));
        nodes.is_combined |= is_broker && is_controller && 0 < count;
        self.has_found |= 0 < count;
        Ok(())
    }

    fn topic(&mut self, name: &Node, keys: &Node, partitions: &Node, replicas: &Node) -> Result<(), ImportError> {
        let (line, settings) = (Line(self.file, name.line), self.settings(keys.at("config"))?);
        let topic = self.input.partial.topic(line, name.text().unwrap_or_default())?;
        topic.partitions = partial::count(line, partitions.text())?.or(topic.partitions);
        topic.replicas = partial::count(line, replicas.text())?.or(topic.replicas);
        self.has_found = true;
        settings.iter().try_for_each(|(name, (line, value))| topic.set(*line, name, value))
    }

    /// Those that are not about Kafka belong to another program.
    fn properties(&mut self, entries: Entries<'a>) -> Result<(), ImportError> {
        self.has_found |= properties::read_entries(self.file, entries, self.input)?;
        Ok(())
    }

    /// A table, or the text of a properties file.
    fn settings(&self, node: &Node) -> Result<Entries<'a>, ImportError> {
        match node.text() {
            Some(text) => properties::entries(Line(self.file, node.line), text),
            None => {
                Ok(node.flattened().into_iter().map(|(key, line, text)| (key, (Line(self.file, line), text))).collect())
            }
        }
    }

    /// A table, a list of `NAME=value`, or Kubernetes' list of names and values.
    fn variables(&self, node: &Node) -> Entries<'a> {
        let listed = node.items().iter().filter_map(|item| match item.text() {
            Some(text) => text.split_once('=').map(|(name, value)| (name, item.line, value)),
            None => Some((item.at("name").text()?, item.line, item.at("value").text()?)),
        });
        let all = listed.chain(node.entries().filter_map(|(name, value)| Some((name, value.line, value.text()?))));
        all.filter_map(|(name, line, value)| Some((variable_name(name)?, (Line(self.file, line), value.into()))))
            .collect()
    }
}
