//! The active controller, while this node leads the quorum, and the responses that wait for their records to be
//! committed.

use std::collections::VecDeque;

use model::{Offset, Time};
use roles::controller::{Command, Controller, Image, Record, Refusal, RegisteredSettings, Reply, Settings};
use roles::quorum::VoterSet;
use tokio::sync::oneshot;

use super::SubmitError;

/// Where the result goes; none for a command that this node submits itself.
pub(super) type Submitter = Option<oneshot::Sender<Result<Reply, SubmitError>>>;

pub(super) struct Active {
    controller: Controller,
    /// By rising end.
    waiting: VecDeque<Waiting>,
}

struct Waiting {
    /// Answered once the image has come this far.
    end: Offset,
    result: Result<Reply, Refusal>,
    submitter: Submitter,
}

impl Active {
    pub(super) fn new(settings: Settings, image: Image, now: Time) -> Active {
        Active { controller: Controller::new(settings, image, now), waiting: VecDeque::new() }
    }

    /// Returns the records to append. The response waits until they and all earlier ones are committed.
    ///
    /// So does a refusal, because it may rest on uncommitted records: a client that retries takes "already exists" for
    /// proof that its first attempt succeeded.
    pub(super) fn decide(
        &mut self,
        now: Time,
        chance: u64,
        (command, settings): (&Command, RegisteredSettings),
        submitter: Submitter,
    ) -> Vec<Record> {
        let (records, result) = match self.controller.step_with(now, chance, command, settings) {
            Ok(decision) => (decision.records, Ok(decision.reply)),
            Err(refusal) => (Vec::new(), Err(refusal)),
        };
        if result.is_err() && !self.waiting.is_empty() {
            model::reached!("a controller's refusal waited for uncommitted records");
        }
        self.waiting.push_back(Waiting { end: self.end(), result, submitter });
        records
    }

    /// The quorum has appended who votes.
    pub(super) fn take_voters(&mut self, voters: &VoterSet) {
        self.controller.take_voters(voters);
    }

    /// The cluster as decided so far, committed or not.
    pub(super) fn image(&self) -> &Image {
        self.controller.image()
    }

    /// Where the log ends once all that was decided is appended.
    pub(super) fn end(&self) -> Offset {
        self.controller.image().end
    }

    pub(super) fn respond_committed(&mut self, committed: Offset) {
        while self.waiting.front().is_some_and(|waiting| waiting.end <= committed) {
            if let Some(Waiting { result, submitter, .. }) = self.waiting.pop_front() {
                respond(submitter, result.map_err(SubmitError::Refused));
            }
        }
    }

    /// When something is due if nothing is heard.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.controller.deadline()
    }

    /// What is due by now.
    pub(super) fn due(&self, now: Time) -> Option<Command> {
        self.controller.due(now)
    }

    /// Leadership is lost: what waits may be committed by the next leader, or not.
    pub(super) fn abandon(self) {
        if !self.waiting.is_empty() {
            model::reached!("a controller lost its office with decisions that were not committed");
        }
        self.waiting.into_iter().for_each(|waiting| respond(waiting.submitter, Err(SubmitError::InDoubt)));
    }
}

pub(super) fn respond(submitter: Submitter, result: Result<Reply, SubmitError>) {
    if let Some(submitter) = submitter {
        // The caller may have stopped waiting.
        let _ = submitter.send(result);
    }
}
