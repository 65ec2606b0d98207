//! Guards of the requests that administer topics and configurations.

use model::sorted::SortedMap;
use protocol::ErrorCode;
use protocol::NO_ERROR;
use protocol::Operation::{Create, Delete, Describe, DescribeConfigs};
use protocol::Resource::{Group, Topic};
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_topics_request::DeleteTopicState;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::describe_configs_response::DescribeConfigsResult;
use protocol::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest, Uuid, alter_configs_response, incremental_alter_configs_response, topic_name,
};

use super::{Access, Guard, Guarded, code_of, remove};
use crate::api::admin::config_resource::{GROUP, TOPIC};

/// First version of CreateTopics whose response has the topic's configuration.
const CONFIGS_SINCE: i16 = 5;

/// As in Kafka, a topic that is named twice has one result, which says that the request is invalid.
fn once_each<N: Ord, T>(denied: Vec<(N, i16)>, result: impl Fn(N, i16) -> T) -> Vec<T> {
    let mut codes = SortedMap::new();
    for (name, code) in denied {
        codes.entry(name).and_modify(|first| *first = ErrorCode::InvalidRequest.code()).or_insert(code);
    }
    codes.into_iter().map(|(name, code)| result(name, code)).collect()
}

impl Guarded for CreateTopicsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let may_create_any = access.permits_on_cluster(Create);
        let denial = |name: &str| if may_create_any { None } else { access.denial(Topic, name) };
        let denied = remove(&mut self.topics, |topic| denial(&topic.name), |topic, code| (topic.name, code));
        let denied =
            once_each(denied, |name, code| CreatableTopicResult::default().with_name(name).with_error_code(code));
        let access = access.clone();
        Guard::then(move |response: &mut Self::Response| {
            let described = response
                .topics
                .iter_mut()
                .filter(|one| one.error_code == NO_ERROR && CONFIGS_SINCE <= access.version());
            for topic in described.filter(|topic| !access.permits(DescribeConfigs, Topic, &topic.name)) {
                (topic.configs, topic.topic_config_error_code) = (Some(Vec::new()), code_of(Topic));
                (topic.num_partitions, topic.replication_factor) = (-1, -1);
            }
            response.topics.extend(denied);
        })
    }
}

impl Guarded for CreatePartitionsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied =
            remove(&mut self.topics, |topic| access.denial(Topic, &topic.name), |topic, code| (topic.name, code));
        let denied = once_each(denied, |name, code| {
            CreatePartitionsTopicResult::default().with_name(name).with_error_code(code)
        });
        Guard::adding(denied, |response| &mut response.results)
    }
}

impl Guarded for DeleteTopicsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        if access.permits_on_cluster(Delete) {
            return Guard::Allowed;
        }
        // As in Kafka, a name also needs Describe, and a client that has it learns that a topic does not exist.
        let by_name = |name: &str| match access.denial(Topic, name) {
            None => access.denial_of(Describe, Topic, name),
            Some(_) if access.permits(Describe, Topic, name) && !access.has_topic(name) => {
                Some(ErrorCode::UnknownTopicOrPartition.code())
            }
            denial => denial,
        };
        let named = remove(&mut self.topic_names, |name| by_name(name), |name, code| ((Some(name), Uuid::nil()), code));
        let denial = |topic: &DeleteTopicState| match &topic.name {
            Some(name) => by_name(name),
            // The handler refuses a topic with neither a name nor an id.
            None if topic.topic_id.is_nil() => None,
            None => access.topic_denial("", Some(topic.topic_id)),
        };
        let others = remove(&mut self.topics, denial, |topic, code| ((topic.name, topic.topic_id), code));
        let denied = once_each([named, others].concat(), |(name, id), code| {
            let is_visible = |name: &&str| code == code_of(Topic) && access.permits(Describe, Topic, name);
            let name = name.or_else(|| access.topic_name(id).filter(is_visible).map(topic_name));
            DeletableTopicResult::default().with_name(name).with_topic_id(id).with_error_code(code)
        });
        Guard::adding(denied, |response| &mut response.responses)
    }
}

/// Brokers, loggers and client metrics belong to the cluster.
fn config_denial(access: &Access, resource_type: i8, name: &str) -> Option<i16> {
    match resource_type {
        TOPIC => access.denial(Topic, name),
        GROUP => access.denial(Group, name),
        _ => access.cluster_denial(),
    }
}

macro_rules! of_config_resources {
    ($($request:ident: $list:ident of $result:ty;)+) => {
        $(impl Guarded for $request {
            fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
                let denied = remove(
                    &mut self.resources,
                    |one| config_denial(access, one.resource_type, &one.resource_name),
                    |one, code| {
                        let result = <$result>::default().with_error_code(code).with_error_message(None);
                        result.with_resource_type(one.resource_type).with_resource_name(one.resource_name)
                    },
                );
                Guard::adding(denied, |response| &mut response.$list)
            }
        })+
    };
}

of_config_resources! {
    DescribeConfigsRequest: results of DescribeConfigsResult;
    AlterConfigsRequest: responses of alter_configs_response::AlterConfigsResourceResponse;
    IncrementalAlterConfigsRequest: responses of incremental_alter_configs_response::AlterConfigsResourceResponse;
}
