//! The course: each lesson shows its surprise, and what it says to change ends in green; the commands that teach it.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use runner::Runner;
use scenarios::{Lesson, Scenario, course};

/// What is wrong with a lesson, by its first seed.
fn verdict(lesson: &Lesson) -> Vec<String> {
    let run = |scenario: &Scenario| Runner::new(&scenario.clone().into()).run(lesson.seeds[0]).run;
    let mut wrong = Vec::new();
    let before = run(&Scenario::parse(&lesson.name, &lesson.scenario).unwrap());
    if !trial::shows_surprise(lesson, &before) {
        wrong.push(format!("{} shows no surprise:\n{}", lesson.name, reports::verdicts(&before)));
    }
    for change in &lesson.changes {
        let after = run(&lesson.changed(change).unwrap().1);
        if !trial::is_green(&after) {
            wrong.push(format!("{} with {}:\n{}", lesson.name, change.becomes, reports::verdicts(&after)));
        }
    }
    wrong
}

#[test]
fn each_lesson_shows_its_surprise_and_passes_after_its_change() {
    let lessons = course().unwrap();
    let wrong: Vec<String> = std::thread::scope(|scope| {
        let verdicts: Vec<_> = lessons.iter().map(|lesson| scope.spawn(|| verdict(lesson))).collect();
        verdicts.into_iter().flat_map(|verdict| verdict.join().unwrap()).collect()
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn trial(arguments: &[&str], folder: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trial"));
    command.args(arguments).current_dir(folder).stdin(Stdio::null()).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn a_lesson_runs_without_interactive_input() {
    let home = tempfile::tempdir().unwrap();
    let output = trial(&["lesson", "1"], home.path());
    assert!(output.status.success(), "{}", text(&output.stderr));
    let lesson = &course().unwrap()[0];
    for said in [&lesson.title, &lesson.changes[0].line, &lesson.changes[0].becomes] {
        assert!(text(&output.stdout).contains(said.as_str()), "{said} is not shown");
    }
    for file in ["yours.toml", "as-it-is/report.html", "changed.html", "changed/report.html"] {
        assert!(home.path().join("runs/lesson-1").join(file).exists(), "{file} is missing");
    }
}

#[test]
fn lessons_and_scenarios_are_listed() {
    let here = Path::new(".");
    let lessons = course().unwrap();
    for arguments in [&["lesson"][..], &["lessons"]] {
        let output = trial(arguments, here);
        assert!(output.status.success());
        assert!(lessons.iter().all(|lesson| text(&output.stdout).contains(&lesson.title)));
        assert!(text(&output.stdout).contains("scenarios"), "the way to the catalogue");
    }
    let wrong = trial(&["lesson", "99"], here);
    assert_eq!(wrong.status.code(), Some(2));
    assert!(text(&wrong.stderr).contains(&lessons[0].title), "a wrong number offers the lessons");
    let found = trial(&["scenarios", "in-sync", "disk"], here);
    assert!(found.status.success());
    assert!(text(&found.stdout).contains("last-in-sync-comes-back-empty"));
    assert_eq!(trial(&["scenarios", "no such words"], here).status.code(), Some(2));
}

#[test]
fn the_course_site_is_complete() {
    let home = tempfile::tempdir().unwrap();
    let output = trial(&["site", "pages", "1", "6", "--seeds", "1"], home.path());
    assert!(output.status.success(), "{}", text(&output.stderr));
    for page in ["index.html", "lesson-1.html", "lesson-6.html"] {
        links_lead_somewhere(&home.path().join("pages").join(page));
    }
}

/// Every link of a page is relative, and there is a file behind it.
fn links_lead_somewhere(page: &Path) {
    let html = std::fs::read_to_string(page).unwrap();
    let links = ["href=\"", "src=\""].into_iter().flat_map(|attribute| html.split(attribute).skip(1));
    let links: Vec<&str> = links.filter_map(|rest| rest.split('"').next()).collect();
    assert!(!links.is_empty(), "{} links nothing", page.display());
    for link in links {
        assert!(page.parent().unwrap().join(link).exists(), "{} links {link}", page.display());
    }
}

/// The first finding of a lesson's scenario, as it is or changed.
fn finding(name: &str, is_changed: bool) -> reports::Finding {
    let lesson = course().unwrap().into_iter().find(|lesson| lesson.name.ends_with(name)).unwrap();
    let scenario = match is_changed {
        false => Scenario::parse(&lesson.name, &lesson.scenario).unwrap(),
        true => lesson.changed(&lesson.changes[0]).unwrap().1,
    };
    let finished = Runner::new(&scenario.clone().into()).run(lesson.seeds[0]);
    reports::findings(&finished.run, &finished.history).remove(0)
}

#[test]
fn a_report_does_not_blame_local_retention_for_the_deleted_records_of_a_tiered_topic() {
    let file = scenarios::catalogue().iter().find(|file| file.name() == "object-store-denies-deletions").unwrap();
    let finished = Runner::new(&file.spec().unwrap()).run(1);
    let expired = reports::findings(&finished.run, &finished.history).remove(0).to_string();
    assert!(expired.ends_with("retention.bytes = 16384 allows that"), "{expired}");
}

#[test]
fn a_report_shows_the_subject_of_its_lesson_and_the_cause() {
    let expired = finding("retention", false).to_string();
    assert!(expired.ends_with("deleted before a consumer read them; retention.ms = 5000 allows that"), "{expired}");
    // Which broker leads depends on the seed.
    let anonymous = |is_changed| finding("in-sync", is_changed).to_string().replace(['1', '2', '3'], "N");
    let lost = anonymous(false);
    assert!(lost.contains("were lost when broker N lost its disk and broker N became leader without them"), "{lost}");
    // The leader dies later: it is the followers' crash that stops the writes.
    let waited = anonymous(true);
    assert!(waited.ends_with(" s after broker N crashed and broker N crashed"), "{waited}");
}
