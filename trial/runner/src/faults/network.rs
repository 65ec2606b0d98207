//! Faults of the network, done and undone.

use std::time::Duration;

use model::sorted::SortedSet;
use scenarios::{Clients, Connections, Cut, Direction, LateRequests, NetworkFault, Place, Range, Requests, Selector};
use sim::{Links, NodeIndex, Stream};

use super::{FaultContext, Injected};
use crate::nodes::{LinkChange, Nodes, Overlay};
use crate::workload::phases::draw;

pub(super) enum Undo {
    Lift(sim::Fault),
    Remove(u32),
    Swizzle(Swizzle),
    Flap(Flap),
}

/// Nodes that are cut off one by one, and healed in another order.
pub(super) struct Swizzle {
    waiting: Vec<Links>,
    cut: Vec<sim::Fault>,
    is_healing: bool,
    step: Range,
}

/// Links that come and go.
pub(super) struct Flap {
    links: Links,
    cut: Option<sim::Fault>,
    up: Range,
    down: Range,
}

pub(super) fn begin(fault: &NetworkFault, mut context: FaultContext<'_>) -> Injected {
    match fault {
        NetworkFault::Partition(cut) | NetworkFault::Hold(cut) => {
            let split = context.choose(&cut.split);
            let from = cut.from.as_ref().map(|from| context.choose(from));
            let others = other_side(cut, &split, from, context.nodes);
            let links = links(&context.nodes.indexes(&split), &context.nodes.indexes(&others), cut.direction);
            let mut targets = context.names(&split);
            if cut.from.is_some() {
                targets.push("from".to_owned());
                targets.extend(context.names(&others));
            }
            let network = context.nodes.world.network();
            let is_hold = matches!(fault, NetworkFault::Hold(_));
            block(targets, &links, |links| if is_hold { network.hold(links) } else { network.partition(links) })
        }
        NetworkFault::Bridge(selector) => bridge(selector, context),
        NetworkFault::Ring(selector) => ring(selector, context),
        NetworkFault::Swizzle(swizzle) => {
            let mut members = context.choose(&swizzle.of);
            context.stream.shuffle(&mut members);
            let all = context.nodes.indexes(&all_members(context.nodes));
            let off = |&member: &usize| Links::both_ways(&context.nodes.indexes(&[member]), &all);
            // The last is taken first.
            let mut waiting: Vec<Links> = members.iter().rev().map(off).collect();
            let first = waiting.pop().map(|links| context.nodes.world.network().partition(&links));
            let swizzle = Swizzle { waiting, cut: first.into_iter().collect(), is_healing: false, step: swizzle.step };
            Injected { targets: context.names(&members), undo: super::Undo::Network(Undo::Swizzle(swizzle)) }
        }
        NetworkFault::Flap(flap) => {
            let (of, to) = (context.choose(&flap.of), flap.to.as_ref().map(|to| context.choose(to)));
            let to = to.unwrap_or_else(|| all_members(context.nodes));
            let links = links(&context.nodes.indexes(&of), &context.nodes.indexes(&to), flap.direction);
            let cut = Some(context.nodes.world.network().partition(&links));
            let flap = Flap { links, cut, up: flap.up, down: flap.down };
            Injected { targets: context.names(&of), undo: super::Undo::Network(Undo::Flap(flap)) }
        }
        NetworkFault::Slow(slow) => {
            let change = LinkChange::Latency { min: slow.latency.from, max: slow.latency.to };
            change_links(context, &slow.of, slow.to.as_ref(), slow.direction, change)
        }
        NetworkFault::Lossy(lossy) => {
            change_links(context, &lossy.of, lossy.to.as_ref(), lossy.direction, LinkChange::Loss(lossy.loss.as_f64()))
        }
        NetworkFault::Bandwidth(bandwidth) => {
            let change = LinkChange::Bandwidth(bandwidth.rate.0);
            match &bandwidth.to {
                Some(to) => change_links(context, &bandwidth.of, Some(to), Direction::Both, change),
                None => {
                    let members = context.choose(&bandwidth.of);
                    let cards = context.nodes.indexes(&members);
                    let overlay = context.nodes.overlay(Overlay { links: Vec::new(), cards, change });
                    Injected { targets: context.names(&members), undo: super::Undo::Network(Undo::Remove(overlay)) }
                }
            }
        }
        NetworkFault::Refuse(requests) => {
            let (targets, links) = requested(requests, &mut context);
            block(targets, &links, |links| context.nodes.world.network().refuse(links))
        }
        NetworkFault::Ignore(requests) => {
            let (targets, links) = requested(requests, &mut context);
            block(targets, &links, |links| context.nodes.world.network().ignore(links))
        }
        NetworkFault::Reset(connections) => sever(connections, context, sim::Network::reset),
        NetworkFault::HalfOpen(connections) => sever(connections, context, sim::Network::forget),
        NetworkFault::Strand(connections) => sever(connections, context, sim::Network::strand),
    }
}

