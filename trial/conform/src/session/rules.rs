//! Rules for the values that differ between brokers, and so cannot be compared: addresses, sizes, throttles and waits.
//!
//! A response that breaks a rule gets one more field, named after the rule, whose value says how. It is a difference
//! unless the reference breaks the same rule.

use std::time::Duration;

use model::sorted::SortedMap;
use serde_json::{Value, json};

use crate::program::Step;
use crate::wire::{BATCH_BYTES, NO_ERROR, has_no_error, items, schema};

/// The name of each such field begins with this.
const RULE: &str = "(rule: ";
/// A broker's timer may count whole milliseconds.
const EARLY_MAX: Duration = Duration::from_millis(3);
const LATE_MAX: Duration = Duration::from_secs(1);
/// The `endpoint_type` of DescribeCluster for controllers, which have other addresses.
const CONTROLLERS: i64 = 2;

/// A request, and what is known about the broker that got it.
pub(super) struct Exchange<'a> {
    pub(super) step: &'a Step,
    pub(super) request: &'a Value,
    /// The broker's first Metadata response.
    pub(super) metadata: &'a Value,
    pub(super) may_have_quotas: bool,
    /// From the request to its response. None if it was sent together with others.
    pub(super) took: Option<Duration>,
    /// In the frame of the response, after its last field.
    pub(super) extra_bytes: usize,
}

type Broken = SortedMap<&'static str, String>;

/// The rules that a reply breaks, each with how.
pub(crate) fn broken_rules(body: &Value) -> impl Iterator<Item = (&String, &Value)> {
    body.as_object().into_iter().flatten().filter(|(name, _)| is_rule(name))
}

pub(crate) fn is_rule(path: &str) -> bool {
    path.starts_with(RULE)
}

impl Exchange<'_> {
    /// Adds the broken rules to `response`, and removes the sizes of its batches.
    pub(super) fn check(&self, response: &mut Value) {
        let mut broken = Broken::new();
        if 0 < self.extra_bytes {
            broken.insert("nothing follows the last field", format!("the frame is longer by {}", self.extra_bytes));
        }
        let mut request = self.request.clone();
        schema::complete(&self.step.api.request, self.step.layout(), &mut request);
        if self.step.api.name == "Fetch" {
            check_fetch_size(&request, response, &mut broken);
        }
        if let ("Fetch" | "ShareFetch", Some(took)) = (self.step.api.name, self.took) {
            check_wait(&request, response, took, &mut broken);
        }
        let [sent, returned] = [&request, &*response].map(|of| of["member_id"].as_str().filter(|id| !id.is_empty()));
        if self.step.api.name.ends_with("GroupHeartbeat") && sent.zip(returned).is_some_and(|(one, other)| one != other)
        {
            broken.insert("a member keeps its id", "member_id is not that of the request".into());
        }
        let names_brokers =
            !matches!(self.step.api.name, "DescribeQuorum" | "StreamsGroupHeartbeat" | "StreamsGroupDescribe")
                && request["endpoint_type"] != CONTROLLERS;
        schema::visit(&self.step.api.response, response, &mut |_, object| {
            self.check_values(object, &mut broken);
            if names_brokers {
                self.check_address(object, &mut broken);
            }
            let batches = object.get_mut("records").and_then(Value::as_array_mut).into_iter().flatten();
            batches.filter_map(Value::as_object_mut).for_each(|batch| _ = batch.remove(BATCH_BYTES));
        });
        if let Value::Object(fields) = response {
            fields.extend(broken.into_iter().map(|(rule, how)| (format!("{RULE}{rule})"), json!(how))));
        }
    }

    fn check_values(&self, object: &Value, broken: &mut Broken) {
        let number = |field: &str| object[field].as_i64();
        match number("throttle_time_ms") {
            Some(ms) if ms < 0 || 0 < ms && !self.may_have_quotas => {
                broken.insert("no throttle without a quota", format!("throttle_time_ms is {ms}"));
            }
            _ => {}
        }
        if let Some(size) = number("partition_size").filter(|size| *size < 0) {
            broken.insert("sizes on disk are possible", format!("partition_size is {size}"));
        }
        if let Some((usable, total)) = number("usable_bytes").zip(number("total_bytes"))
            && (usable < -1 || total < usable)
        {
            broken.insert("sizes on disk are possible", format!("{usable} of {total} bytes are usable"));
        }
        for field in ["client_host", "log_dir"].into_iter().filter(|field| object[field] == "") {
            broken.insert("members have a host, and log directories a path", format!("{field} is empty"));
        }
        let known = &self.metadata["cluster_id"];
        if object["cluster_id"].as_str().is_some_and(|id| !id.is_empty() && known.is_string() && known != id) {
            broken.insert("the cluster has one id", format!("{}, but Metadata said {known}", object["cluster_id"]));
        }
    }

    /// The address is never contacted, so it must be the one that the broker gave first.
    fn check_address(&self, object: &Value, broken: &mut Broken) {
        let (Some(host), Some(port)) = (object["host"].as_str(), object["port"].as_i64()) else { return };
        if object.get("error_code").is_some_and(|code| code != NO_ERROR) {
            return;
        }
        let known = &self.metadata["brokers"][0];
        if host.is_empty() || !(1..=0xffff).contains(&port) {
            broken.insert("addresses can be contacted", format!("the address is {host}:{port}"));
        } else if known["host"] != host || known["port"] != port {
            let (known_host, known_port) = (known["host"].as_str().unwrap_or_default(), &known["port"]);
            broken.insert(
                "a broker has one address",
                format!("{host}:{port}, but Metadata said {known_host}:{known_port}"),
            );
        }
        if let Some((rack, known)) = object.get("rack").zip(known.get("rack")).filter(|(rack, known)| rack != known) {
            broken.insert("a broker has one rack", format!("{rack}, but Metadata said {known}"));
        }
    }
}

