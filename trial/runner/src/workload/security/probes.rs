//! A guest's requests to every API, in every version. `probes.txt` has them.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use client::{CallError, Channel};
use evidence::Seen;
use model::{Acl, AclOperation, ResourceType};
use serde_json::Value;
use sim::SimHost;

use super::guest::{TIMEOUT, Visit};

static PROBES: LazyLock<Vec<ApiProbe>> = LazyLock::new(|| {
    let lines = include_str!("probes.txt").lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| ApiProbe::parse(line).unwrap_or_else(|| panic!("probes.txt has a malformed line: {line}")))
        .collect()
});

struct ApiProbe {
    api: &'static str,
    versions: RangeInclusive<i16>,
    needs: Vec<Need>,
    request: &'static str,
}

struct Need {
    operation: AclOperation,
    resource: ResourceType,
    mode: &'static str,
}

impl ApiProbe {
    fn parse(line: &'static str) -> Option<ApiProbe> {
        let [head, needs, request] = line.split(" | ").collect::<Vec<_>>()[..] else { return None };
        let (api, range) = head.split_once(' ').unwrap_or((head, ""));
        let served = protocol::APIS.iter().find(|served| format!("{:?}", served.key) == api)?;
        let versions = match range.split_once('-') {
            Some((oldest, newest)) => oldest.parse().ok()?..=newest.parse().ok()?,
            None => served.min..=served.max,
        };
        let need = |text: &'static str| {
            let mut words = text.split(' ');
            let (operation, resource) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
            Some(Need { operation, resource, mode: words.next().unwrap_or_default() })
        };
        Some(ApiProbe { api, versions, needs: needs.split(", ").map(need).collect::<Option<_>>()?, request })
    }

    /// What a response shows of the guest's permissions on `name`.
    fn outcomes(&self, name: &str, response: &Value) -> Vec<Seen> {
        let mut fields = Vec::new();
        flatten("", response, &mut fields);
        let seen = |&Need { operation, resource, .. }: &Need, name: &str, is_allowed| {
            let name = if resource == ResourceType::Cluster { Acl::CLUSTER } else { name };
            Seen::Access { request: self.api.into(), operation, resource, name: name.into(), is_allowed }
        };
        let first = &self.needs[0];
        if let Some(listed) = first.mode.strip_prefix("in=") {
            let values = fields.iter().filter(|(field, value)| *field == listed && **value != 0);
            return values.map(|(_, value)| seen(first, value.as_str().unwrap_or_default(), true)).collect();
        }
        let mut errors =
            fields.iter().filter(|(field, _)| field.ends_with("error_code")).filter_map(|(_, code)| code.as_str());
        if let Some(denied) = errors.clone().find_map(|error| error.strip_suffix("_AUTHORIZATION_FAILED")) {
            // A follower's Fetch is denied with the error of a topic.
            let need = self
                .needs
                .iter()
                .find(|need| format!("{:?}", need.resource).eq_ignore_ascii_case(&denied.replace('_', "")));
            return vec![seen(need.unwrap_or(first), name, false)];
        }
        // The topic was deleted, or this broker does not know it yet. An unregistered one gives the second error.
        if self.request.contains("$id")
            && errors.any(|error| ["UNKNOWN_TOPIC_ID", "NOT_LEADER_OR_FOLLOWER"].contains(&error))
        {
            return Vec::new();
        }
        let is_named = fields.iter().any(|(field, _)| ["name", "topic_name", "topic_id"].contains(field));
        self.needs
            .iter()
            .filter(|need| is_named || need.mode != "if-named")
            .map(|need| seen(need, name, true))
            .collect()
    }
}

fn flatten<'a>(field: &'a str, value: &'a Value, fields: &mut Vec<(&'a str, &'a Value)>) {
    match value {
        Value::Object(object) => object.iter().for_each(|(field, value)| flatten(field, value, fields)),
        Value::Array(items) => items.iter().for_each(|item| flatten(field, item, fields)),
        _ => fields.push((field, value)),
    }
}

impl Visit<'_> {
    pub(super) async fn probe_an_api(&mut self, channel: &mut Channel<SimHost>, topic: &str) -> Result<(), CallError> {
        let probe @ ApiProbe { api, versions, request, .. } = &PROBES[self.below(PROBES.len() as u64) as usize];
        let version = versions.start() + self.below(versions.len() as u64) as i16;
        let id = self.guest.topic_ids.lock().get(topic).map(ToString::to_string);
        if id.is_none() && request.contains("$id") {
            return Ok(());
        }
        let names = [("$unused", format!("{topic}.unused")), ("$empty", String::new())];
        let (variable, name) =
            names.into_iter().find(|(variable, _)| request.contains(variable)).unwrap_or(("$name", topic.into()));
        let request = request.replace("$id", &id.unwrap_or_default()).replace(variable, &name);
        let encode = |correlation_id| {
            let request = serde_json::from_str(&request).map_err(|error| error.to_string());
            let frame = request.and_then(|request| conform::encode_for_version(api, version, correlation_id, request));
            frame.unwrap_or_else(|error| panic!("probes.txt has an invalid request of {api}: {error}"))
        };
        self.sent = self.host.world_time();
        let exchange = async {
            channel.send_frame(encode).await?;
            channel.receive().await
        };
        let (correlation_id, frame) =
            host::timeout(self.host, TIMEOUT, exchange).await.unwrap_or(Err(CallError::Timeout))?;
        let response = conform::decode_response(api, version, correlation_id, &frame).map_err(CallError::Malformed)?;
        probe.outcomes(&name, &response).into_iter().for_each(|seen| self.record(seen));
        Ok(())
    }
}
