//! Makes mimalloc the global allocator of a program that links this crate, and counts freed bytes for the simulator.
//!
//! A run makes about 200 allocations for each request, nearly all with the default alignment. The usual wrapper always
//! requests aligned blocks, which takes twice as long. This is a crate so that it is optimized where its users are not.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use libmimalloc_sys::{
    mi_free, mi_malloc, mi_malloc_aligned, mi_option_large_os_pages, mi_option_set, mi_option_t, mi_realloc,
    mi_realloc_aligned, mi_zalloc, mi_zalloc_aligned,
};

/// What every block of at least that size is aligned to (`MI_MAX_ALIGN_SIZE`).
const ALIGNED: usize = 16;

/// `mi_option_purge_delay`, which the crate has no name for.
const PURGE_DELAY: mi_option_t = 15;

/// It reads randomness only when a process or thread starts, and its use of the clock has no effect on a run.
struct Mimalloc;

#[global_allocator]
static ALLOCATOR: Mimalloc = Mimalloc;

/// Counting takes an atomic instruction, which would slow every run down.
static IS_COUNTING: AtomicBool = AtomicBool::new(false);
static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

#[inline]
fn count() {
    if IS_COUNTING.load(Ordering::Relaxed) {
        ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
    }
}

/// Does `work`, and counts the allocations and reallocations of all threads meanwhile.
pub fn count_allocations<T>(work: impl FnOnce() -> T) -> (T, u64) {
    IS_COUNTING.store(true, Ordering::Relaxed);
    let value = work();
    IS_COUNTING.store(false, Ordering::Relaxed);
    (value, ALLOCATIONS.swap(0, Ordering::Relaxed))
}

/// True if any block of this size is aligned well enough: a smaller one to its size at least.
fn is_plain(align: usize, size: usize) -> bool {
    align <= ALIGNED && align <= size
}

#[allow(unsafe_code, reason = "what an allocator is made of; each call hands on what it was given")]
unsafe impl GlobalAlloc for Mimalloc {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        let (size, align) = (layout.size(), layout.align());
        unsafe { if is_plain(align, size) { mi_malloc(size) } else { mi_malloc_aligned(size, align) } }.cast()
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count();
        let (size, align) = (layout.size(), layout.align());
        unsafe { if is_plain(align, size) { mi_zalloc(size) } else { mi_zalloc_aligned(size, align) } }.cast()
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        sim::count_freed(layout.size());
        unsafe { mi_free(block.cast()) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count();
        let (block, align) = (block.cast(), layout.align());
        unsafe { if is_plain(align, size) { mi_realloc(block, size) } else { mi_realloc_aligned(block, size, align) } }
            .cast()
    }
}

/// Keeps freed memory for the next run, in large pages where the system has them. Call it before any thread starts.
pub fn keep_memory() {
    #[allow(unsafe_code, reason = "options of the allocator, set before any other thread is there")]
    unsafe {
        mi_option_set(PURGE_DELAY, -1);
        mi_option_set(mi_option_large_os_pages, 1);
    }
}
