//! Responses to discovery and admin requests. The expected values are those of Apache Kafka 4.2.

use protocol::messages::*;
use protocol::{ErrorCode, NO_ERROR};

use crate::requests::{TIMEOUT, connect_to_new_broker, create};

const INVALID_REQUEST: i16 = ErrorCode::InvalidRequest.code();

#[tokio::test]
async fn metadata_requests_prefer_topic_ids_to_names() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let id = channel.call(7, &create("orders"), TIMEOUT).await.unwrap().topics[0].topic_id;
    let topic = |name, id| {
        metadata_request::MetadataRequestTopic::default().with_name(Some(topic_name(name))).with_topic_id(id)
    };
    let topics = vec![topic("", id), topic("", id), topic("ignored", Uuid::nil()), topic("", Uuid::from_u128(7))];
    let request = MetadataRequest::default().with_topics(Some(topics));
    let found = channel.call(12, &request, TIMEOUT).await.unwrap().topics;
    let found: Vec<_> = found.into_iter().map(|topic| (topic.error_code, topic.name)).collect();
    assert_eq!(found, [(NO_ERROR, Some(topic_name("orders"))), (ErrorCode::UnknownTopicId.code(), None)]);
    assert_eq!(channel.call(11, &request, TIMEOUT).await.unwrap().topics[0].error_code, INVALID_REQUEST);

    let request = MetadataRequest::default().with_topics(Some(vec![topic("new", Uuid::nil()); 2]));
    let found = channel.call(12, &request.with_allow_auto_topic_creation(true), TIMEOUT).await.unwrap().topics;
    assert_eq!((found.len(), found[0].error_code), (1, ErrorCode::UnknownTopicOrPartition.code()));
}

#[tokio::test]
async fn every_operation_of_a_resource_is_authorized() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    channel.call(7, &create("orders"), TIMEOUT).await.unwrap();
    let all = MetadataRequest::default().with_topics(None);
    assert_eq!(channel.call(10, &all, TIMEOUT).await.unwrap().topics[0].topic_authorized_operations, i32::MIN);
    let all = all.with_include_cluster_authorized_operations(true).with_include_topic_authorized_operations(true);
    let metadata = channel.call(10, &all, TIMEOUT).await.unwrap();
    assert_eq!((metadata.cluster_authorized_operations, metadata.topics[0].topic_authorized_operations), (8096, 3576));
    let cluster = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    assert_eq!(channel.call(2, &cluster, TIMEOUT).await.unwrap().cluster_authorized_operations, 8096);
    let page = channel.call(0, &DescribeTopicPartitionsRequest::default(), TIMEOUT).await.unwrap();
    assert_eq!(page.topics[0].topic_authorized_operations, 3576);

    let find = FindCoordinatorRequest::default();
    while channel.call(1, &find, TIMEOUT).await.unwrap().error_message != Some(string("NONE")) {}
    let describe =
        DescribeGroupsRequest::default().with_groups(vec![group_id("")]).with_include_authorized_operations(true);
    let group = loop {
        let group = channel.call(5, &describe, TIMEOUT).await.unwrap().groups.remove(0);
        if group.error_code == NO_ERROR {
            break group;
        }
    };
    assert_eq!(group.authorized_operations, 3400);
}

#[tokio::test]
async fn success_has_no_message_and_a_repeated_topic_has_one_result() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let mut request = create("twice");
    request.topics.extend([create("twice"), create("orders")].into_iter().flat_map(|request| request.topics));
    for validate_only in [true, false] {
        let topics = channel.call(7, &request.clone().with_validate_only(validate_only), TIMEOUT).await.unwrap().topics;
        assert_eq!(topics.iter().map(|topic| topic.error_code).collect::<Vec<_>>(), [INVALID_REQUEST, NO_ERROR]);
        assert_eq!((&topics[1].error_message, topics[1].configs.as_ref().map(Vec::len)), (&None, Some(37)));
    }

    let more = |name| {
        let topic = create_partitions_request::CreatePartitionsTopic::default().with_name(topic_name(name));
        topic.with_count(2).with_assignments(None)
    };
    let request = CreatePartitionsRequest::default().with_topics(["twice", "twice", "orders"].map(more).into());
    let results = channel.call(3, &request, TIMEOUT).await.unwrap().results;
    let results: Vec<_> = results.iter().map(|one| (one.error_code, one.error_message.is_some())).collect();
    assert_eq!(results, [(INVALID_REQUEST, true), (NO_ERROR, false)]);

    let request = DeleteTopicsRequest::default().with_topic_names(["twice", "twice", "orders"].map(topic_name).into());
    let results = channel.call(5, &request, TIMEOUT).await.unwrap().responses;
    assert_eq!(results.iter().map(|one| one.error_code).collect::<Vec<_>>(), [NO_ERROR, INVALID_REQUEST]);
}

#[tokio::test]
async fn older_clients_get_no_feature_range_that_starts_at_zero() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let request =
        ApiVersionsRequest::default().with_client_software_name(string("a")).with_client_software_version(string("1"));
    for (version, from_zero) in [(3, 0), (4, 6)] {
        let response = channel.call(version, &request, TIMEOUT).await.unwrap();
        assert_eq!(response.supported_features.iter().filter(|feature| feature.min_version == 0).count(), from_zero);
        assert_eq!(response.finalized_features.len(), 7);
    }
}

#[tokio::test]
async fn there_are_no_quotas_and_no_users() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let quotas = channel.call(1, &DescribeClientQuotasRequest::default(), TIMEOUT).await.unwrap();
    assert_eq!((quotas.error_code, quotas.entries), (NO_ERROR, Some(Vec::new())));
    let user = describe_user_scram_credentials_request::UserName::default().with_name(string("alice"));
    let request = DescribeUserScramCredentialsRequest::default().with_users(Some(vec![user]));
    let results = channel.call(0, &request, TIMEOUT).await.unwrap().results;
    assert_eq!(results[0].error_code, ErrorCode::ResourceNotFound.code());
}