/// Each partition of a Fetch or ShareFetch response, with its topic.
fn partitions(response: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    items(&response["responses"]).iter().flat_map(|topic| items(&topic["partitions"]).iter().map(move |of| (topic, of)))
}

/// Only the first batch of a response may exceed the limits, so that a consumer can get past it (KIP-74).
fn check_fetch_size(request: &Value, response: &Value, broken: &mut Broken) {
    const RULE: &str = "a fetch keeps to its limits";
    let (mut total, mut batches_before) = (0, 0);
    for (topic, partition) in partitions(response) {
        let batches = items(&partition["records"]);
        let bytes: i64 = batches.iter().filter_map(|batch| batch[BATCH_BYTES].as_i64()).sum();
        let is_same = |asked: &&Value| ["topic", "topic_id"].iter().all(|key| asked[key] == topic[key]);
        let asked = items(&request["topics"]).iter().filter(is_same).flat_map(|asked| items(&asked["partitions"]));
        let asked = asked.filter(|asked| asked["partition"] == partition["partition_index"]);
        // A fetch session remembers the limits of the partitions that a request leaves out.
        let limit = asked.filter_map(|asked| asked["partition_max_bytes"].as_i64()).max();
        (total, batches_before) = (total + bytes, batches_before + batches.len());
        if batches.is_empty() || batches_before == 1 {
            continue;
        }
        if let Some(limit) = limit.filter(|limit| *limit < bytes) {
            broken.insert(RULE, format!("more than one batch, beyond a partition_max_bytes of {limit}"));
        }
        if let Some(limit) = request["max_bytes"].as_i64().filter(|limit| *limit < total) {
            broken.insert(RULE, format!("more than one batch, beyond a max_bytes of {limit}"));
        }
    }
}

