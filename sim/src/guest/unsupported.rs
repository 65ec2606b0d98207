//! Names what the user's code does that cannot be simulated, and the way around it.
//!
//! Threads and tokio's I/O panic by themselves. The files, sockets and sleeps of `std` would work outside the
//! simulation, so a wrong program would pass. With glibc they are noticed here.

use std::cell::{Cell, RefCell};

use crate::panics::{caught, take_seen};

/// Prefix of the error of a process that did what cannot be simulated.
pub const UNSUPPORTED: &str = "cannot simulate ";

const THREADS: &str = "threads, which `std::thread`, `spawn_blocking`, `block_in_place`, `tokio::fs`, name lookups \
    and a second runtime need. Call the function directly or use `tokio::spawn`, and use `Context::disk` for files and \
    `Context::connect` for sockets";

/// A part of a panic's place or message, and its cause.
const PANICS: [(&str, &str); 7] = [
    ("/std/src/sys/thread/", THREADS),
    ("/std/src/sys/pal/unix/thread.rs", THREADS),
    ("can call blocking only when running on the multi-threaded runtime", THREADS),
    (
        "IO is disabled",
        "real sockets and signals. Use `Context::listen` and `Context::connect`, and keep signals in `main`",
    ),
    ("there is no signal driver running", "signals and child processes. Keep them in `main`, outside the tested code"),
    ("Cannot start a runtime from within a runtime", "a second tokio runtime. Await the future instead of `block_on`"),
    (
        "global default trace dispatcher has already been set",
        "a global subscriber for each process. Install it in `main`; a failed run shows the application's events",
    ),
];

thread_local! {
    static IS_WATCHING: Cell<bool> = const { Cell::new(false) };
    static FOUND: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs the user's code. Returns its result or its panic, and all its panics, also those that it has caught itself.
///
/// # Errors
/// If the code did what cannot be simulated. That counts even if it has caught the panic, as middleware does.
pub(super) fn watch<T>(poll: impl FnOnce() -> T) -> Result<(Result<T, String>, Vec<String>), String> {
    take_seen();
    IS_WATCHING.set(true);
    let result = caught(poll);
    IS_WATCHING.set(false);
    let panics = take_seen();
    let explain =
        |panic: &String| PANICS.iter().find(|(part, _)| panic.contains(part)).map(|(_, cause)| (*cause).into());
    match FOUND.take().or_else(|| panics.iter().chain(result.as_ref().err()).find_map(explain)) {
        Some(cause) => Err(format!("{UNSUPPORTED}{cause}")),
        None => Ok((result, panics)),
    }
}

/// Whether the caller is the user's code.
pub(crate) fn is_running() -> bool {
    IS_WATCHING.get()
}

pub(super) fn busy_loop() -> String {
    format!("{UNSUPPORTED}a busy loop: its tasks were polled a million times without a pause. Sleep in the loop")
}

/// Replacements for functions of the C library, in the whole program. They make the same system calls.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "the arguments are those of the C functions, and go to the kernel unchanged")]
mod glibc {
    use std::collections::BTreeMap;
    use std::ffi::{CStr, c_char, c_int, c_uint};
    use std::path::{Path, PathBuf};

    use libc::timespec;

    use super::{FOUND, IS_WATCHING, RefCell};

    thread_local! {
        /// Whether this run has read a file in the directory, and whether it has written one.
        static DIRECTORIES: RefCell<BTreeMap<PathBuf, (bool, bool)>> = const { RefCell::new(BTreeMap::new()) };
    }

    /// A configuration that is only read, or a log that is only written, is no state.
    fn note_file(path: &Path, access: c_int) {
        let Some(directory) = path.parent().filter(|directory| !directory.starts_with("/dev")) else { return };
        DIRECTORIES.with_borrow_mut(|directories| {
            let (is_read, is_written) = directories.entry(directory.into()).or_default();
            *is_read |= access != libc::O_WRONLY;
            *is_written |= access != libc::O_RDONLY;
            if *is_read && *is_written {
                FOUND.set(Some(format!("state in real files, which no fault reaches. Use `Context::disk` ({path:?})")));
            }
        });
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        if IS_WATCHING.get() && !path.is_null() {
            note_file(Path::new(&*unsafe { CStr::from_ptr(path) }.to_string_lossy()), flags & libc::O_ACCMODE);
        }
        unsafe { libc::openat64(libc::AT_FDCWD, path, flags, mode) }
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn opendir(path: *const c_char) -> *mut libc::DIR {
        if IS_WATCHING.get() && !path.is_null() {
            note_file(&Path::new(&*unsafe { CStr::from_ptr(path) }.to_string_lossy()).join("*"), libc::O_RDONLY);
        }
        let flags = libc::O_RDONLY | libc::O_NONBLOCK | libc::O_DIRECTORY | libc::O_CLOEXEC;
        match unsafe { libc::openat64(libc::AT_FDCWD, path, flags) } {
            -1 => std::ptr::null_mut(),
            descriptor => unsafe { libc::fdopendir(descriptor) },
        }
    }

    #[unsafe(no_mangle)]
    extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        // Datagrams usually carry metrics or logs.
        if IS_WATCHING.get() && kind & !(libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK) == libc::SOCK_STREAM {
            FOUND.set(Some("real sockets. Use `Context::listen`, `Context::connect` and `trial::client`".into()));
            unsafe { *libc::__errno_location() = libc::EACCES };
            return -1;
        }
        unsafe { libc::syscall(libc::SYS_socket, domain, kind, protocol) as c_int }
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn clock_nanosleep(
        clock: c_int,
        flags: c_int,
        time: *const timespec,
        left: *mut timespec,
    ) -> c_int {
        if IS_WATCHING.get() {
            FOUND.set(Some("`std::thread::sleep`, in which no simulated time passes. Use `tokio::time::sleep`".into()));
            return 0;
        }
        match unsafe { libc::syscall(libc::SYS_clock_nanosleep, clock, flags, time, left) } {
            0 => 0,
            _ => unsafe { *libc::__errno_location() },
        }
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn nanosleep(time: *const timespec, left: *mut timespec) -> c_int {
        -c_int::from(unsafe { clock_nanosleep(libc::CLOCK_MONOTONIC, 0, time, left) } != 0)
    }
}
