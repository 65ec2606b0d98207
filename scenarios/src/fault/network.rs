//! Faults of the network.
//!
//! ```text
//! partition   no bytes pass between two sides; nobody is told
//! bridge      the others fall into two halves that do not hear each other; both hear the bridge
//! ring        each hears its neighbours in a ring, a majority, and no two the same one
//! swizzle     some are cut off one by one, and healed in another order
//! flap        links come and go
//! hold        bytes between two sides wait, and arrive in one burst
//! slow        bytes take longer
//! lossy       packets are lost, so a stream stalls until they are sent again
//! bandwidth   so many bytes a second pass a node's card, or a link; what waits, waits in line
//! refuse      requests for a connection are refused at once; connections go on
//! ignore      requests for a connection are lost, and time out; connections go on
//! reset       connections end at both ends, once
//! half_open   one side forgets its connections, once; the other learns it when it sends
//! strand      nothing passes any more on connections, and nobody is told; new ones are made
//! ```

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Named;
use crate::words::{Chance, Range, Selector, Throughput};

/// What befalls the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NetworkFault {
    /// `partition`: a network partition: no bytes pass.
    Partition(Cut),
    /// `bridge`: the other nodes are split into two halves that can reach the selected nodes, but not each other.
    Bridge(Selector),
    /// `ring`: the selected nodes form a ring. Each reaches only its neighbours, so each sees a different majority.
    Ring(Selector),
    /// `swizzle`: nodes are cut off one by one, and healed in another order.
    Swizzle(Swizzle),
    /// `flap`: links go up and down.
    Flap(Flap),
    /// `hold`: traffic is held back, and then delivered in one burst.
    Hold(Cut),
    /// `slow`: links have a higher latency.
    Slow(Slow),
    /// `lossy`: packets are lost and retransmitted.
    Lossy(Lossy),
    /// `bandwidth`: bandwidth is limited.
    Bandwidth(Bandwidth),
    /// `refuse`: connection attempts are refused at once.
    Refuse(Requests),
    /// `ignore`: connection attempts are dropped.
    Ignore(Requests),
    /// `reset`: open connections are reset at both ends, once.
    Reset(Connections),
    /// `half_open`: one side forgets its connections, once.
    HalfOpen(Connections),
    /// `strand`: open connections silently stop passing traffic.
    Strand(Connections),
}

/// Nodes that are isolated one by one, and healed in another order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Swizzle {
    /// The nodes that are isolated.
    pub of: Selector,
    /// The time between two nodes, both when cutting and when healing.
    pub step: Range,
}

/// Links that go up and down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Flap {
    /// The nodes whose links are affected.
    pub of: Selector,
    /// Only the links to these nodes. Default: all links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Selector>,
    /// How long the links stay up.
    pub up: Range,
    /// How long the links stay down.
    pub down: Range,
    /// The affected direction, as seen from `of`.
    #[serde(default)]
    pub direction: Direction,
}

/// A bandwidth limit on a network card or on links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bandwidth {
    /// The nodes whose network card is limited. All links of a node share the limit.
    pub of: Selector,
    /// Limits each link to these nodes separately, instead of the card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Selector>,
    /// The bandwidth that remains.
    pub rate: Throughput,
}

/// Connection attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Requests {
    /// The nodes that the attempts are made to.
    pub of: Selector,
    /// Only attempts from these nodes. Default: from all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Selector>,
}

/// Connections that are open when the fault starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Connections {
    /// The nodes whose connections are affected.
    pub of: Selector,
    /// Only connections with these nodes. Default: all connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Selector>,
}

/// A network partition: `split` on one side, all other nodes (or `from`) on the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cut {
    /// The nodes on one side.
    pub split: Selector,
    /// Cuts only from these nodes, excluding those in `split`. Default: from all other brokers and controllers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Selector>,
    /// The affected direction, as seen from `split`.
    #[serde(default)]
    pub direction: Direction,
    /// Which side clients can reach. Has no effect with `from`, or if `split` selects clients.
    #[serde(default, skip_serializing_if = "Clients::reach_both")]
    pub clients: Clients,
}

/// The affected direction, as seen from `split`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// Both incoming and outgoing traffic.
    #[default]
    Both,
    /// `split` receives nothing.
    In,
    /// Nothing that `split` sends arrives.
    Out,
}

/// Which side clients can reach during a network partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Clients {
    /// Clients reach both sides, including a leader that no other broker can reach.
    #[default]
    #[serde(rename = "reach both sides")]
    ReachBoth,
    /// Clients stay with the other nodes, so the split side is cut off from them too.
    #[serde(rename = "stay with the others")]
    StayWithOthers,
}

impl Clients {
    fn reach_both(&self) -> bool {
        *self == Clients::ReachBoth
    }
}

