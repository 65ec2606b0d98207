//! Reads the verdict of `trial test --json`. A pass needs the exit code, the summary and every run to agree.

use std::path::Path;

use serde_json::Value;

use crate::outcome::{Failure, Passed};
use crate::syntax::junit_failures;

/// None if the output is not a verdict. `out` is the folder of the results.
pub(super) fn read(code: Option<i32>, json: &str, out: &Path) -> Option<Result<Passed, Failure>> {
    let json: Value = serde_json::from_str(json).ok()?;
    let runs = json["runs"].as_array()?;
    let is_clean = |run: &Value| {
        let is_empty = |key| run[key].as_array().is_some_and(Vec::is_empty);
        run["passed"] == true && is_empty("findings") && is_empty("incomplete")
    };
    let failed: Vec<&Value> = runs.iter().filter(|run| !is_clean(run)).collect();
    match (code?, json["passed"].as_bool()?) {
        (0, true) if failed.is_empty() => {
            let mut seeds = runs.iter().map(|run| run["seed"].as_u64()).collect::<Option<Vec<_>>>()?;
            // An exploration has several runs of one seed.
            seeds.dedup();
            Some(Ok(Passed { seeds, untested: texts(&runs.first()?["untested"]).collect() }))
        }
        (1, false) => failure(&failed, out).map(Err),
        _ => None,
    }
}

fn failure(failed: &[&Value], out: &Path) -> Option<Failure> {
    // With `--json`, only the JUnit file has the findings in the words that `trial test` prints.
    let printed = junit_failures(&std::fs::read_to_string(out.join("junit.xml")).unwrap_or_default());
    let mut text = String::new();
    for (index, run) in failed.iter().enumerate() {
        let details = printed.get(index).cloned().unwrap_or_else(|| format!("{run:#}\n"));
        text += &format!("seed {} failed: {details}", run["seed"]);
        let notes = texts(&run["application"]["notes"]).chain(texts(&run["inexact"]));
        text.extend(notes.map(|note| format!("note      {note}\n")));
    }
    let first = failed.first()?;
    let mut failure = Failure::of_seed(first["seed"].as_u64()?, text);
    for finding in failed.iter().filter_map(|run| run["findings"].as_array()).flatten() {
        let kind = finding["kind"].as_str().filter(|kind| !failure.has_finding(kind));
        failure.findings.extend(kind.map(String::from));
    }
    let folder = first["shrunk"]["folder"].as_str().or(first["folder"].as_str());
    failure.report = folder.map(|folder| Path::new(folder).join("report.html")).filter(|page| page.is_file());
    Some(failure)
}

/// The strings of a list, or the one string.
fn texts(value: &Value) -> impl Iterator<Item = String> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str).map(String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASS: &str = r#"{"passed":true,"runs":[{"seed":4,"passed":true,"findings":[],"incomplete":[]}]}"#;

    fn has_passed(code: Option<i32>, json: &str) -> bool {
        read(code, json, "nowhere".as_ref()).is_some_and(|verdict| verdict.is_ok())
    }

    #[test]
    fn only_a_clear_pass_is_a_pass() {
        assert!(has_passed(Some(0), PASS));
        for code in [None, Some(1), Some(2), Some(101)] {
            assert!(!has_passed(code, PASS), "{code:?}");
        }
        for json in [
            "",
            "{}",
            &PASS[..PASS.len() - 1],
            r#"{"passed":true,"runs":[]}"#,
            &PASS.replace(r#"{"passed":true"#, r#"{"passed":false"#),
            &PASS.replace(r#"4,"passed":true"#, r#"4,"passed":false"#),
            &PASS.replace(r#""incomplete":[]"#, r#""incomplete":["a fault met no work"]"#),
            &PASS.replace(r#""findings":[]"#, r#""findings":[{"kind":"stall"}]"#),
            &PASS.replace(r#""findings":[],"#, ""),
        ] {
            assert!(!has_passed(Some(0), json), "{json}");
        }
    }
}
