//! How a fault is written: when, one kind by its key, for how long.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Aimed, Backup, Bandwidth, Clock, ClockFault, Condition, Connections, Cut, DamagedFile, DeadDisk, DiskError,
    DiskFault, Fault, FaultAction, FaultKind, FaultSpec, Flap, FrozenDisk, LateRequests, Lies, Lossy, LostVoters,
    Misconfigure, Moment, NetworkFault, NodeFault, OldDisk, OperatorFault, Reconfigure, Requests, Roll, Scale, Sectors,
    Slow, SlowDisk, StoreFault, Swizzle, Trigger, Unmounted, When, Wiped,
};
use crate::words::{Range, Selector, WordError};

/// One line a kind: its key, what is written for it, and what it is. After the semicolon come the variants of
/// `FaultAction`, as `key: Value => Variant,`.
macro_rules! kinds {
    (
        $($(#[doc = $doc:literal])+ $key:ident: $value:ty => $family:ident($fault:ident::$kind:ident),)+
        ;
        $($(#[doc = $added_doc:literal])+ $added_key:ident: $added_value:ty => $added:ident,)*
    ) => {
        /// What goes wrong, when, and for how long.
        #[derive(Default, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        #[schemars(rename = "Fault")]
        pub(super) struct FaultFile {
            /// Times count from the start of this phase. Without `at` and `every`, the fault starts with the phase.
            #[serde(skip_serializing_if = "Option::is_none")]
            during: Option<String>,
            /// Once, at this time from the start of the run.
            #[serde(skip_serializing_if = "Option::is_none")]
            at: Option<Range>,
            /// Repeatedly, this long after the previous occurrence started.
            #[serde(skip_serializing_if = "Option::is_none")]
            every: Option<Range>,
            /// The time window for `every`.
            #[serde(skip_serializing_if = "Option::is_none")]
            between: Option<Range>,
            /// Once it is due, the fault waits for this event, coverage point or state.
            #[serde(skip_serializing_if = "Option::is_none")]
            after: Option<Condition>,
            /// With `after`: the time from the condition to the fault.
            #[serde(skip_serializing_if = "Option::is_none")]
            delay: Option<Range>,
            /// With `after`: the fault hits only the first of the selected nodes that meets the condition.
            #[serde(skip_serializing_if = "std::ops::Not::not")]
            same_node: bool,
            /// With `after` or `aimed`: the run may pass although the condition or the request is never met.
            #[serde(skip_serializing_if = "std::ops::Not::not")]
            optional: bool,
            /// A condition to wait for before the fault starts.
            #[serde(skip_serializing_if = "Option::is_none")]
            when: Option<Moment>,
            $(
                $(#[doc = $doc])+
                #[serde(skip_serializing_if = "Option::is_none")]
                $key: Option<$value>,
            )+
            $(
                $(#[doc = $added_doc])+
                #[serde(skip_serializing_if = "Option::is_none")]
                $added_key: Option<$added_value>,
            )*
            /// With `wiped_disk` and `atlas = "off"`: a voter that the quorum needs still keeps its disk.
            #[serde(skip_serializing_if = "std::ops::Not::not")]
            spare_quorum: bool,
            /// How long the fault lasts. Default: until the end of its phase, or of the run.
            #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
            lasts: Option<Range>,
        }

        /// The keys of all kinds.
        const KEYS: &[&str] = &[$(stringify!($key),)+ $(stringify!($added_key),)*];

        impl FaultKind {
            /// The key that names it in files.
            pub fn key(&self) -> &'static str {
                match self { $(FaultKind::$family($fault::$kind(_)) => stringify!($key),)+ }
            }
        }

        impl FaultAction {
            /// The key that names it in files.
            pub fn key(&self) -> &'static str {
                match self {
                    FaultAction::Base(kind) => kind.key(),
                    $(FaultAction::$added(_) => stringify!($added_key),)*
                }
            }

            fn write(self, file: &mut FaultFile) {
                match self {
                    $(FaultAction::Base(FaultKind::$family($fault::$kind(value))) => file.$key = Some(value),)+
                    $(FaultAction::$added(value) => file.$added_key = Some(value),)*
                }
            }
        }

        impl FaultFile {
            /// Every kind that is written, though one fault has but one.
            fn kinds(self) -> impl Iterator<Item = FaultAction> {
                let kinds = [
                    $(self.$key.map(|value| FaultAction::Base(FaultKind::$family($fault::$kind(value)))),)+
                    $(self.$added_key.map(FaultAction::$added),)*
                ];
                kinds.into_iter().flatten()
            }
        }
    };
}

kinds! {
    /// The process is killed.
    crash: Selector => Node(NodeFault::Crash),
    /// The machine loses power.
    power_loss: Selector => Node(NodeFault::PowerLoss),
    /// A clean shutdown, and a start after `for`.
    restart: Selector => Node(NodeFault::Restart),
    /// A clean shutdown, and a start with a changed configuration after `for`.
    reconfigure: Reconfigure => Node(NodeFault::Reconfigure),
    /// The process is suspended.
    pause: Selector => Node(NodeFault::Pause),
    /// A network partition: no bytes pass.
    partition: Cut => Network(NetworkFault::Partition),
    /// The other nodes are split into two halves that can reach the selected nodes, but not each other.
    bridge: Selector => Network(NetworkFault::Bridge),
    /// The selected nodes form a ring. Each reaches only its neighbours, so each sees a different majority.
    ring: Selector => Network(NetworkFault::Ring),
    /// Nodes are cut off one by one, and healed in another order.
    swizzle: Swizzle => Network(NetworkFault::Swizzle),
    /// Links go up and down.
    flap: Flap => Network(NetworkFault::Flap),
    /// Traffic is held back, and then delivered in one burst.
    hold: Cut => Network(NetworkFault::Hold),
    /// Links have a higher latency.
    slow: Slow => Network(NetworkFault::Slow),
    /// Packets are lost and retransmitted.
    lossy: Lossy => Network(NetworkFault::Lossy),
    /// Bandwidth is limited.
    bandwidth: Bandwidth => Network(NetworkFault::Bandwidth),
    /// Connection attempts are refused at once.
    refuse: Requests => Network(NetworkFault::Refuse),
    /// Connection attempts are dropped.
    ignore: Requests => Network(NetworkFault::Ignore),
    /// Open connections are reset at both ends, once.
    reset: Connections => Network(NetworkFault::Reset),
    /// One side forgets its connections, once.
    half_open: Connections => Network(NetworkFault::HalfOpen),
    /// Open connections silently stop passing traffic.
    strand: Connections => Network(NetworkFault::Strand),
    /// The wall clock is wrong.
    clock: Clock => Clock(ClockFault::Wrong),
    /// The disk is full.
    full_disk: Selector => Disk(DiskFault::Full),
    /// Writes fail as on a full disk, but free space is still reported.
    disk_quota: Selector => Disk(DiskFault::Quota),
    /// No more files or directories can be created.
    no_inodes: Selector => Disk(DiskFault::NoInodes),
    /// Disk operations fail.
    disk_error: DiskError => Disk(DiskFault::Error),
    /// Every disk operation fails.
    dead_disk: DeadDisk => Disk(DiskFault::Dead),
    /// Syncs never complete.
    stalled_disk: Selector => Disk(DiskFault::Stalled),
    /// Syncs take longer.
    slow_disk: SlowDisk => Disk(DiskFault::Slow),
    /// Bits flip in stored data.
    bit_rot: Sectors => Disk(DiskFault::Rot),
    /// Sectors cannot be read until they are written again.
    unreadable_sectors: Sectors => Disk(DiskFault::Unreadable),
    /// The disk reports writes as successful, but loses them.
    lost_writes: Lies => Disk(DiskFault::LostWrites),
    /// The disk reports writes as successful, but puts them in the wrong place.
    misdirected_writes: Lies => Disk(DiskFault::MisdirectedWrites),
    /// The machine loses power, and comes back with an empty disk.
    wiped_disk: Wiped => Disk(DiskFault::Wiped),
    /// Servers, producers or consumers are restarted one at a time; the operator waits until each is ready.
    roll: Roll => Operator(OperatorFault::Roll),
    /// These brokers start only now, and become voters if brokers vote.
    grow: Selector => Operator(OperatorFault::Grow),
    /// These brokers hand over their partitions and their vote, and are removed permanently.
    retire: Selector => Operator(OperatorFault::Retire),
    /// Nodes get an empty disk, one at a time; the operator waits until each is in sync and votes again.
    replace_disk: Selector => Operator(OperatorFault::ReplaceDisk),
    /// Nodes restart at other addresses.
    change_address: Selector => Operator(OperatorFault::ChangeAddress),
    /// All disks are copied, and the cluster is later restored from the copies.
    restore_backup: Backup => Operator(OperatorFault::RestoreBackup),
    /// Several voters lose their disks, and the quorum is recovered from a survivor.
    lose_voters: LostVoters => Operator(OperatorFault::LoseVoters),
    /// A bit flips in the metadata log of a stopped node, which must fetch the log again.
    damaged_metadata: Selector => Operator(OperatorFault::DamagedMetadata),
    /// A node comes back with an earlier snapshot of its disk.
    old_disk: OldDisk => Operator(OperatorFault::OldDisk),
    /// A log directory is empty for one start.
    unmounted: Unmounted => Operator(OperatorFault::Unmounted),
    /// A second process starts with the id of this node, on another machine.
    duplicate: Selector => Operator(OperatorFault::Duplicate),
    /// A node starts once with a configuration that it must refuse.
    misconfigure: Misconfigure => Operator(OperatorFault::Misconfigure),
    ;
    /// Nodes go down, and one file of each is damaged before it starts again.
    damaged_file: DamagedFile => DamagedFile,
    /// The requests of one API that clients send meanwhile arrive late.
    late_requests: LateRequests => LateRequests,
    /// Trouble with the object store of tiered storage.
    object_store: StoreFault => ObjectStore,
    /// A table of consumers gets another number of instances.
    scale: Scale => Scale,
    /// Producers send one more record.
    send: Selector => Send,
    /// Reads, writes and syncs wait.
    frozen_disk: FrozenDisk => FrozenDisk,
    /// A fault of `trial test`, for the user's applications.
    aimed: Aimed => Aimed,
}

impl TryFrom<FaultFile> for Fault {
    type Error = String;

    fn try_from(file: FaultFile) -> Result<Fault, String> {
        let fault = FaultSpec::try_from(file)?;
        let newer_key = fault.trigger.as_ref().map(|_| "after").or(fault.spare_quorum.then_some("spare_quorum"));
        fault.base().filter(|_| newer_key.is_none()).ok_or_else(|| {
            let key = newer_key.unwrap_or(fault.kind.key());
            let help = "use it in a scenario file; in Rust, read that file as a `Spec`";
            WordError::new(format!("`{key}` is not supported here"), help).pack()
        })
    }
}

impl TryFrom<FaultFile> for FaultSpec {
    type Error = String;

    fn try_from(mut file: FaultFile) -> Result<FaultSpec, String> {
        let wrong = |message: String, help: &str| Err(WordError::new(message, help).pack());
        let how = "write at = \"4s\" for one fault, or every = \"3s..8s\" (optionally with \
                   between = \"5s..18s\") to repeat it";
        let when = match (file.at, file.every, file.between) {
            (Some(at), None, None) => When::At(at),
            (None, Some(every), between) => When::Every { every, between },
            (Some(_), None, Some(_)) => return wrong("`between` goes with `every`, not with `at`".into(), how),
            (Some(_), Some(_), _) => return wrong("a fault cannot have both `at` and `every`".into(), how),
            (None, None, None) if file.during.is_some() || file.after.is_some() => When::At(Range::default()),
            (None, None, _) => return wrong("the fault has neither `at` nor `every`".into(), how),
        };
        let (lasts, moment, during) = (file.lasts, file.when, file.during.clone());
        let FaultFile { delay, same_node, optional, spare_quorum, .. } = file;
        let trigger = file.after.clone().map(|after| Trigger { after, delay, same_node, optional });
        file.aimed.iter_mut().for_each(|aimed| aimed.optional = optional);
        if trigger.is_none() && (delay.is_some() || same_node || optional && file.aimed.is_none()) {
            let help = "add what the fault waits for, such as after = \"leader changed\"";
            return wrong("`delay`, `same_node` and `optional` go with `after`".into(), help);
        }
        let mut kinds = file.kinds();
        match (kinds.next(), kinds.next()) {
            (Some(kind), None) => Ok(FaultSpec { when, trigger, moment, kind, lasts, during, spare_quorum }),
            (None, _) => wrong("the fault has no kind".into(), &format!("write one of: {}", KEYS.join(", "))),
            (Some(one), Some(other)) => wrong(
                format!("one fault has two kinds, `{}` and `{}`", one.key(), other.key()),
                "write a separate [[faults]] for each kind",
            ),
        }
    }
}

impl From<Fault> for FaultFile {
    fn from(fault: Fault) -> FaultFile {
        FaultSpec::from(fault).into()
    }
}

impl From<FaultSpec> for FaultFile {
    fn from(fault: FaultSpec) -> FaultFile {
        let (lasts, during, spare_quorum) = (fault.lasts, fault.during, fault.spare_quorum);
        let mut file = FaultFile { lasts, during, spare_quorum, when: fault.moment, ..FaultFile::default() };
        match fault.when {
            When::At(at) => file.at = Some(at),
            When::Every { every, between } => (file.every, file.between) = (Some(every), between),
        }
        if let Some(Trigger { after, delay, same_node, optional }) = fault.trigger {
            file = FaultFile { after: Some(after), delay, same_node, optional, ..file };
        }
        fault.kind.write(&mut file);
        file.optional |= file.aimed.as_ref().is_some_and(|aimed| aimed.optional);
        file
    }
}
