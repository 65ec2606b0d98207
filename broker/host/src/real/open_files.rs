//! How many files this process may have open: each segment and each connection is one.

use std::io;

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{OpenFiles, TooManyFiles};

/// What is kept for connections, for files that are open for a moment, and for the next ones of logs that are open: a
/// quarter of all, and no more than this.
const RESERVE_MAX: u64 = 4096;

/// Asks for as many as the system allows: the usual 1024 of a login shell are soon reached. A system that refuses is
/// served with what it gives.
pub(super) fn raise_limit() {
    let limit = getrlimit(Resource::Nofile);
    let _is_raised =
        higher_limits(limit).any(|current| setrlimit(Resource::Nofile, Rlimit { current, ..limit }).is_ok());
}

/// Limits to try, highest first; `None` is none. macOS has no hard one, but refuses more than `kern.maxfilesperproc`.
fn higher_limits(limit: Rlimit) -> impl Iterator<Item = Option<u64>> {
    let [current, maximum] = [limit.current, limit.maximum].map(|limit| limit.unwrap_or(u64::MAX));
    let lower = (10..=20).rev().map(|power| 1 << power).filter(move |&lower| lower < maximum).map(Some);
    std::iter::once(limit.maximum).chain(lower).filter(move |tried| current < tried.unwrap_or(u64::MAX))
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

#[allow(clippy::disallowed_methods, reason = "the Host is where files are touched")]
pub(super) fn count() -> OpenFiles {
    let limit = limit();
    left_of(limit, std::fs::read_dir("/dev/fd").map(Iterator::count))
}

fn left_of(limit: u64, open: io::Result<usize>) -> OpenFiles {
    let open = match open.map_err(explain) {
        Ok(open) => open as u64,
        // Counting them takes one, too.
        Err(error) if TooManyFiles::of(&error).is_some() => limit,
        // Where the system does not tell them there are enough.
        Err(_) => 0,
    };
    let left = limit.saturating_sub(open).saturating_sub((limit / 4).min(RESERVE_MAX));
    OpenFiles { limit, left: usize::try_from(left).unwrap_or(usize::MAX) }
}

/// The same error, or one that says what to do if too many files are open.
pub(super) fn explain(error: io::Error) -> io::Error {
    match Errno::from_io_error(&error) {
        Some(Errno::MFILE | Errno::NFILE) => TooManyFiles { limit: limit() }.into(),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_out_of_file_descriptors_reports_the_limit_and_the_remedy() {
        let error = explain(Errno::MFILE.into());
        assert_eq!(TooManyFiles::of(&error), Some(TooManyFiles { limit: limit() }));
        assert!(error.to_string().contains(&format!("the limit of {} open files", limit())), "{error}");
        assert!(error.to_string().contains("LimitNOFILE="), "{error}");
        let other = explain(Errno::IO.into());
        assert_eq!((Errno::from_io_error(&other), TooManyFiles::of(&other)), (Some(Errno::IO), None));
    }

    #[test]
    fn available_descriptors_decrease_with_each_open_file_and_exclude_a_reserve() {
        // Other tests of this process open and close a few meanwhile.
        const MANY: usize = 200;
        let OpenFiles { limit, left: before } = count();
        assert!((before as u64) < limit);
        let held: Vec<_> = (0..MANY).map(|_| tempfile::tempfile().unwrap()).collect();
        assert!(count().left + held.len() / 2 < before);
    }

    #[test]
    fn no_descriptors_are_available_if_counting_them_fails_for_lack_of_one() {
        assert_eq!(left_of(1024, Err(Errno::MFILE.into())).left, 0);
        assert_eq!(left_of(1024, Err(Errno::NOENT.into())).left, 768);
    }

    #[test]
    fn lower_limits_are_tried_after_the_hard_limit() {
        let tried = |current, maximum| higher_limits(Rlimit { current: Some(current), maximum }).collect::<Vec<_>>();
        assert_eq!(tried(1024, Some(5000)), [5000, 4096, 2048].map(Some));
        assert_eq!(tried(300_000, None), [None, Some(1 << 20), Some(1 << 19)]);
        assert_eq!(tried(4096, Some(4096)), []);
    }
}
