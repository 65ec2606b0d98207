//! The keys that a broker reports on registration, as `KEY=VALUE` lines in a tagged field that earlier releases ignore.

use config::Config;
use config::keys::Key;
use model::sorted::SortedMap;
use protocol::messages::BrokerRegistrationRequest;
use roles::controller::RegisteredSettings;

const TAG: i32 = 10_001;
const FLUSH_POLICY: &str = "flush.policy";
const HEARTBEAT_INTERVAL: &str = "broker.heartbeat.interval.ms";

/// As in Kafka, the active controller's value of these decides, although a broker shows its own.
const OF_THE_CONTROLLER: &[&str] = &[
    "auto.leader.rebalance.enable",
    "broker.session.timeout.ms",
    "default.replication.factor",
    "num.partitions",
    "remote.log.storage.system.enable",
    "unclean.leader.election.enable",
];

fn value(config: &Config, key: &str) -> Option<String> {
    Key::named(key)?.value(config)
}

pub(crate) fn attach(config: &Config, request: &mut BrokerRegistrationRequest) {
    let keys = [FLUSH_POLICY, HEARTBEAT_INTERVAL].iter().chain(OF_THE_CONTROLLER);
    let lines: String = keys.filter_map(|key| Some(format!("{key}={}\n", value(config, key)?))).collect();
    request.unknown_tagged_fields.insert(TAG, lines.into());
}

/// Also returns a sentence for each value that does not fit the `controller`'s configuration.
pub(crate) fn read(request: &BrokerRegistrationRequest, controller: &Config) -> (RegisteredSettings, Vec<String>) {
    let text = request.unknown_tagged_fields.get(&TAG).and_then(|bytes| str::from_utf8(bytes).ok());
    let reported: SortedMap<&str, &str> =
        text.unwrap_or_default().lines().filter_map(|line| line.split_once('=')).collect();
    let mut settings = RegisteredSettings::default();
    settings.syncs_before_ack = reported.get(FLUSH_POLICY).map(|policy| *policy == "commit");
    let difference = |key: &&str| {
        let (theirs, own) = (reported.get(key)?, value(controller, key)?);
        (*theirs != own).then(|| format!("its {key} is {theirs:?}, but this controller's {own:?} applies"))
    };
    let mut conflicts: Vec<String> = OF_THE_CONTROLLER.iter().filter_map(difference).collect();
    let interval_ms = reported.get(HEARTBEAT_INTERVAL).and_then(|value| value.parse().ok());
    if Some(controller.broker_session_timeout.as_millis()) <= interval_ms {
        conflicts.push(format!("its {HEARTBEAT_INTERVAL} is not below this controller's broker.session.timeout.ms"));
    }
    (settings, conflicts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(keys: &[&str]) -> (Option<bool>, Vec<String>) {
        let config = |overrides| config::Sources { overrides, ..Default::default() }.read().unwrap().config;
        let mut request = BrokerRegistrationRequest::default();
        assert_eq!(read(&request, &config(vec![])), Default::default());
        attach(&config(keys.iter().map(|&key| key.into()).collect()), &mut request);
        let (settings, conflicts) = read(&request, &config(vec![]));
        (settings.syncs_before_ack, conflicts)
    }

    #[test]
    fn the_controller_learns_the_flush_policy_and_names_the_keys_that_it_overrules() {
        assert_eq!(reported(&[]), (Some(true), vec![]));
        let conflict = r#"its unclean.leader.election.enable is "true", but this controller's "false" applies"#;
        assert_eq!(
            reported(&["flush.policy=os", "unclean.leader.election.enable=true"]),
            (Some(false), vec![conflict.into()])
        );
    }
}
