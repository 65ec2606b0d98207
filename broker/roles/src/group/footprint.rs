//! The memory that groups take, and what a request would add to it.

use model::Time;

use super::{Ask, Group, Groups, Name, OffsetCommit};
use crate::controller::Image;
use crate::footprint::{Footprint, Growth, StateKind, buffer_bytes, entry_bytes, names_bytes};

impl Groups {
    /// Takes time in proportion to the whole state.
    pub fn footprint(&self) -> Footprint {
        let mut total = self.shares.footprint();
        for (name, Group { classic, consumers, streams, offsets, staged, .. }) in &self.groups {
            total[StateKind::Groups] += group_bytes(name) + names_bytes(classic.protocol_type()) + offsets.bytes();
            total[StateKind::Members] += classic.bytes() + consumers.bytes();
            total[StateKind::OpenTransactions] += staged.bytes();
            total = streams.iter().fold(total, |total, streams| total + streams.footprint());
        }
        total
    }

    pub fn growth(&self, cluster: &Image, ask: &Ask) -> Growth {
        let (mut growth, nothing) = (Growth::default(), Group::default());
        // A request that is too large for the log gets an error that says so.
        let Some(name) = ask.group().filter(|_| self.check_sizes(ask).is_ok()) else { return growth };
        let known = self.groups.get(name);
        let Group { classic, consumers, offsets, staged, .. } = known.unwrap_or(&nothing);
        let may_create_group = match ask {
            Ask::Share { request, .. } => return self.shares.growth(cluster, name, request),
            Ask::Join(join) => {
                if !consumers.has_same_protocols(join) {
                    growth = classic.growth_by_join(join);
                }
                join.member.is_empty()
            }
            Ask::Sync(sync) => {
                growth.existing[StateKind::Members] = classic.growth_by_sync(sync);
                false
            }
            Ask::Guide(heartbeat) => {
                growth = consumers.growth(cluster, heartbeat);
                heartbeat.epoch == 0
            }
            Ask::Commit(OffsetCommit { partitions, generation, .. }) => {
                growth.existing[StateKind::Groups] = offsets.growth(partitions);
                *generation < 0
            }
            Ask::Stage { commit: OffsetCommit { partitions, generation, .. }, producer, .. } => {
                growth.existing[StateKind::Groups] = offsets.growth(partitions);
                growth.existing[StateKind::OpenTransactions] = staged.growth(*producer, partitions);
                *generation < 0
            }
            Ask::Heartbeat(_)
            | Ask::Leave { .. }
            | Ask::EndTransaction(_)
            | Ask::Fetch(_)
            | Ask::DeleteOffsets { .. }
            | Ask::Delete { .. }
            | Ask::List
            | Ask::Describe { .. }
            | Ask::DescribeConsumers { .. }
            | Ask::Readers => false,
        };
        if may_create_group && known.is_none() {
            growth.new[StateKind::Groups] = group_bytes(name);
        }
        growth
    }
}

/// The timers have a copy of the name.
pub(super) fn group_bytes(name: &Name) -> usize {
    entry_bytes::<(Name, Group)>() + entry_bytes::<(Time, Name)>() + 2 * buffer_bytes(name.len())
}
