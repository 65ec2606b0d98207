//! An AVL tree of the slots of a vector. It knows their order, but not their contents.

use std::cmp::Ordering;

const NONE: u32 = u32::MAX;
/// The two sides of a node, as indexes.
pub(super) const BEFORE: usize = 0;
pub(super) const AFTER: usize = 1;

#[derive(Clone)]
pub(super) struct Tree {
    /// One for each slot.
    nodes: Vec<Node>,
    root: u32,
    /// The first and the last slot in the order.
    ends: [u32; 2],
}

#[derive(Clone, Copy)]
struct Node {
    parent: u32,
    children: [u32; 2],
    /// The previous and the next slot in the order, so that each step of an iterator takes constant time.
    neighbours: [u32; 2],
    height: u8,
}

impl Tree {
    /// The tree of a vector that is sorted.
    pub(super) fn new(length: usize) -> Tree {
        let mut tree = Tree { nodes: Vec::with_capacity(length + 1), root: NONE, ends: [NONE; 2] };
        (0..length).for_each(|end| tree.push_before(end));
        tree
    }

    /// The number of slots stands for the position after the last slot and before the first.
    #[inline]
    pub(super) fn neighbour(&self, slot: usize, side: usize) -> usize {
        let found = if slot < self.nodes.len() { self.nodes[slot].neighbours[side] } else { self.ends[1 - side] };
        if found == NONE { self.nodes.len() } else { found as usize }
    }

    /// Returns the slot for which `compare` says `Equal`, or as an error the first one for which it says `Greater`.
    pub(super) fn find(&self, compare: &dyn Fn(usize) -> Ordering) -> Result<usize, usize> {
        let (mut slot, mut successor) = (self.root as usize, self.nodes.len());
        while let Some(node) = self.nodes.get(slot) {
            match compare(slot) {
                Ordering::Equal => return Ok(slot),
                Ordering::Less => slot = node.children[AFTER] as usize,
                Ordering::Greater => (successor, slot) = (slot, node.children[BEFORE] as usize),
            }
        }
        Err(successor)
    }

    /// Follows `Vec::push`. In the order, the new slot comes just before `successor`.
    pub(super) fn push_before(&mut self, successor: usize) {
        assert!(self.nodes.len() < NONE as usize, "a sorted map has fewer than 2^32 entries");
        let new = self.nodes.len() as u32;
        let neighbours = [self.neighbour(successor, BEFORE), successor]
            .map(|slot| if slot == new as usize { NONE } else { slot as u32 });
        // If the previous node has a child after it, then the next node has none before it.
        let follows_previous = neighbours[BEFORE] != NONE && self.node(neighbours[BEFORE]).children[AFTER] == NONE;
        let (parent, side) = if follows_previous { (neighbours[BEFORE], AFTER) } else { (neighbours[AFTER], BEFORE) };
        self.nodes.push(Node { parent, children: [NONE; 2], neighbours, height: 1 });
        self.join(neighbours[BEFORE], new);
        self.join(new, neighbours[AFTER]);
        self.set_child(parent, side, new);
        self.rebalance(parent);
    }

    /// Follows `Vec::swap_remove`.
    pub(super) fn swap_remove(&mut self, slot: usize) {
        self.unlink(slot as u32);
        let (last, slot) = (self.nodes.len() as u32 - 1, slot as u32);
        if slot != last {
            let neighbours = self.node(last).neighbours;
            self.node(slot).neighbours = neighbours;
            self.take_place(last, slot);
            self.join(neighbours[BEFORE], slot);
            self.join(slot, neighbours[AFTER]);
        }
        self.nodes.pop();
        if self.nodes.len() < self.nodes.capacity() / 4 {
            self.nodes.shrink_to(2 * self.nodes.len());
        }
    }

    fn unlink(&mut self, slot: u32) {
        let Node { parent, children, neighbours: [previous, next], .. } = *self.node(slot);
        self.join(previous, next);
        if children[BEFORE] == NONE || children[AFTER] == NONE {
            self.replace_child(parent, slot, children[BEFORE].min(children[AFTER]));
            return self.rebalance(parent);
        }
        // The next node has no child before it, so it can leave its place easily, and take this one.
        let Node { parent: lowest, children: [_, child], .. } = *self.node(next);
        self.replace_child(lowest, next, child);
        self.take_place(slot, next);
        self.rebalance(if lowest == slot { next } else { lowest });
    }

    fn take_place(&mut self, old: u32, new: u32) {
        let Node { parent, children, height, .. } = *self.node(old);
        self.node(new).height = height;
        self.replace_child(parent, old, new);
        self.set_child(new, BEFORE, children[BEFORE]);
        self.set_child(new, AFTER, children[AFTER]);
    }

    /// Restores the heights and the balance from `slot` upwards.
    fn rebalance(&mut self, mut slot: u32) {
        while slot != NONE {
            let Node { parent, height: old_height, .. } = *self.node(slot);
            let [before, after] = self.heights_below(slot);
            let top = if before.abs_diff(after) < 2 {
                self.update_height(slot);
                slot
            } else {
                let side = if after < before { BEFORE } else { AFTER };
                let child = self.node(slot).children[side];
                let heights = self.heights_below(child);
                if heights[side] < heights[1 - side] {
                    self.rotate(child, 1 - side);
                }
                self.rotate(slot, side)
            };
            if self.node(top).height == old_height {
                return;
            }
            slot = parent;
        }
    }

    /// Lifts the child on `side` above `slot`, and returns it.
    fn rotate(&mut self, slot: u32, side: usize) -> u32 {
        let Node { parent, children, .. } = *self.node(slot);
        let child = children[side];
        let inner = self.node(child).children[1 - side];
        self.replace_child(parent, slot, child);
        self.set_child(slot, side, inner);
        self.set_child(child, 1 - side, slot);
        self.update_height(slot);
        self.update_height(child);
        child
    }

    fn heights_below(&self, slot: u32) -> [u8; 2] {
        let height = |child: u32| self.nodes.get(child as usize).map_or(0, |node| node.height);
        let [before, after] = self.nodes[slot as usize].children;
        [height(before), height(after)]
    }

    fn update_height(&mut self, slot: u32) {
        let [before, after] = self.heights_below(slot);
        self.node(slot).height = 1 + before.max(after);
    }

    fn replace_child(&mut self, parent: u32, old: u32, new: u32) {
        let side = if parent != NONE && self.node(parent).children[AFTER] == old { AFTER } else { BEFORE };
        self.set_child(parent, side, new);
    }

    fn set_child(&mut self, parent: u32, side: usize, child: u32) {
        *(if parent == NONE { &mut self.root } else { &mut self.node(parent).children[side] }) = child;
        if child != NONE {
            self.node(child).parent = parent;
        }
    }

    fn join(&mut self, previous: u32, next: u32) {
        *(if previous == NONE { &mut self.ends[BEFORE] } else { &mut self.node(previous).neighbours[AFTER] }) = next;
        *(if next == NONE { &mut self.ends[AFTER] } else { &mut self.node(next).neighbours[BEFORE] }) = previous;
    }

    fn node(&mut self, slot: u32) -> &mut Node {
        &mut self.nodes[slot as usize]
    }
}
