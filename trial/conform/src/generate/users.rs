//! Turns a program into one for a cluster with an authorizer: a user with random ACLs sends some of its requests.

use serde_json::{Value, json};

use super::draft::Draft;
use crate::program::{Program, Step};
use crate::wire::schema;

const USER: &str = "$user0";
const PRINCIPAL: &str = "User:$user0";

/// Kafka's codes.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const ALL: i8 = 2;
/// From Read to IdempotentWrite.
const OPERATIONS: [i8; 10] = [3, 4, 5, 6, 7, 8, 9, 10, 11, 12];

pub(super) fn add(draft: &mut Draft, program: &Program) -> Program {
    // Some users have nothing, some lack one thing, and some have a few.
    let mut acls: Vec<Value> = [TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID]
        .into_iter()
        .filter(|_| draft.chance(50))
        .map(|resource| acl(resource, ("*", LITERAL), ALL, ALLOW))
        .collect();
    acls.extend((0..=draft.below(10)).map(|_| random_acl(draft)));
    let mut steps = vec![step(draft, "CreateAcls", json!({ "creations": acls }))];
    let share = draft.pick(&[30, 60, 90]);
    for (_, pipeline) in program.pipelines() {
        let mut pipeline = pipeline.to_vec();
        // They could show or change the ACLs of other programs.
        if pipeline[0].api.name.ends_with("Acls") || draft.chance(4) {
            pipeline = vec![change(draft)];
        }
        // Without its first topics, little of a program would be left.
        let is_preparation = steps.len() == 1;
        let user = (!is_preparation && draft.chance(share)).then(|| USER.to_owned());
        steps.extend(pipeline.into_iter().map(|step| Step { user: user.clone(), ..step }));
    }
    Program { steps }
}

fn acl(resource: i8, name: (&str, i8), operation: i8, permission: i8) -> Value {
    let (name, pattern) = if resource == CLUSTER { ("kafka-cluster", LITERAL) } else { name };
    json!({
        "resource_type": resource, "resource_name": name, "resource_pattern_type": pattern,
        "principal": PRINCIPAL, "host": "*",
        "operation": operation, "permission_type": permission,
    })
}

fn random_acl(draft: &mut Draft) -> Value {
    let (resource, one) = draft.weighted(&[
        (5, (TOPIC, "$topic0")),
        (3, (GROUP, "$group0")),
        (2, (CLUSTER, "")),
        (2, (TRANSACTIONAL_ID, "$transactional0")),
    ]);
    let name = draft.pick(&[(one, LITERAL), ("$", PREFIXED), ("*", LITERAL)]);
    let operation = match draft.below(10) {
        0 => ALL,
        1..=4 => draft.pick(&OPERATIONS[..2]),
        _ => draft.pick(&OPERATIONS),
    };
    let mut acl = acl(resource, name, operation, if draft.chance(30) { DENY } else { ALLOW });
    // The client has some IPv4 address, but none of those that are reserved for documentation.
    acl["host"] = draft.weighted(&[(12, "*"), (3, "0.0.0.0/0"), (1, "192.0.2.0/24"), (1, "2001:db8::/32")]).into();
    acl
}

fn change(draft: &mut Draft) -> Step {
    let filter = json!({
        "resource_type_filter": draft.pick(&[TOPIC, GROUP, CLUSTER]), "resource_name_filter": null,
        "pattern_type_filter": LITERAL,
        "principal_filter": PRINCIPAL, "host_filter": null,
        "operation": draft.pick(&[ANY, ALL]), "permission_type": ANY,
    });
    let (api, request) = match draft.below(3) {
        0 => ("CreateAcls", json!({ "creations": [random_acl(draft)] })),
        1 => ("DeleteAcls", json!({ "filters": [filter] })),
        _ => ("DescribeAcls", filter),
    };
    step(draft, api, request)
}

fn step(draft: &mut Draft, api: &str, request: Value) -> Step {
    Step::new(schema::api(api).unwrap_or_else(|| unreachable!("{api} is in the schema")), draft.version(api), request)
}
