//! Injects the troubles of the object store.

use scenarios::StoreFault;
use sim::{StoreTrouble, World};

use super::{Injected, Undo};

pub(super) fn begin(fault: StoreFault, world: &World) -> Injected {
    let trouble = match fault {
        StoreFault::Down => StoreTrouble::Down,
        StoreFault::Hangs => StoreTrouble::Hangs,
        StoreFault::Flaky => StoreTrouble::Flaky,
        StoreFault::CorruptReads => StoreTrouble::CorruptReads,
        StoreFault::DeniesDeletions => StoreTrouble::DeniesDeletions,
        StoreFault::Slow(by) => StoreTrouble::Slow(by.0),
        StoreFault::LateWrites(by) => StoreTrouble::LateWrites(by.0),
        StoreFault::Unmounted => StoreTrouble::Unmounted,
        StoreFault::Swapped => StoreTrouble::Swapped,
        StoreFault::Unshared => StoreTrouble::Unshared,
        StoreFault::Emptied => StoreTrouble::Emptied,
        StoreFault::Cloned => StoreTrouble::Cloned,
        other => unreachable!("the simulator cannot inject {other:?}"),
    };
    world.begin_store_trouble(trouble);
    Injected { targets: vec!["the object store".into()], undo: Undo::ObjectStore(trouble) }
}
