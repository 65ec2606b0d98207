//! Sources from text, and assertions on their errors.

use config::Sources;

pub(crate) fn file(name: &str, content: impl AsRef<[u8]>) -> Sources {
    Sources { file: Some((name.into(), content.as_ref().into())), ..Sources::default() }
}

pub(crate) fn properties(content: impl AsRef<[u8]>) -> Sources {
    file("server.properties", content)
}

/// Asserts that the report, as one line and without its frame, contains all of `words`.
#[track_caller]
pub(crate) fn refused(sources: Sources, words: &[&str]) {
    let report = sources.read().unwrap_err().report(false).replace(|letter| "│╭╰─╯┬·├".contains(letter), " ");
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    for word in words {
        assert!(report.contains(word), "no \"{word}\" in: {report}");
    }
}

/// Asserts that the configuration is valid, and that its warnings contain all of `words`.
#[track_caller]
pub(crate) fn warned(sources: Sources, words: &[&str]) -> config::Config {
    let loaded = sources.read().unwrap();
    let warnings = loaded.warnings.join("\n");
    for word in words {
        assert!(warnings.contains(word), "no \"{word}\" in: {warnings}");
    }
    loaded.config
}
