//! Random extra consumers: in some runs one makes small fetches and lists offsets while it reads, and another starts
//! late at an arbitrary offset.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::pace::span;
use crate::scenario::Scenario;
use crate::words::Range;
use crate::workload::{Consumer, ReadFrom};

/// Less than a record, some records, some batches.
const BYTES: &[u32] = &[1, 500, 5_000];

/// Milliseconds.
const COMES: (u32, u32) = (2_000, 20_000);
const LOOKS: (u32, u32) = (100, 1_500);

#[derive(Clone, Debug, Default)]
pub(super) struct ExtraConsumers(Option<(u32, Range, Range)>);

pub(super) fn extra_consumers() -> BoxedStrategy<ExtraConsumers> {
    let habits = (select(BYTES), span(LOOKS.0, LOOKS.1), span(COMES.0, COMES.1));
    prop_oneof![5 => Just(ExtraConsumers::default()), 1 => habits.prop_map(|habits| ExtraConsumers(Some(habits)))]
        .boxed()
}

impl ExtraConsumers {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let Some((bytes, looks, comes)) = self.0 else { return };
        let Some(first) = scenario.consumers.iter_mut().find(|consumer| consumer.group.is_none()) else { return };
        let late = Consumer {
            from: ReadFrom::Anywhere,
            starts: Some(comes),
            fetch_bytes: Some(bytes),
            sleeps: None,
            rack: None,
            count: 1,
            ..first.clone()
        };
        (first.fetch_bytes, first.looks) = (Some(bytes.max(500)), Some(looks));
        scenario.consumers.push(late);
    }
}