pub(super) fn delay_requests(fault: &LateRequests, mut context: FaultContext<'_>) -> Injected {
    // The API key follows the length of the request.
    const KEY: std::ops::Range<usize> = 4..6;
    let chosen = fault.from.as_ref().map(|from| context.choose(from));
    let targets = chosen.as_ref().map_or_else(|| vec!["all clients".into()], |members| context.names(members));
    let nodes = &*context.nodes;
    let (clients, servers) =
        (chosen.map(|members| nodes.indexes(&members)), nodes.indexes(&Vec::from_iter(nodes.servers())));
    let (key, by) = (fault.api.key().to_be_bytes(), fault.by.0);
    let delay = nodes.world.network().delay(move |sender, request| {
        let is_meant = clients.as_ref().map_or(!servers.contains(&sender), |clients| clients.contains(&sender));
        (is_meant && request.get(KEY) == Some(&key)).then_some(by)
    });
    Injected { targets, undo: super::Undo::Network(Undo::Lift(delay)) }
}

impl Undo {
    /// When the fault takes its first step by itself, if it takes any.
    pub(super) fn first_step(&self, stream: &mut Stream) -> Option<Duration> {
        match self {
            Undo::Lift(_) | Undo::Remove(_) => None,
            Undo::Swizzle(swizzle) => Some(draw(swizzle.step, stream)),
            Undo::Flap(flap) => Some(draw(flap.down, stream)),
        }
    }

    /// Takes the next step; says when the one after it is due.
    pub(super) fn step(&mut self, nodes: &Nodes, stream: &mut Stream) -> Option<Duration> {
        let network = nodes.world.network();
        match self {
            Undo::Lift(_) | Undo::Remove(_) => None,
            Undo::Swizzle(swizzle) if swizzle.is_healing => None,
            Undo::Swizzle(swizzle) => {
                let links = swizzle.waiting.pop()?;
                swizzle.cut.push(network.partition(&links));
                Some(draw(swizzle.step, stream))
            }
            Undo::Flap(flap) => match flap.cut.take() {
                Some(cut) => {
                    network.lift(cut);
                    Some(draw(flap.up, stream))
                }
                None => {
                    flap.cut = Some(network.partition(&flap.links));
                    Some(draw(flap.down, stream))
                }
            },
        }
    }

    /// Answers what is to be undone later, and when.
    pub(super) fn undo(self, nodes: &mut Nodes, stream: &mut Stream) -> Option<(Duration, Undo)> {
        let network = nodes.world.network();
        match self {
            Undo::Lift(fault) => network.lift(fault),
            Undo::Remove(overlay) => nodes.remove(overlay),
            Undo::Swizzle(mut swizzle) => {
                if !std::mem::replace(&mut swizzle.is_healing, true) {
                    stream.shuffle(&mut swizzle.cut);
                }
                network.lift(swizzle.cut.pop()?);
                if !swizzle.cut.is_empty() {
                    return Some((draw(swizzle.step, stream), Undo::Swizzle(swizzle)));
                }
            }
            Undo::Flap(flap) => network.lift(flap.cut?),
        }
        None
    }

    /// Takes no more time to heal.
    pub(super) fn finish_now(&mut self, nodes: &Nodes) {
        if let Undo::Swizzle(swizzle) = self {
            swizzle.cut.drain(..).for_each(|fault| nodes.world.network().lift(fault));
        }
    }
}

/// A fault of links that lasts until it is lifted; none if there are none.
fn block(targets: Vec<String>, links: &Links, bar: impl FnOnce(&Links) -> sim::Fault) -> Injected {
    if links.is_empty() {
        return Injected { targets: Vec::new(), undo: super::Undo::Nothing };
    }
    Injected { targets, undo: super::Undo::Network(Undo::Lift(bar(links))) }
}

fn all_members(nodes: &Nodes) -> Vec<usize> {
    (0..nodes.roles().len()).collect()
}

/// Splits the servers into two halves that cannot reach each other. A node on the bridge reaches both.
fn bridge(selector: &Selector, mut context: FaultContext<'_>) -> Injected {
    let on_it = context.choose(selector);
    let is_beside = |member: &usize| !on_it.contains(member) && !context.nodes.roles()[*member].is_client();
    let mut others: Vec<usize> = all_members(context.nodes).into_iter().filter(is_beside).collect();
    context.stream.shuffle(&mut others);
    let (one, other) = others.split_at(others.len() / 2);
    let links = Links::both_ways(&context.nodes.indexes(one), &context.nodes.indexes(other));
    let [one, on_it, other] = [one, &on_it, other].map(|members| context.names(members));
    let targets = one.into_iter().chain(["-".into()]).chain(on_it).chain(["-".into()]).chain(other).collect();
    let network = context.nodes.world.network();
    block(targets, &links, |links| network.partition(links))
}

