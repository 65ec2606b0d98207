//! Where the cluster of a lesson does not behave as Apache Kafka does with its defaults.

use config::{Config, FlushPolicy};

use crate::Scenario;

/// One short paragraph for each difference that a learner can see in this scenario.
pub fn kafka_differences(scenario: &Scenario) -> Vec<String> {
    let (config, usual) = (scenario.cluster.node_config(), Config::default());
    let [session, usual_session] = [&config, &usual].map(|config| config.broker_session_timeout.as_secs_f64());
    let has_failover = 1 < scenario.cluster.brokers;
    let has_group = !scenario.pipelines.is_empty() || scenario.consumers.iter().any(|one| one.group.is_some());
    let differences = [
        (
            has_failover && config.added().has_fast_failure_detection,
            "This cluster notices a crashed process at once, because its connections are refused. Kafka elects another \
             leader only when the broker's session has expired."
                .into(),
        ),
        (
            has_failover && config.broker_session_timeout != usual.broker_session_timeout,
            format!("A silent broker's session expires after {session} s here. Kafka's default is {usual_session} s."),
        ),
        (
            has_group && config.groups.consumer_session_timeout < usual.groups.consumer_session_timeout,
            "Groups have shorter timeouts here. With Kafka's defaults, a group notices a dead member after 45 s."
                .into(),
        ),
        (
            config.flush_policy == FlushPolicy::Commit,
            "These brokers sync each record to disk before they commit it. By default, Kafka leaves that to the \
             operating system."
                .into(),
        ),
    ];
    differences.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}
