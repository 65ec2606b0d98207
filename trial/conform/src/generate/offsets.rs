//! Episodes that commit, fetch and delete the offsets of a group.

use serde_json::{Value, json};

use super::draft::{Draft, MEMBERS, padded, with};

/// Kafka's default for `offset.metadata.max.bytes`.
const METADATA_BYTES_MAX: usize = 4_096;

pub(super) struct Committer {
    /// The member id and the instance id.
    pub(super) identity: Value,
    pub(super) epoch: String,
}

pub(super) fn member_identity(draft: &Draft, member: usize) -> Value {
    let instance = draft.members[member].is_static.then(|| format!("$instance{member}"));
    json!({ "member_id": format!("@member{member}.id"), "group_instance_id": instance })
}

/// Mostly a member, if there is one.
pub(super) fn committing_member(draft: &mut Draft) -> Option<Committer> {
    let members: Vec<usize> = (0..MEMBERS).filter(|member| draft.members[*member].protocol.is_some()).collect();
    let member = (!members.is_empty() && draft.chance(80)).then(|| draft.pick(&members))?;
    let epoch = format!("@member{member}.epoch{}", draft.pick(&["", "", "", "", "-1", "+1"]));
    Some(Committer { identity: member_identity(draft, member), epoch })
}

pub(super) fn offsets(draft: &mut Draft) -> Vec<Value> {
    draft.topics_with("partitions", |draft, index| {
        let odd = [Value::Null, json!("note"), padded("m", METADATA_BYTES_MAX), padded("m", METADATA_BYTES_MAX + 1)];
        json!({
            "partition_index": index,
            "committed_offset": draft.below(1_000),
            "committed_leader_epoch": draft.pick(&[-1, -1, 0, 3]),
            "committed_metadata": draft.mostly("", &odd),
        })
    })
}

pub(super) fn commit(draft: &mut Draft) {
    let retention_ms = draft.mostly(-1, &[json!(3_600_000)]);
    let mut request = json!({ "group_id": draft.group(), "topics": offsets(draft), "retention_time_ms": retention_ms });
    if let Some(member) = committing_member(draft) {
        request = with(with(request, member.identity), json!({ "generation_id_or_member_epoch": member.epoch }));
    }
    draft.request("OffsetCommit", request);
}

pub(super) fn fetch(draft: &mut Draft) {
    let version = draft.version("OffsetFetch");
    let groups = draft.some(2, |draft| {
        let topics = draft.topics_with("partition_indexes", |_, index| json!(index));
        let topics = (version < 2 || draft.chance(55)).then_some(topics);
        let mut group = json!({ "group_id": draft.group(), "topics": topics });
        if let Some(member) = committing_member(draft).filter(|_| draft.chance(60)) {
            group = with(group, json!({ "member_id": member.identity["member_id"], "member_epoch": member.epoch }));
        }
        group
    });
    let request = json!({
        "group_id": groups[0]["group_id"],
        "topics": groups[0]["topics"],
        "groups": groups,
        "require_stable": draft.chance(50),
    });
    draft.request_as(None, "OffsetFetch", version, request);
}

pub(super) fn delete(draft: &mut Draft) {
    let topics = draft.topics_with("partitions", |_, index| json!({ "partition_index": index }));
    let request = json!({ "group_id": draft.group(), "topics": topics });
    draft.request("OffsetDelete", request);
}

/// Each request must see what those before it on the connection did.
pub(super) fn pipeline(draft: &mut Draft) {
    draft.pipelined(|draft| {
        for _ in 0..1 + draft.below(3) {
            let episodes: [fn(&mut Draft); 4] = [commit, commit, delete, fetch];
            draft.pick(&episodes)(draft);
        }
        fetch(draft);
    });
}
