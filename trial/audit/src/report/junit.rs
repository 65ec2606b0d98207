//! JUnit XML, as CI systems read it.

use std::fmt::Write;
use std::time::Duration;

use page::escape;

use super::printable;

/// One `<testcase>` of a JUnit report.
pub struct TestCase {
    /// The title that CI shows.
    pub name: String,
    /// How long the case ran.
    pub time: Duration,
    /// None if it passed. The first line is the message.
    pub failure: Option<String>,
}

/// Renders one test suite as JUnit XML.
pub fn junit(suite: &str, cases: &[TestCase]) -> String {
    junit_with_skipped(suite, cases, &[])
}

/// The same with further cases that are skipped. Each has its name, and a text whose first line is the message.
pub fn junit_with_skipped(suite: &str, cases: &[TestCase], skipped: &[(String, String)]) -> String {
    let failures = cases.iter().filter(|case| case.failure.is_some()).count();
    let seconds = cases.iter().map(|case| case.time).sum::<Duration>().as_secs_f64();
    let suite = escape(suite);
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"{suite}\" tests=\"{}\" \
         failures=\"{failures}\" errors=\"0\" skipped=\"{}\" time=\"{seconds:.3}\">\n",
        cases.len() + skipped.len(),
        skipped.len()
    );
    for TestCase { name, time, failure } in cases {
        let _ = write!(
            xml,
            "    <testcase classname=\"{suite}\" name=\"{}\" time=\"{:.3}\">",
            escape(name),
            time.as_secs_f64()
        );
        if let Some(text) = failure {
            let message = escape(text.lines().next().unwrap_or_default());
            let _ = write!(xml, "<failure message=\"{message}\">{}</failure>", escape(text));
        }
        xml.push_str("</testcase>\n");
    }
    for (name, text) in skipped {
        let [name, message, text] = [name, text.lines().next().unwrap_or_default(), text].map(escape);
        let _ = writeln!(
            xml,
            "    <testcase classname=\"{suite}\" name=\"{name}\" time=\"0\"><skipped message=\"{message}\">{text}\
             </skipped></testcase>"
        );
    }
    printable(&xml) + "  </testsuite>\n</testsuites>\n"
}
