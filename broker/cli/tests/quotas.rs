//! Quotas on the paths that simulated guests do not take, and what a controller listener serves.

use protocol::ErrorCode;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{ApiVersionsRequest, DescribeClusterRequest, FetchRequest, MetadataRequest, topic_name};
use tempfile::TempDir;

use crate::revocation::{PATIENCE, eventually, start};
use crate::support::link::Link;
use crate::support::ports;
use crate::support::{Running, printed, run};

/// With an inter-broker listener at the returned port, then one for clients and one for controllers.
fn node() -> (TempDir, Running, u16) {
    let (folder, port) = (tempfile::tempdir().unwrap(), ports());
    let [internal, client, controller] = [0, 1, 2].map(|index| format!("127.0.0.1:{}", port + index));
    let settings = format!(
        "listeners=PLAINTEXT://{internal},CLIENT://{client},CONTROLLER://{controller}\n\
         controller.listener.names=CONTROLLER\n\
         controller.quorum.voters=1@{controller}\nnum.partitions=1\nauto.create.topics.enable=true\n\
         quota.window.num=2\n"
    );
    let node = start(&folder, 1, &settings);
    node.says("ready");
    (folder, node, port)
}

fn command(port: u16, words: &str) -> String {
    printed(run(&format!("{words} --bootstrap 127.0.0.1:{port}").split(' ').collect::<Vec<_>>()))
}

#[test]
fn topics_that_metadata_creates_count_for_the_mutation_rate() {
    let (_folder, _node, port) = node();
    command(port, "quota set --user ANONYMOUS controller_mutation_rate=0.001");
    let topics = (0..20).map(|index| MetadataRequestTopic::default().with_name(Some(topic_name(&format!("t{index}")))));
    let (request, mut link) =
        (MetadataRequest::default().with_topics(Some(topics.collect())), Link::open(port, None, PATIENCE).unwrap());
    let created = eventually(|| {
        let count = link.call(4, &request).unwrap().topics.iter().filter(|topic| topic.error_code == 0).count();
        (0 < count).then_some(count)
    });
    assert_eq!(created, 1);
}

#[test]
fn a_followers_fetch_does_not_exempt_its_connection() {
    let (_folder, _node, port) = node();
    command(port, "quota set --client-id test request_percentage=0.0001");
    let mut link = Link::open(port, None, PATIENCE).unwrap();
    assert_eq!(link.call(4, &FetchRequest::default().with_replica_id(7.into())).unwrap().throttle_time_ms, 0);
    assert_eq!(link.call(4, &MetadataRequest::default()).unwrap().throttle_time_ms, 1000);
}

#[test]
fn the_connection_rate_of_an_address_holds_on_the_inter_broker_listener() {
    let (_folder, _node, port) = node();
    command(port, "quota set --ip 127.0.0.1 connection_creation_rate=1");
    let links: Vec<_> = (0..60).map(|_| Link::open(port, None, PATIENCE).unwrap()).collect();
    assert!(links.into_iter().any(|mut link| link.call(0, &ApiVersionsRequest::default()).is_none()));
}

#[test]
fn a_controller_listener_serves_the_quorum_and_no_records() {
    let (_folder, _node, port) = node();
    let mut link = Link::open(port + 2, None, PATIENCE).unwrap();
    assert_eq!(link.call(12, &FetchRequest::default()).unwrap().error_code, ErrorCode::InvalidRequest.code());
    assert_eq!(
        link.call(1, &DescribeClusterRequest::default()).unwrap().error_code,
        ErrorCode::MismatchedEndpointType.code()
    );
    assert_eq!(link.call(4, &MetadataRequest::default()), None);
    assert!(command(port + 2, "quorum describe").contains("leader"));
}
