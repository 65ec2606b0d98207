//! Random numbers of the kernel, some at a time: a producer draws one for each record.

use std::cell::RefCell;

/// Bytes that are fetched with one system call.
const AT_ONCE: usize = 256;

struct Drawn {
    bytes: [u8; AT_ONCE],
    taken: usize,
}

thread_local! {
    static DRAWN: RefCell<Drawn> = const { RefCell::new(Drawn { bytes: [0; AT_ONCE], taken: AT_ONCE }) };
}

/// A number that nobody else draws.
pub(super) fn draw() -> u64 {
    DRAWN.with_borrow_mut(|drawn| {
        if drawn.taken == AT_ONCE {
            assert_eq!(getrandom::fill(&mut drawn.bytes), Ok(()), "the kernel gives entropy");
            drawn.taken = 0;
        }
        let mut number = [0; 8];
        number.copy_from_slice(&drawn.bytes[drawn.taken..][..8]);
        drawn.taken += number.len();
        u64::from_ne_bytes(number)
    })
}
