//! The course: each lesson shows its surprise, and what it says to change ends in green; the commands that teach it.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use campaigns::play::{Game, Played};
use runner::Runner;
use scenarios::internal::{puzzles, units};
use scenarios::{Scenario, course};
use serde_json::{Value, json};

fn play(game: &Game, moves: &[&str]) -> Played {
    game.after(&Vec::from_iter(moves.iter().map(|one| (*one).to_owned()))).unwrap().run().unwrap()
}

fn game(id: &str) -> Game {
    Game::of_lesson(units().unwrap().iter().find(|lesson| lesson.id == id).unwrap()).unwrap()
}

fn steps(played: &Played) -> &[Value] {
    played.run["stage"]["steps"].as_array().unwrap()
}

#[track_caller]
fn assert_green(played: &Played, id: &str) {
    assert!(played.violated.is_empty() && played.missed.is_empty(), "{id}: {:?} {:?}", played.violated, played.missed);
}

#[test]
fn each_lesson_shows_its_surprise_and_passes_after_its_change() {
    for lesson in units().unwrap() {
        let (game, id) = (game(&lesson.id), &lesson.id);
        let Played { run, violated, missed, is_surprise, .. } = play(&game, &[]);
        match &lesson.invariant {
            Some(key) => assert!(violated.iter().any(|title| title == reports::title(key)), "{id}: {violated:?}"),
            None => assert!(violated.is_empty() && !missed.is_empty(), "{id}: {violated:?}"),
        }
        assert_eq!(is_surprise, lesson.expectation.is_some(), "{id}: {missed:?}");
        assert!(lesson.plant.is_some() || violated.len() <= 1, "{id} blames a correct broker for {violated:?}");
        assert_eq!(run["stage"]["anomaly"]["kind"], json!(lesson.shows()), "{id}");
        (0..game.fixes.len()).for_each(|fix| assert_green(&play(&game, &[&format!("fix:{fix}")]), id));
    }
}

