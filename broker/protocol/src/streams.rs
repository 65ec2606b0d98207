//! The messages of streams groups (KIP-1071). These are their layouts in version 0.

use std::sync::Arc;

use bytes::Bytes;
use model::streams::{
    CopartitionGroup, EndpointPartitions, InternalTopic, KeyValue, Status, Subtopology, TaskSet, Topology, UserEndpoint,
};
use proto_kafka::ProtoError;
use proto_kafka::protocol::buf::{ByteBuf, ByteBufMut};
use proto_kafka::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, VersionRange};

use crate::flexible::{Field, layouts};

/// Defines structs whose fields are in the order of the wire.
macro_rules! structs {
    ($($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $field:ident: $type:ty $(= $default:expr)?,)+ })+) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name {
            $($(#[$doc])* pub $field: $type,)+
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: structs!(@default $($default)?)),+ }
            }
        }

        layouts!($name { $($field),+ });
    )+};
    (@default) => { Default::default() };
    (@default $value:expr) => { $value };
}

structs! {
    /// A field that is `None` has not changed since the member's last request.
    StreamsGroupHeartbeatRequest {
        group_id: Arc<str>,
        member_id: Arc<str>,
        /// 0 to join, -1 to leave.
        member_epoch: i32,
        endpoint_information_epoch: i32,
        instance_id: Option<Arc<str>>,
        rack_id: Option<Arc<str>>,
        rebalance_timeout_ms: i32 = -1,
        topology: Option<Topology>,
        active_tasks: Option<TaskSet>,
        standby_tasks: Option<TaskSet>,
        warmup_tasks: Option<TaskSet>,
        process_id: Option<Arc<str>>,
        user_endpoint: Option<UserEndpoint>,
        client_tags: Option<Vec<KeyValue>>,
        task_offsets: Option<Vec<TaskOffset>>,
        task_end_offsets: Option<Vec<TaskOffset>>,
        shutdown_application: bool,
    }

    /// A field that is `None` has not changed since the last response.
    StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<Arc<str>>,
        member_id: Arc<str>,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        acceptable_recovery_lag: i32,
        task_offset_interval_ms: i32,
        status: Option<Vec<Status>> = Some(Vec::new()),
        active_tasks: Option<TaskSet>,
        standby_tasks: Option<TaskSet>,
        warmup_tasks: Option<TaskSet>,
        endpoint_information_epoch: i32,
        partitions_by_user_endpoint: Option<Vec<EndpointPartitions>>,
    }

    StreamsGroupDescribeRequest {
        group_ids: Vec<Arc<str>>,
        include_authorized_operations: bool,
    }

    StreamsGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedGroup>,
    }

    DescribedGroup {
        error_code: i16,
        error_message: Option<Arc<str>>,
        group_id: Arc<str>,
        group_state: Arc<str>,
        group_epoch: i32,
        assignment_epoch: i32,
        topology: Option<DescribedTopology>,
        members: Vec<DescribedMember>,
        authorized_operations: i32 = i32::MIN,
    }

    DescribedTopology {
        epoch: i32,
        subtopologies: Option<Vec<DescribedSubtopology>>,
    }

    DescribedSubtopology {
        subtopology_id: Arc<str>,
        source_topics: Vec<Arc<str>>,
        repartition_sink_topics: Vec<Arc<str>>,
        state_changelog_topics: Vec<InternalTopic>,
        repartition_source_topics: Vec<InternalTopic>,
    }

    DescribedMember {
        member_id: Arc<str>,
        member_epoch: i32,
        instance_id: Option<Arc<str>>,
        rack_id: Option<Arc<str>>,
        client_id: Arc<str>,
        client_host: Arc<str>,
        topology_epoch: i32,
        process_id: Arc<str>,
        user_endpoint: Option<UserEndpoint>,
        client_tags: Vec<KeyValue>,
        task_offsets: Vec<TaskOffset>,
        task_end_offsets: Vec<TaskOffset>,
        assignment: Assignment,
        target_assignment: Assignment,
        is_classic: bool,
    }

    Assignment {
        active_tasks: TaskSet,
        standby_tasks: TaskSet,
        warmup_tasks: TaskSet,
    }

    TaskOffset {
        subtopology_id: Arc<str>,
        partition: i32,
        offset: i64,
    }
}

layouts! {
    Topology { epoch, subtopologies }
    Subtopology {
        id, source_topics, source_patterns, changelog_topics, repartition_sinks, repartition_sources, copartition_groups
    }
    CopartitionGroup { source_topics, source_patterns, repartition_sources }
    InternalTopic { name, partitions, replication_factor, configs }
    KeyValue { key, value }
    UserEndpoint { host, port }
    Status { code, detail }
    EndpointPartitions { endpoint, active, standby }
}

macro_rules! messages {
    ($($key:literal $request:ident $response:ident;)+) => {$(
        messages!(@message $request, 2);
        messages!(@message $response, 1);

        impl Request for $request {
            const KEY: i16 = $key;
            type Response = $response;
        }
    )+};
    (@message $name:ident, $header_version:literal) => {
        impl Message for $name {
            const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };
            const DEPRECATED_VERSIONS: Option<VersionRange> = None;
        }

        impl HeaderVersion for $name {
            fn header_version(_: i16) -> i16 {
                $header_version
            }
        }

        impl Encodable for $name {
            fn encode<B: ByteBufMut>(&self, out: &mut B, _: i16) -> Result<(), ProtoError> {
                out.put_slice(&encoded(self));
                Ok(())
            }

            fn compute_size(&self, _: i16) -> Result<usize, ProtoError> {
                Ok(encoded(self).len())
            }
        }

        impl Decodable for $name {
            fn decode<B: ByteBuf>(from: &mut B, _: i16) -> Result<$name, ProtoError> {
                Field::get(from)
            }
        }
    };
}

messages! {
    88 StreamsGroupHeartbeatRequest StreamsGroupHeartbeatResponse;
    89 StreamsGroupDescribeRequest StreamsGroupDescribeResponse;
}

fn encoded(value: &impl Field) -> Vec<u8> {
    let mut out = Vec::new();
    value.put(&mut out);
    out
}

/// Encodes a topology as a heartbeat has it. Its record in `__consumer_offsets` has the same layout.
pub fn put_topology(out: &mut Vec<u8>, topology: &Topology) {
    topology.put(out);
}

/// # Errors
/// If it is truncated or malformed.
pub fn topology(from: &mut Bytes) -> Result<Topology, ProtoError> {
    Field::get(from)
}
