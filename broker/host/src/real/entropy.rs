//! Random numbers of the kernel, drawn several at a time to save system calls.

use std::cell::RefCell;

/// Up to so many bytes the kernel gives all or, before its pool is ready, waits: it can neither fail nor give fewer.
const AT_ONCE: usize = 256;

struct Drawn {
    bytes: [u8; AT_ONCE],
    taken: usize,
}

thread_local! {
    static DRAWN: RefCell<Drawn> = const { RefCell::new(Drawn { bytes: [0; AT_ONCE], taken: AT_ONCE }) };
}

#[cfg(target_os = "linux")]
fn fill(bytes: &mut [u8; AT_ONCE]) {
    use rustix::rand::{GetRandomFlags, getrandom};
    assert_eq!(getrandom(bytes, GetRandomFlags::empty()), Ok(AT_ONCE), "cannot read random bytes from the kernel");
}

/// Only Linux has `getrandom(2)`.
#[cfg(not(target_os = "linux"))]
fn fill(bytes: &mut [u8; AT_ONCE]) {
    use std::io::Read;
    let read = std::fs::File::open("/dev/urandom").and_then(|mut device| device.read_exact(bytes));
    assert!(read.is_ok(), "cannot read random bytes from the kernel: {read:?}");
}

/// A number that nobody else draws.
pub(super) fn draw() -> u64 {
    DRAWN.with_borrow_mut(|drawn| {
        if drawn.taken == AT_ONCE {
            fill(&mut drawn.bytes);
            drawn.taken = 0;
        }
        let mut number = [0; 8];
        number.copy_from_slice(&drawn.bytes[drawn.taken..][..8]);
        drawn.taken += number.len();
        u64::from_ne_bytes(number)
    })
}
