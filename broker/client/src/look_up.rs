//! Topic lookup. Brokers learn of a new topic at different times, so one broker cannot prove that it does not exist.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use host::Host;
use model::Endpoint;
use protocol::ErrorCode;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{MetadataRequest, topic_name};

use crate::{Admin, ClientError, Cluster, TopicInfo};

impl<H: Host> Admin<H> {
    /// A topic's metadata, from any broker that knows it. At least the broker that confirmed its creation does.
    ///
    /// # Errors
    /// `Refused` with `UnknownTopicOrPartition` if no responding broker knows it.
    pub async fn topic(&self, name: &str) -> Result<TopicInfo, ClientError> {
        if let Some(topic) = self.topics().await?.remove(name) {
            return Ok(topic);
        }
        let name: Arc<str> = name.into();
        let brokers = self.cluster.brokers().into_values();
        let mut asked: FuturesUnordered<_> = brokers.map(|broker| self.cluster.ask_about(broker, &name)).collect();
        while let Some(answer) = asked.next().await {
            match answer {
                Ok(Some(topic)) => {
                    model::reached!("a topic was found that not every broker had heard of");
                    return Ok(topic);
                }
                Err(denied @ ClientError::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) => {
                    return Err(denied);
                }
                // A broker that does not respond may be down.
                Ok(None) | Err(_) => {}
            }
        }
        Err(ClientError::Refused { code: ErrorCode::UnknownTopicOrPartition, message: Some(name.to_string()) })
    }
}

impl<H: Host> Cluster<H> {
    async fn ask_about(&self, broker: Endpoint, name: &Arc<str>) -> Result<Option<TopicInfo>, ClientError> {
        let asked = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default().with_topics(Some(vec![asked])).with_allow_auto_topic_creation(false);
        let answer = self.connect(&broker).await?.ask(|_version| request, self.config().request_timeout).await?;
        let code = ErrorCode::TopicAuthorizationFailed;
        if answer.topics.iter().any(|topic| topic.error_code == code.code()) {
            return Err(ClientError::Refused { code, message: Some(name.to_string()) });
        }
        self.learn(false, answer);
        Ok(self.topic(name))
    }
}