/// Links with a higher latency.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Slow {
    /// The nodes whose links are affected.
    pub of: Selector,
    /// Only the links to these nodes. Default: all links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Selector>,
    /// The one-way latency, instead of the usual one; chosen per message.
    pub latency: Range,
    /// The affected direction, as seen from `of`.
    #[serde(default)]
    pub direction: Direction,
}

/// Links that lose packets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Lossy {
    /// The nodes whose links are affected.
    pub of: Selector,
    /// Only the links to these nodes. Default: all links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Selector>,
    /// The probability that a message is lost and retransmitted.
    pub loss: Chance,
    /// The affected direction, as seen from `of`.
    #[serde(default)]
    pub direction: Direction,
}

impl NetworkFault {
    pub(super) fn selectors(&self) -> Named<'_> {
        match self {
            NetworkFault::Partition(cut) | NetworkFault::Hold(cut) => {
                pair("split", &cut.split, "from", cut.from.as_ref())
            }
            NetworkFault::Bridge(selector) | NetworkFault::Ring(selector) => vec![(None, selector)],
            NetworkFault::Swizzle(swizzle) => vec![(Some("of"), &swizzle.of)],
            NetworkFault::Flap(flap) => pair("of", &flap.of, "to", flap.to.as_ref()),
            NetworkFault::Slow(slow) => pair("of", &slow.of, "to", slow.to.as_ref()),
            NetworkFault::Lossy(lossy) => pair("of", &lossy.of, "to", lossy.to.as_ref()),
            NetworkFault::Bandwidth(bandwidth) => pair("of", &bandwidth.of, "to", bandwidth.to.as_ref()),
            NetworkFault::Refuse(requests) | NetworkFault::Ignore(requests) => {
                pair("of", &requests.of, "from", requests.from.as_ref())
            }
            NetworkFault::Reset(connections)
            | NetworkFault::HalfOpen(connections)
            | NetworkFault::Strand(connections) => pair("of", &connections.of, "to", connections.to.as_ref()),
        }
    }

    /// It is over as soon as it is done.
    pub(super) fn is_instant(&self) -> bool {
        matches!(self, NetworkFault::Reset(_) | NetworkFault::HalfOpen(_) | NetworkFault::Strand(_))
    }
}

fn pair<'a>(key: &'static str, one: &'a Selector, other_key: &'static str, other: Option<&'a Selector>) -> Named<'a> {
    let other = other.map(|other| (Some(other_key), other));
    std::iter::once((Some(key), one)).chain(other).collect()
}

impl fmt::Display for NetworkFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let way = |direction: &Direction| match direction {
            Direction::Both => "",
            Direction::In => ", inward",
            Direction::Out => ", outward",
        };
        let other = |word, selector: &Option<Selector>| {
            selector.as_ref().map_or(String::new(), |selector| format!(" {word} {selector}"))
        };
        match self {
            NetworkFault::Partition(cut) => {
                write!(f, "partition of {}{}{}", cut.split, other("from", &cut.from), way(&cut.direction))
            }
            NetworkFault::Bridge(selector) => write!(f, "bridge over {selector}"),
            NetworkFault::Ring(selector) => write!(f, "ring of {selector}"),
            NetworkFault::Swizzle(swizzle) => write!(f, "swizzle of {}, one each {}", swizzle.of, swizzle.step),
            NetworkFault::Flap(flap) => {
                let (to, way) = (other("to", &flap.to), way(&flap.direction));
                write!(f, "flapping links of {}{to}{way}: up {}, down {}", flap.of, flap.up, flap.down)
            }
            NetworkFault::Hold(cut) => {
                write!(f, "hold of {}{}{}", cut.split, other("from", &cut.from), way(&cut.direction))
            }
            NetworkFault::Slow(slow) => {
                let to = other("to", &slow.to);
                write!(f, "slow links of {}{to}{}: {}", slow.of, way(&slow.direction), slow.latency)
            }
            NetworkFault::Lossy(lossy) => {
                let to = other("to", &lossy.to);
                write!(f, "lossy links of {}{to}{}: {}", lossy.of, way(&lossy.direction), lossy.loss)
            }
            NetworkFault::Bandwidth(bandwidth) => {
                write!(f, "bandwidth of {}{}: {}", bandwidth.of, other("to", &bandwidth.to), bandwidth.rate)
            }
            NetworkFault::Refuse(requests) => {
                write!(f, "requests of {} refused{}", requests.of, other("from", &requests.from))
            }
            NetworkFault::Ignore(requests) => {
                write!(f, "requests of {} lost{}", requests.of, other("from", &requests.from))
            }
            NetworkFault::Reset(lost) => write!(f, "reset of connections of {}{}", lost.of, other("with", &lost.to)),
            NetworkFault::HalfOpen(lost) => {
                write!(f, "connections forgotten by {}{}", lost.of, other("with", &lost.to))
            }
            NetworkFault::Strand(lost) => write!(f, "connections of {}{} stranded", lost.of, other("with", &lost.to)),
        }
    }
}