#[test]
fn each_puzzle_needs_its_whole_solution_which_fails_against_the_rule() {
    for (id, puzzle) in puzzles().unwrap() {
        let (game, solution) =
            (Game::of_puzzle(&puzzle).unwrap(), Vec::from_iter(puzzle.solution.iter().map(|one| &**one)));
        assert_eq!(play(&game, &solution).is_solved, Some(true), "{id}");
        assert_eq!(play(&game, &solution[1..]).is_solved, Some(false), "{id}");
        assert_green(&play(&game, &[&solution[..], &["fix:0"]].concat()), &id);
        assert!(game.after(&[puzzle.solution, puzzle.others].concat()).is_err(), "{id} allows too many faults");
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the learner saves a file")]
fn a_move_changes_nothing_before_it_and_its_file_replays_without_the_capture() {
    let (game, home) = (game("1"), tempfile::tempdir().unwrap());
    let plain = play(&game, &[]);
    let due = plain.run["stage"]["workload"][0].as_u64().unwrap() + 2_010_000;
    let before = |played| {
        let earlier = steps(played).iter().take_while(|step| step["time"].as_u64() < Some(due));
        Vec::from_iter(earlier.map(|step| (&step["time"], &step["text"])))
    };
    let faults = ["crash", "power_loss", "pause", "cut"].map(|kind| format!("{kind}:broker 1@2010ms+1s"));
    let moves = faults.iter().map(String::as_str).chain(["drop:broker 1>broker 2@2010ms", "send:producer 1@2010ms"]);
    let forks = Vec::from_iter(moves.map(|one| play(&game, &[one])));
    for fork in &forks {
        assert!(20 < before(fork).len() && fork.digest != plain.digest);
        assert_eq!(before(fork), before(&plain), "{:?}", fork.moves);
        std::fs::write(home.path().join("played.toml"), &fork.scenario).unwrap();
        let replayed = trial(&["run", "played.toml", "--keep-going"], home.path());
        assert!(text(&replayed.stdout).contains(&fork.digest), "{}", fork.scenario);
    }
}

#[test]
fn a_dropped_message_never_arrives() {
    let (game, is_it) = (game("D"), |step: &&Value| step["text"] == "Written at offset 1");
    let plain = play(&game, &[]);
    let sent = steps(&plain).iter().find(is_it).unwrap()["time"].as_u64().unwrap();
    let at = sent + 1 - plain.run["stage"]["workload"][0].as_u64().unwrap();
    let dropped = play(&game, &[&format!("drop:broker 1>producer 1@{at}us")]);
    assert_eq!([plain, dropped].map(|run| steps(&run).iter().find(is_it).unwrap()["to"][1].is_null()), [false, true]);
}

#[test]
fn records_that_a_stale_leader_acknowledges_are_marked_as_lost() {
    let played = play(&Game::of_puzzle(&puzzles().unwrap()["P1"]).unwrap(), &["cut:broker 1@2700ms+3s"]);
    assert_eq!(played.run["stage"]["anomaly"]["records"], json!([["D", 3], ["E", 4], ["F", 5], ["G", 6]]));
}

#[test]
fn a_requested_record_is_sent_at_once() {
    for id in ["A", "1"] {
        let played = play(&game(id), &["calm", "send:producer 1@2500ms"]);
        let due = played.run["stage"]["workload"][0].as_u64().unwrap() + 2_500_000;
        let is_it = |step: &&Value| step["kind"] == "send" && step["time"].as_u64().unwrap().abs_diff(due) < 5_000;
        assert_eq!(steps(&played).iter().filter(is_it).count(), 1, "{id}");
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "it is the browser")]
fn the_server_takes_only_moves_and_only_from_its_own_page() {
    use std::io::{BufRead, BufReader, Write};
    let mut command = Command::new(env!("CARGO_BIN_EXE_trial"));
    let mut server = command.args(["lesson", "1", "--live", "--port", "0"]).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let own = line.split('/').nth(2).unwrap();
    let foreign = format!("{own}\r\nOrigin: http://example.org");
    let cases = [
        ("POST /run", own, json!(["calm"]), "200"),
        ("POST /run/P1", own, json!([]), "200"),
        ("POST /run/P1", own, json!(["add:partition"]), "400"),
        ("POST /run/Z", own, json!([]), "404"),
        ("GET /lesson-2.html", own, json!([]), "200"),
        ("GET /", "example.org", json!([]), "403"),
        ("POST /run", &foreign, json!([]), "403"),
        ("GET /../Cargo.toml", own, json!([]), "404"),
        ("POST /run", own, json!(["set:cluster.duration=99h"]), "400"),
        ("POST /run", own, json!(["crash:broker 1 and broker 2@1s+1s"]), "400"),
        ("POST /run", own, json!(["crash:broker 9@1s+1s"]), "400"),
        ("POST /run", own, json!(vec!["calm"; 41]), "400"),
    ];
    let statuses = cases.each_ref().map(|(route, host, moves, _)| {
        let (mut stream, length) = (std::net::TcpStream::connect(own).unwrap(), moves.to_string().len());
        let request = format!("{route} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n{moves}");
        stream.write_all(request.as_bytes()).unwrap();
        BufReader::new(stream).lines().next().unwrap().unwrap().split(' ').nth(1).unwrap().to_owned()
    });
    server.kill().and_then(|()| server.wait()).unwrap();
    assert_eq!(statuses, cases.map(|(.., status)| status));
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
    let output = trial(&["site", "pages", "1", "p1", "--seeds", "1"], home.path());
    assert!(output.status.success(), "{}", text(&output.stderr));
    for page in ["index.html", "lesson-1.html", "lesson-P1.html"] {
        links_lead_somewhere(&home.path().join("pages").join(page));
    }
}

#[test]
fn each_walk_agrees_with_its_runs_and_breaks_the_broker_only_after_a_try() {
    let home = tempfile::tempdir().unwrap();
    for lesson in units().unwrap().iter().filter(|lesson| lesson.plant.is_some()) {
        let output = trial(&["lesson", &lesson.id], home.path());
        assert!(output.status.success(), "{}", text(&output.stderr));
        let is_fixed = |moves: &Vec<toml::Spanned<String>>| moves.iter().any(|one| one.get_ref() == "fix:0");
        let broken = lesson.steps.iter().position(|step| step.moves.as_ref().is_some_and(|moves| !is_fixed(moves)));
        let tried = lesson.steps.iter().position(|step| !step.tries.is_empty());
        assert!(lesson.steps[0].moves.is_some() && Some(0) < tried && tried < broken, "{}", lesson.id);
    }
}

/// The examples of `docs/teaching.md`, in the folders `mine/acks` and `mine/loss`.
#[allow(clippy::disallowed_methods, reason = "it is the teacher")]
fn write_own_course(home: &Path, from: &str, to: &str) {
    let page = include_str!("../../../docs/teaching.md");
    let blocks = Vec::from_iter(page.split("```toml\n").skip(1).map(|rest| rest.split("```").next().unwrap()));
    let topic = "name = \"orders\"\n";
    let scenario = course().unwrap()[0].scenario.replace(topic, &format!("{topic}assignment = [[1, 2, 3]]\n"));
    let files = [
        ("mine/acks/lesson.toml", blocks[..2].concat()),
        ("mine/acks/scenario.toml", scenario),
        ("mine/loss/puzzle.toml", blocks[2].into()),
    ];
    assert!(files.iter().any(|(_, content)| content.contains(from)), "{from}");
    for (name, content) in files {
        std::fs::create_dir_all(home.join(name).parent().unwrap()).unwrap();
        std::fs::write(home.join(name), content.replacen(from, to, 1)).unwrap();
    }
}

#[test]
fn a_teachers_folder_runs_in_the_terminal_and_joins_the_site_with_its_text_as_text() {
    let home = tempfile::tempdir().unwrap();
    write_own_course(home.path(), "The controller elects a follower.", "</script><img src=x>");
    for arguments in [&["lesson", "mine/acks"][..], &["site", "pages", "7", "mine", "--seeds", "1"]] {
        let output = trial(arguments, home.path());
        assert!(output.status.success(), "{}", text(&output.stderr));
    }
    let read = |name: &str| std::fs::read_to_string(home.path().join("pages").join(name)).unwrap();
    assert!(["lesson-7.html", "lesson-acks.html", "lesson-loss.html"].iter().all(|to| read("index.html").contains(to)));
    assert!(read("lesson-acks.html").contains("&lt;img src=x&gt;") && !read("lesson-acks.html").contains("<img"));
    links_lead_somewhere(&home.path().join("pages/lesson-loss.html"));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "it is the teacher")]
fn a_lab_joins_the_site_without_its_solutions() {
    let (home, lab) = (tempfile::tempdir().unwrap(), concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/labs/05-log"));
    let output = trial(&["site", "pages", "L1", lab], home.path());
    assert!(output.status.success(), "{}", text(&output.stderr));
    let read = |name: &str| std::fs::read_to_string(home.path().join("pages").join(name)).unwrap();
    assert!(["lesson-L1.html", "lesson-05-log.html"].iter().all(|to| read("index.html").contains(to)));
    assert!(read("lesson-L1.html").contains("trial lab start 1 my-solution --language go"));
    let own = read("lesson-05-log.html");
    assert!(own.contains("trial lab start ./05-log my-solution") && !own.contains("impl Log for FileLog"));
    links_lead_somewhere(&home.path().join("pages/lesson-L1.html"));
}

#[test]
fn a_mistake_in_a_teachers_folder_is_shown_at_its_line() {
    let cases = [
        ("broker 1 appends A", "broker 1 appends AA", "lesson.toml:16:7: this does not happen"),
        ("broker 2 appends A", "producer 1 sends A", "lesson.toml:17:12: this has already happened"),
        ("crash:broker 1@2500ms", "crash:broker 9@2500ms", "lesson.toml:22:10: "),
        ("\"roles\"", "\"rules\"", "lesson.toml:18:"),
        ("cut:broker 1@", "cut:broker 3@", "puzzle.toml:8:1: these moves do not violate"),
        ("producers.0.acks=1", "producers.0.acks=7", "puzzle.toml:5:1: "),
    ];
    for (from, to, expected) in cases {
        let home = tempfile::tempdir().unwrap();
        write_own_course(home.path(), from, to);
        let output = trial(&["lesson", "mine", "--live", "--port", "0"], home.path());
        assert_eq!(output.status.code(), Some(2));
        assert!(text(&output.stderr).contains(expected), "{}", text(&output.stderr));
    }
}

#[test]
fn a_learner_can_add_a_consumer_and_a_partition() {
    let played = play(&game("D"), &["calm", "fix:0", "add:partition", "add:consumer@2s"]);
    assert_green(&played, "D");
    let has = |words: &str| steps(&played).iter().any(|step| step["text"].as_str().unwrap().contains(words));
    assert!(has("consumer 2 reads A") && has("to orders/1"));
}

/// Every link of a page is relative, and there is a file behind it.
fn links_lead_somewhere(page: &Path) {
    let html = std::fs::read_to_string(page).unwrap();
    let links = ["href=\"", "src=\""].into_iter().flat_map(|attribute| html.split(attribute).skip(1));
    let links: Vec<&str> = links.filter_map(|rest| rest.split('"').next()).filter(|link| *link != "data:,").collect();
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