fn check_wait(request: &Value, response: &Value, took: Duration, broken: &mut Broken) {
    let wait_ms = request["max_wait_ms"].as_u64().unwrap_or(0);
    let wait_max = Duration::from_millis(wait_ms);
    if wait_max + LATE_MAX < took {
        broken.insert("a fetch ends in time", format!("over {LATE_MAX:?} after a max_wait_ms of {wait_ms}"));
    }
    let is_empty = |(_, of): (_, &Value)| items(&of["records"]).is_empty() && of.get("diverging_epoch").is_none();
    // With another epoch, the response need not have all partitions. A ShareFetch has no such field.
    let is_whole = request.get("share_session_epoch").is_none() && request["session_epoch"].as_i64().unwrap_or(-1) <= 0;
    let has_nothing =
        has_no_error(response) && partitions(response).next().is_some() && partitions(response).all(is_empty);
    if is_whole && has_nothing && Some(0) < request["min_bytes"].as_i64() && took + EARLY_MAX < wait_max {
        broken.insert("an empty fetch waits", format!("it ended before its max_wait_ms of {wait_ms}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(api: &str, request: &Value, mut response: Value, took_ms: u64) -> Vec<String> {
        let step = Step::new(schema::api(api).unwrap(), 12, request.clone());
        let metadata = json!({ "brokers": [{ "host": "one", "port": 9092 }], "cluster_id": "c" });
        let took = Some(Duration::from_millis(took_ms));
        Exchange { step: &step, request, metadata: &metadata, may_have_quotas: false, took, extra_bytes: 0 }
            .check(&mut response);
        broken_rules(&response).map(|(rule, _)| rule[RULE.len()..rule.len() - 1].to_owned()).collect()
    }

    fn fetched(partitions: &[&[i64]]) -> Value {
        let partition = |(index, sizes): (usize, &&[i64])| {
            let batches: Vec<Value> = sizes.iter().map(|size| json!({ BATCH_BYTES: size })).collect();
            json!({ "partition_index": index, "records": batches })
        };
        json!({
            "responses": [{ "topic": "a", "partitions": Vec::from_iter(partitions.iter().enumerate().map(partition)) }],
        })
    }

    #[test]
    fn only_the_first_batch_of_a_fetch_may_exceed_its_limits() {
        let limited = |index| json!({ "partition": index, "partition_max_bytes": 100 });
        let request = json!({ "max_bytes": 150, "topics": [{ "topic": "a", "partitions": [limited(0), limited(1)] }] });
        let is_kept = |sizes: &[&[i64]]| broken("Fetch", &request, fetched(sizes), 0).is_empty();
        assert!(is_kept(&[&[], &[500]]) && is_kept(&[&[50, 50], &[50]]) && is_kept(&[&[120], &[30]]));
        assert!(!is_kept(&[&[60, 60]]) && !is_kept(&[&[100], &[51]]) && !is_kept(&[&[10], &[110]]));
    }

    #[test]
    fn an_empty_fetch_waits_as_long_as_it_may() {
        let request = json!({ "max_wait_ms": 50, "min_bytes": 1 });
        assert_eq!(broken("Fetch", &request, fetched(&[&[]]), 5), ["an empty fetch waits"]);
        assert_eq!(broken("Fetch", &request, fetched(&[&[]]), 2_000), ["a fetch ends in time"]);
        assert!(broken("Fetch", &request, fetched(&[&[]]), 50).is_empty());
        assert!(broken("Fetch", &request, fetched(&[&[70]]), 5).is_empty());
    }

    #[test]
    fn a_coordinator_has_the_address_that_metadata_gave() {
        let found = |port, code| {
            broken("FindCoordinator", &json!({}), json!({ "error_code": code, "host": "one", "port": port }), 0)
        };
        assert_eq!(found(9093, NO_ERROR), ["a broker has one address"]);
        assert_eq!(found(-1, NO_ERROR), ["addresses can be contacted"]);
        assert!(found(9092, NO_ERROR).is_empty() && found(-1, "COORDINATOR_NOT_AVAILABLE").is_empty());
    }
}
