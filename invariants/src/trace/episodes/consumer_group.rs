//! The model of a consumer group whose members have nothing to read (KIP-848). Other invariants judge assignments.

use std::time::Duration;

use evidence::episode::{Call, Fields, Sender, failure, list, success};

use super::fetched;
use super::search::{Context, Timer};

const JOINS: i32 = 0;
const LEAVES: i32 = -1;
/// A static member leaves for a restart.
const PAUSES: i32 = -2;

#[derive(Clone, Default, PartialEq)]
pub(super) struct Group {
    epoch: i32,
    members: Vec<Member>,
    offset: Option<i64>,
}

#[derive(Clone, PartialEq)]
struct Member {
    sender: Sender,
    epoch: i32,
    previous_epoch: i32,
}

impl Group {
    pub(super) fn request(&mut self, call: &Call, context: &mut Context<'_>) -> Fields {
        let outcome = match *call {
            Call::ConsumerGroupHeartbeat { from, epoch } => self
                .heartbeat(from, epoch, context)
                .map(|epoch| success([("member_id", &format!("process{}", from.process)), ("member_epoch", &epoch)])),
            Call::OffsetCommit { from, generation, offset } => self.commit(from, generation, offset, context),
            Call::OffsetFetch { .. } => Ok(fetched(self.offset)),
            _ if self.epoch == 0 => Err("GroupIdNotFound"),
            _ => {
                let members = self.members.iter().map(|one| format!("process{} {}", one.sender.process, one.epoch));
                Ok(success([("group_epoch", &self.epoch), ("members", &list(members))]))
            }
        };
        outcome.unwrap_or_else(failure)
    }

    pub(super) fn expire(&mut self, timer: Timer, context: &mut Context<'_>) {
        match timer {
            Timer::Session(process) => self.remove(process, context),
            _ if self.members.is_empty() && self.offset.is_none() => self.epoch = 0,
            _ => {}
        }
    }

    /// Returns the member epoch of the response.
    fn heartbeat(&mut self, from: Sender, epoch: i32, context: &mut Context<'_>) -> Result<i32, &'static str> {
        let known = self.members.iter().position(|member| member.sender.name() == from.name());
        let index = match known {
            None if epoch == JOINS => {
                self.epoch = self.epoch.max(1) + 1;
                self.members.push(Member { sender: from, epoch: 0, previous_epoch: 0 });
                self.members.len() - 1
            }
            None if self.epoch == 0 => return Err(context.any(&["UnknownMemberId", "GroupIdNotFound"])),
            None => return Err("UnknownMemberId"),
            Some(index) if epoch == JOINS && self.members[index].epoch == PAUSES => {
                context.cancel(Timer::Session(self.members[index].sender.process));
                self.members[index] = Member { sender: from, epoch: 0, previous_epoch: 0 };
                index
            }
            Some(index) if self.members[index].sender == from => index,
            Some(_) => return Err(if epoch == JOINS { "UnreleasedInstanceId" } else { "FencedInstanceId" }),
        };
        let member = &mut self.members[index];
        match epoch {
            LEAVES => self.remove(from.process, context),
            PAUSES => member.epoch = PAUSES,
            // A member at its previous epoch has missed a response.
            _ if epoch == JOINS || epoch == member.epoch || epoch == member.previous_epoch && epoch < member.epoch => {
                if member.epoch != self.epoch {
                    (member.previous_epoch, member.epoch) = (member.epoch, self.epoch);
                }
                let timeouts = context.world.timeouts.as_ref();
                let session = timeouts.map_or(Duration::ZERO..=Duration::MAX, |all| all.consumer_session.clone());
                context.start(Timer::Session(from.process), session);
                return Ok(self.epoch);
            }
            _ => return Err("FencedMemberEpoch"),
        }
        Ok(epoch)
    }

    fn remove(&mut self, process: u32, context: &mut Context<'_>) {
        self.members.retain(|member| member.sender.process != process);
        self.epoch += 1;
        context.cancel(Timer::Session(process));
        if self.members.is_empty() {
            context.allow(Timer::Deletion);
        }
    }

    fn commit(
        &mut self,
        from: Option<Sender>,
        epoch: i32,
        offset: i64,
        context: &mut Context<'_>,
    ) -> Result<Fields, &'static str> {
        match self.members.iter().find(|member| Some(member.sender) == from) {
            Some(member) if member.epoch != epoch => return Err("StaleMemberEpoch"),
            None if from.is_some() && self.epoch == 0 => {
                return Err(context.any(&["UnknownMemberId", "GroupIdNotFound"]));
            }
            None if from.is_some() || !self.members.is_empty() => return Err("UnknownMemberId"),
            _ => self.offset = Some(offset),
        }
        Ok(success([]))
    }
}
