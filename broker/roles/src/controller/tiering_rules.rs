//! Kafka's rules for the settings of a tiered topic (`LogConfig.validateTopicLogConfigValues`).

use std::collections::BTreeMap;

use super::Refusal;

const ENABLE: &str = "remote.storage.enable";
/// The value of a `local.retention.*` setting that stands for the total retention.
const SAME_AS_TOTAL: i64 = -2;

/// `value` gives the effective value of a setting.
pub(super) fn check<'a>(value: impl Fn(&str) -> &'a str, has_store: bool) -> Result<(), Refusal> {
    let refuse = |message: String| Err(Refusal::InvalidConfig(message));
    if value(ENABLE) != "true" {
        return Ok(());
    }
    if !has_store {
        return refuse(
            "tiered storage is disabled: set remote.log.storage.system.enable=true on every broker and controller"
                .into(),
        );
    }
    if value("cleanup.policy").contains("compact") {
        return refuse("a compacted topic cannot use tiered storage: set cleanup.policy=delete".into());
    }
    for (local_name, total_name) in
        [("local.retention.bytes", "retention.bytes"), ("local.retention.ms", "retention.ms")]
    {
        let [local, total] = [local_name, total_name].map(|name| value(name).parse().unwrap_or(SAME_AS_TOTAL));
        if local == SAME_AS_TOTAL || local == total {
            continue;
        }
        if 0 <= total && !(0..=total).contains(&local) {
            return refuse(format!("{local_name} ({local}) cannot keep more than {total_name} ({total})"));
        }
        if value("remote.log.copy.disable") == "true" {
            return refuse(format!("with remote.log.copy.disable=true, {local_name} must be -2 or equal {total_name}"));
        }
    }
    Ok(())
}

pub(super) fn is_enabled(settings: &BTreeMap<String, String>) -> bool {
    settings.get(ENABLE).is_some_and(|value| value == "true")
}

/// Disabling tiered storage deletes records, which the request must confirm.
pub(super) fn check_change(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Result<(), Refusal> {
    let is_confirmed = after.get("remote.log.delete.on.disable").is_some_and(|value| value == "true");
    if is_enabled(before) && !is_enabled(after) && !is_confirmed {
        return Err(Refusal::InvalidConfig(
            "disabling remote.storage.enable deletes the remote records: confirm that with \
             remote.log.delete.on.disable=true, or keep them with remote.log.copy.disable=true"
                .into(),
        ));
    }
    Ok(())
}
