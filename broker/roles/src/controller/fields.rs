//! The metadata image as text.

use model::{Secret, StateField, StateFields};

use super::image::Image;

impl Image {
    pub fn fields(&self) -> StateFields {
        let Image {
            end: _,
            brokers,
            topics,
            topic_ids: _,
            broker_configs,
            eligible,
            remote_logs,
            voters,
            next_producer_id,
            security,
            level,
            digest: _,
        } = self;
        let mut fields = StateFields::new();
        let mut add = |name: String, value: String| _ = fields.insert(StateField::new("metadata image", name), value);
        add("metadata.version".into(), format!("{level:?}"));
        add("voters".into(), format!("{voters:?}"));
        add("next producer id".into(), next_producer_id.to_string());
        for (id, registration) in brokers {
            add(format!("broker {id}"), format!("{registration:?}"));
        }
        for ((broker, name), value) in broker_configs.iter() {
            let owner = broker.map_or("all brokers".into(), |id| format!("broker {id}"));
            add(format!("{name} of {owner}"), if Secret::is_key(name) { Secret::HIDDEN.into() } else { value.clone() });
        }
        for (id, replicas) in eligible.iter() {
            add(format!("eligible replicas of {id}"), format!("{replicas:?}"));
        }
        for (id, log) in remote_logs.iter() {
            add(format!("remote log of {id}"), log.to_string());
        }
        for topic in topics.values() {
            add(format!("id of {}", topic.name), topic.id.0.to_string());
            for (name, value) in &topic.configs {
                add(format!("{name} of {}", topic.name), value.clone());
            }
            for (index, partition) in topic.partitions.iter().enumerate() {
                add(format!("{}/{index}", topic.name), format!("{partition:?}"));
            }
        }
        for record in security.records() {
            add(format!("{record:?}"), "present".into());
        }
        fields
    }
}
