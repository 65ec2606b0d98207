//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

use model::Timestamp;

use super::{Ask, GroupOutput, GroupRecord, GroupRequest, Groups, Input, Moment, Output, Outputs, Viewer};
pub use super::{
    GroupOutput as ExtendedOutput, GroupRecord as ExtendedRecord, GroupRequest as ExtendedAsk,
    GroupResponse as ExtendedAnswer,
};
use crate::controller::Image;
use crate::footprint::Growth;
use crate::replica::Ticket;

impl Groups {
    /// The earlier name of [`Groups::replay_record`].
    pub fn replay_extended(&mut self, record: GroupRecord, at: Timestamp) {
        self.replay_record(record, at);
    }

    /// The earlier name of [`Groups::request_growth`].
    pub fn extended_growth(&self, cluster: &Image, request: &GroupRequest) -> Growth {
        self.request_growth(cluster, request)
    }

    /// [`Groups::on_input`] for a coordinator without streams groups.
    pub fn step(&mut self, moment: Moment<'_>, input: Input, out: &mut Vec<Output>) {
        base_outputs(out, |all| self.on_input(moment, input, all));
    }

    /// [`Groups::on_request`] for a coordinator without streams groups.
    pub fn request_from(
        &mut self,
        viewer: Option<Viewer>,
        moment: Moment<'_>,
        request: (Ticket, Ask),
        out: &mut Vec<Output>,
    ) {
        base_outputs(out, |all| self.on_ask(viewer, moment, request, all));
    }

    /// [`Groups::resume`] for a coordinator without streams groups.
    pub fn begin_share_groups(&mut self, moment: Moment<'_>, out: &mut Vec<Output>) {
        base_outputs(out, |all| self.resume(moment, all));
    }
}

fn base_outputs(out: &mut Vec<Output>, step: impl FnOnce(&mut Outputs)) {
    let mut all = Outputs::default();
    step(&mut all);
    out.extend(all.0.into_iter().map(|output| match output {
        GroupOutput::Base(output) => output,
        _ => panic!("a coordinator with streams groups must be stepped with `Outputs`"),
    }));
}
