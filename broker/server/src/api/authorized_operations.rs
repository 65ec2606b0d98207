//! What a client may do with a resource, as a bit for each ACL operation (KIP-430). Without an authorizer that is every
//! operation of the resource's type.

const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const CREATE: i32 = 1 << 5;
const DELETE: i32 = 1 << 6;
const ALTER: i32 = 1 << 7;
const DESCRIBE: i32 = 1 << 8;
const CLUSTER_ACTION: i32 = 1 << 9;
const DESCRIBE_CONFIGS: i32 = 1 << 10;
const ALTER_CONFIGS: i32 = 1 << 11;
const IDEMPOTENT_WRITE: i32 = 1 << 12;

const COMMON: i32 = DESCRIBE | DESCRIBE_CONFIGS | ALTER_CONFIGS;

pub(super) const TOPIC: i32 = COMMON | READ | WRITE | CREATE | DELETE | ALTER;
pub(super) const GROUP: i32 = COMMON | READ | DELETE;
pub(super) const CLUSTER: i32 = COMMON | CREATE | ALTER | CLUSTER_ACTION | IDEMPOTENT_WRITE;

/// The value for a client that did not ask.
pub(super) const OMITTED: i32 = i32::MIN;
