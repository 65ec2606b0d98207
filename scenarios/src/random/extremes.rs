//! Random extreme requests: in a few runs a client uses empty and very long names.

use proptest::option::weighted;
use proptest::prelude::*;

use super::pace::span;
use super::{CHANGES_FROM, CHANGES_TO, Profile};
use crate::change::{Change, ChangeKind};
use crate::cluster::Topic;

pub(super) fn extremes(profile: Profile, topics: &[Topic]) -> BoxedStrategy<Option<Change>> {
    let topic = topics[0].name.clone();
    let change = move |at| Change { at, kind: ChangeKind::ExtremeRequests(topic.clone()) };
    match profile {
        Profile::Standard | Profile::Long => weighted(0.03, span(CHANGES_FROM, CHANGES_TO).prop_map(change)).boxed(),
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => Just(None).boxed(),
    }
}
