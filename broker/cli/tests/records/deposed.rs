//! A leader or coordinator that does not hear from its follower may be deposed, so it sends no fatal error.

use std::time::Instant;

use protocol::ErrorCode::{GroupIdNotFound, MessageTooLarge, NotCoordinator, NotLeaderOrFollower, OffsetOutOfRange};
use protocol::messages::create_topics_request::CreatableReplicaAssignment;

use super::*;
use crate::support::signal;

/// Node 1 is the only voter, and listens on `port`.
fn node(home: &TempDir, id: u16, port: u16) -> Running {
    let (data, file) = (home.path().join(id.to_string()), home.path().join(format!("{id}.toml")));
    let settings = format!(
        r#"
        node.id = {id}
        cluster.id = "test"
        listeners = "127.0.0.1:{}"
        log.dirs = {data:?}
        controller.quorum.voters = "1@127.0.0.1:{port}"
        broker.session.timeout.ms = 60000
        request.timeout.ms = 2000
        offsets.topic.num.partitions = 2
        offsets.topic.replication.factor = 2
        "#,
        port + id - 1
    );
    std::fs::write(&file, settings).unwrap();
    let node = Running::start(&["serve", "--config", file.to_str().unwrap()]);
    node.says("ready");
    node
}

/// The errors of Produce, Fetch, DeleteRecords and DeleteGroups. Each node coordinates one of the two groups.
async fn errors(client: &mut Client) -> [i16; 4] {
    let produce = client.produce_request(&[(0, batch(2 << 20))]).with_timeout_ms(500);
    let fetch = client.fetch_request(&[(0, 7, 100)]);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group_id("a"), group_id("b")]);
    [
        client.call(13, produce).await.responses[0].partition_responses[0].error_code,
        client.fetch(fetch).await[0].error_code,
        client.delete_records(7, 500).await.0,
        client.call(2, delete).await.results.iter().map(|group| group.error_code).max().unwrap(),
    ]
}

#[tokio::test]
async fn fatal_errors_become_retriable_while_leadership_is_in_doubt() {
    let (home, port) = (tempfile::tempdir().unwrap(), crate::support::ports());
    let [_leader, follower] = [1, 2].map(|id| node(&home, id, port));
    let mut client = Client::connect(&home, &format!("127.0.0.1:{port}"), Uuid::nil()).await;
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1), BrokerId(2)]);
    let topic = CreatableTopic::default().with_num_partitions(-1).with_replication_factor(-1);
    client.create(topic.with_assignments(vec![replicas])).await;
    client.call(0, FindCoordinatorRequest::default().with_key(string("a"))).await;

    let fatal = [MessageTooLarge, OffsetOutOfRange, OffsetOutOfRange, GroupIdNotFound].map(|error| error.code());
    let deadline = Instant::now() + TIMEOUT;
    while errors(&mut client).await != fatal {
        assert!(Instant::now() < deadline, "{:?}", errors(&mut client).await);
        std::thread::sleep(Duration::from_millis(50));
    }
    signal("STOP", follower.id());
    let retriable = [NotLeaderOrFollower, NotLeaderOrFollower, NotLeaderOrFollower, NotCoordinator];
    assert_eq!(errors(&mut client).await, retriable.map(|error| error.code()));
}