/// Each of `selector` hears the nearest in a ring that are a majority with it, and nobody else of them.
fn ring(selector: &Selector, mut context: FaultContext<'_>) -> Injected {
    let mut members = context.choose(selector);
    context.stream.shuffle(&mut members);
    let length = members.len();
    let reach = (length / 2).div_ceil(2);
    let is_far = |one: usize, other: usize| {
        let there = (other + length - one) % length;
        there.min(length - there) > reach
    };
    let pairs = (0..length).flat_map(|one| (0..one).map(move |other| (one, other)));
    let links = pairs.filter(|&(one, other)| is_far(one, other)).fold(Links::default(), |links, (one, other)| {
        links.and(&Links::both_ways(&context.nodes.indexes(&[members[one]]), &context.nodes.indexes(&[members[other]])))
    });
    let network = context.nodes.world.network();
    block(context.names(&members), &links, |links| network.partition(links))
}

/// Who is asked, and the links by which requests come.
fn requested(requests: &Requests, context: &mut FaultContext<'_>) -> (Vec<String>, Links) {
    let of = context.choose(&requests.of);
    let from = requests.from.as_ref().map(|from| context.choose(from)).unwrap_or_else(|| all_members(context.nodes));
    (context.names(&of), Links::one_way(&context.nodes.indexes(&from), &context.nodes.indexes(&of)))
}

/// Done at once, and nothing to undo.
fn sever(connections: &Connections, mut context: FaultContext<'_>, how: fn(&sim::Network, &Links)) -> Injected {
    let of = context.choose(&connections.of);
    let to = connections.to.as_ref().map(|to| context.choose(to)).unwrap_or_else(|| all_members(context.nodes));
    let links = Links::one_way(&context.nodes.indexes(&of), &context.nodes.indexes(&to));
    how(context.nodes.world.network(), &links);
    Injected { targets: context.names(&of), undo: super::Undo::Nothing }
}

/// Who is on the far side of a cut.
fn other_side(cut: &Cut, split: &[usize], from: Option<Vec<usize>>, nodes: &Nodes) -> Vec<usize> {
    let inside: SortedSet<usize> = split.iter().copied().collect();
    if let Some(from) = from {
        return from.into_iter().filter(|member| !inside.contains(member)).collect();
    }
    let with_clients = cut.clients == Clients::StayWithOthers && !cut.split.means_clients();
    let others = nodes.roles().iter().enumerate().filter(|(member, _)| !inside.contains(member));
    // A client in another rack is on that side of the cut.
    let is_of_racks = cut.split.parts().iter().any(|part| matches!(part.place(), Some(Place::Rack(_))));
    let is_placed = |member: usize| is_of_racks && nodes.racks()[member].is_some();
    others
        .filter(|(member, role)| with_clients || !role.is_client() || is_placed(*member))
        .map(|(member, _)| member)
        .collect()
}

/// The links between two sides, as the first sees the direction.
fn links(of: &[NodeIndex], others: &[NodeIndex], direction: Direction) -> Links {
    match direction {
        Direction::Both => Links::both_ways(of, others),
        Direction::In => Links::one_way(others, of),
        Direction::Out => Links::one_way(of, others),
    }
}

/// Makes the links of some (only those to others, if they are named) otherwise than they were.
fn change_links(
    mut context: FaultContext<'_>,
    of: &Selector,
    to: Option<&Selector>,
    direction: Direction,
    change: LinkChange,
) -> Injected {
    let of = context.choose(of);
    let to = to.map(|to| context.choose(to));
    let nodes = &mut *context.nodes;
    let to = to.unwrap_or_else(|| (0..nodes.roles().len()).collect());
    let pairs =
        of.iter().flat_map(|&one| to.iter().map(move |&other| (one, other))).filter(|(one, other)| one != other);
    let mut changed = SortedSet::new();
    for (one, other) in pairs {
        let (one, other) = (nodes.node(one).index(), nodes.node(other).index());
        if direction != Direction::In {
            changed.insert((one, other));
        }
        if direction != Direction::Out {
            changed.insert((other, one));
        }
    }
    let overlay = nodes.overlay(Overlay { links: changed.into_iter().collect(), cards: Vec::new(), change });
    Injected { targets: context.names(&of), undo: super::Undo::Network(Undo::Remove(overlay)) }
}
