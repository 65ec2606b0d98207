//! `trial lesson`: a question, a prediction, a run; the surprise, a line to change, and both runs side by side.

use std::fmt::Write;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use campaigns::play::{Game, Player, Walk};
use clap::Args;
use scenarios::LineChange;
use scenarios::internal::{Unit, WalkStep, kafka_differences};

use super::contents::{Content, Course, Page};
use super::html::{self, Links, Runs};
use super::live::Served;
use super::recorded::Recorded;
use super::{LessonRun, browser, clock, comparison, letters, live, play};
use crate::commands::{Exit, print, program, write_file, write_report};

#[derive(Args)]
pub(crate) struct Arguments {
    /// A letter or number, a puzzle such as P1, a lab such as L1, or a folder with your own; without it, the lessons
    /// are listed
    #[arg(value_name = "LESSON")]
    number: Option<String>,
    /// The seed [default: the lesson's first]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Serve the whole course to a browser, where you can add faults and change settings
    #[arg(long)]
    live: bool,
    #[command(flatten)]
    serving: live::Serving,
    /// The folder for the scenario and the reports
    #[arg(long, value_name = "DIR", default_value = "runs")]
    out: PathBuf,
}

pub(crate) fn lesson(arguments: &Arguments) -> miette::Result<Exit> {
    let mut course = Course::built_in()?;
    let places = arguments.number.as_deref().map(|name| course.select(name)).transpose()?.unwrap_or_default();
    let first = places.first().copied().filter(|_| places.len() == 1);
    let page = first.map(|place| (&course.pages[place], course.pages.get(place + 1)));
    match page {
        Some((page @ Page { content: Content::Lesson(lesson), .. }, next)) if !arguments.live => {
            let next = next.filter(|next| matches!(next.content, Content::Lesson(_)));
            return teach(lesson, (page, next), arguments);
        }
        Some((Page { content: Content::Lab(lab), .. }, _)) if !arguments.live => {
            print(&format!("{}\n`{} lab` says how to begin.\n", lab.instructions, program()));
            return Ok(Exit::AsExpected);
        }
        None if !arguments.live => return list(&course),
        _ => {}
    }
    // A teacher learns of a mistake now, and not from a learner.
    let mut player = Player::default();
    for page in course.pages.iter().filter(|page| page.folder.is_some()) {
        match &page.content {
            Content::Lesson(lesson) => _ = Walk::of(lesson, &mut player)?,
            Content::Puzzle(puzzle) => player.check_puzzle(puzzle)?,
            Content::Lab(_) => {}
        }
    }
    drop(player);
    arguments.serving.serve(Served::Course { course, first, seed: arguments.seed })
}

/// `trial lessons`.
pub(crate) fn lessons() -> miette::Result<Exit> {
    list(&Course::built_in()?)
}

fn list(course: &Course) -> miette::Result<Exit> {
    let (program, titles) = (program(), course.titles());
    print(&format!("{titles}\n\nstart      {program} lesson --live, or {program} lesson 1 if you know Kafka\n"));
    print(&format!("scenarios  {program} scenarios [WORDS] lists the catalogue, by theme\n"));
    Ok(Exit::AsExpected)
}

/// `pages` are the lesson's own and the next lesson's.
fn teach(lesson: &Unit, pages: (&Page, Option<&Page>), arguments: &Arguments) -> miette::Result<Exit> {
    let (seed, folder) =
        (arguments.seed.unwrap_or(lesson.seeds[0]), arguments.out.join(format!("lesson-{}", lesson.id)));
    let (game, mut player) = (Game { seed, ..Game::of_lesson(lesson)? }, Player::default());
    let walk = Walk::of(lesson, &mut player)?;
    print(&format!("Lesson {}: {}\n\n", lesson.id, lesson.title));
    // A step with tries needs the browser.
    let asked = lesson.steps.iter().position(|step| step.asks).map_or(lesson.steps.len(), |place| place + 1);
    let (earlier, later) = lesson.steps.split_at(asked);
    let narrate = |steps: &[WalkStep]| {
        let told = steps.iter().filter(|step| step.tries.is_empty());
        String::from_iter(told.map(|step| wrapped(&step.says, "  - ") + "\n"))
            + if steps.is_empty() { "" } else { "\n" }
    };
    print(&format!("{}{}\n\n", narrate(earlier), wrapped(&lesson.question, "")));
    for (letter, choice) in letters().zip(&lesson.choices) {
        print(&format!("  {letter}  {}\n", choice.text));
    }
    let chosen = prediction(lesson.choices.len());

    let file = folder.join("as-it-is.toml");
    write_file(&file, lesson.scenario.as_bytes())?;
    // The reader's own copy: what was changed there stays.
    let own = folder.join("yours.toml");
    if !own.exists() {
        write_file(&own, lesson.scenario.as_bytes())?;
    }
    let before = play(lesson, None, seed, &file.display().to_string())?;
    let report = write_report(&folder.join("as-it-is"), &before.finished)?;
    let began = clock(before.finished.zero().since(model::Time::ZERO));
    print(&format!(
        "\nWhat happened (seed {seed}; times count from the clients' start, which is at {began} in the report)\n\n{}",
        describe(&before, lesson)
    ));
    print(&format!("\n{}\n", answer(lesson, chosen)));
    print(&format!("\n{}{}\n", narrate(later), wrapped(&lesson.explanation, "")));
    print(&format!("\nreport    {}\n", report.display()));
    let stage = html::stage(&game, &Runs::Recorded(Recorded::new(&mut player, &game, &[], 0)?));
    let page = folder.join("lesson.html");
    write_file(&page, html::lesson(lesson, (&walk, stage), &[], &Links::default())?.as_bytes())?;
    print(&format!("stage     {}\n", page.display()));
    if !arguments.serving.no_open && browser::open(&page) {
        print("          opened in your browser\n");
    }

    let mut exit =
        if runner::shows(lesson.invariant.as_deref(), before.run()) { Exit::AsExpected } else { Exit::NotAsExpected };
    if exit != Exit::AsExpected {
        print(&format!("\nThis seed does not show the effect. Try --seed {}.\n", lesson.seeds[0]));
    }
    for change in &lesson.changes {
        exit = exit.max(change_and_compare(lesson, change, &before, &folder)?);
    }
    print(&closing(lesson, &before, &own, pages));
    Ok(exit)
}

/// Shows the line to change, runs it, and shows both runs.
fn change_and_compare(lesson: &Unit, change: &LineChange, before: &LessonRun, folder: &Path) -> miette::Result<Exit> {
    let LineChange { line, becomes, why, seen } = change;
    let task = if lesson.plant.is_some() { "restore the rule" } else { "change one line" };
    print(&format!("\nNow {task}\n\n  - {line}\n  + {becomes}\n\n{}\n", wrapped(why, "")));
    if is_interactive() {
        print("\nPress Enter to run it. ");
        read_line();
    }
    let place = lesson.changes.iter().position(|one| std::ptr::eq(one, change)).unwrap_or(0);
    let name = if place == 0 { "changed".to_owned() } else { format!("changed-{}", place + 1) };
    let file = folder.join(format!("{name}.toml"));
    let after = play(lesson, Some(change), before.run().seed, &file.display().to_string())?;
    write_file(&file, after.text.as_bytes())?;
    write_report(&folder.join(&name), &after.finished)?;
    print(&format!("\nBoth runs\n\n{}\n{}\n", side_by_side(before, &after, lesson), wrapped(seen, "")));
    let page = folder.join(format!("{name}.html"));
    write_file(&page, comparison(before, &after).as_bytes())?;
    print(&format!("\ncompare   {}\n", page.display()));
    Ok(if after.is_green() { Exit::AsExpected } else { Exit::NotAsExpected })
}

fn is_interactive() -> bool {
    std::io::stdin().is_terminal() && std::io::stdout().is_terminal()
}

/// A line from the keyboard; none at its end.
fn read_line() -> Option<String> {
    let mut line = String::new();
    let length = std::io::stdin().read_line(&mut line).ok()?;
    (0 < length).then(|| line.trim().to_lowercase())
}

/// Which choice the reader takes; none if nobody is there to ask, or does not want to say.
fn prediction(count: usize) -> Option<usize> {
    if !is_interactive() {
        return None;
    }
    let letters: Vec<String> = letters().take(count).map(String::from).collect();
    loop {
        print(&format!("\nWhat do you think? ({}) ", letters.join(", ")));
        let line = read_line().filter(|line| !line.is_empty())?;
        let chosen = letters.iter().position(|letter| *letter == line);
        if chosen.is_some() {
            return chosen;
        }
        print(&format!("Type {}, or press Enter to skip the question.", letters.join(" or ")));
    }
}

/// What to say of the prediction, and which answer is right.
fn answer(lesson: &Unit, chosen: Option<usize>) -> String {
    let right = lesson.choices.iter().position(|choice| choice.is_right).unwrap_or(0);
    let choice_at = |place: usize| {
        let letter = letters().nth(place).unwrap_or('?');
        (letter, lesson.choices.get(place).map_or("", |choice| choice.feedback.as_str()))
    };
    let (letter, feedback) = choice_at(right);
    match chosen.filter(|chosen| *chosen != right) {
        Some(chosen) => {
            let (own, why) = choice_at(chosen);
            wrapped(&format!("You said {own}. {why} The answer is {letter}."), "")
        }
        None if chosen.is_some() => wrapped(&format!("You said {letter}. {feedback}"), ""),
        None => wrapped(&format!("The answer is {letter}: {}", lesson.choices[right].text), ""),
    }
}

/// The faults of a run, its measurement and its violations.
fn describe(played: &LessonRun, lesson: &Unit) -> String {
    let mut text = String::new();
    for moment in played.timeline() {
        let _ = writeln!(text, "{:>8}  {}", clock(moment.at), moment.what);
    }
    text.extend((!text.is_empty()).then_some('\n'));
    text.extend(lesson.number.iter().map(|number| format!("{:>8}  {}\n", played.number(number.count), number.what)));
    let _ = writeln!(text, "{:>8}  records acknowledged\n", played.run().stats.acknowledged);
    if let Some(finding) = played.finding(lesson) {
        let _ = writeln!(text, "{}", wrapped(&finding, if played.has_violation() { "  ! " } else { "  " }));
    }
    text
}

/// A table of two columns.
fn side_by_side(before: &LessonRun, after: &LessonRun, lesson: &Unit) -> String {
    let watched = lesson.invariant.as_deref().map_or("every invariant", reports::title);
    let verdict = |played: &LessonRun| if played.has_violation() { "violated" } else { "kept" }.to_owned();
    let acknowledged = |played: &LessonRun| played.run().stats.acknowledged.to_string();
    let mut rows = vec![
        ("", "before".into(), "after".into()),
        ("records acknowledged", acknowledged(before), acknowledged(after)),
        (watched, verdict(before), verdict(after)),
    ];
    if let Some(number) = &lesson.number {
        rows.insert(1, (&number.what, before.number(number.count), after.number(number.count)));
    }
    let width = rows.iter().map(|(name, ..)| name.chars().count()).max().unwrap_or(0);
    let mut text = format!("  before  {}\n  after   {}\n\n", before.line, after.line);
    for (name, one, other) in &rows {
        let _ = writeln!(text, "  {name:<width$}   {one:<15}  {other}");
    }
    text
}

/// What to keep in mind, and where to go on.
fn closing(lesson: &Unit, played: &LessonRun, file: &Path, (page, next): (&Page, Option<&Page>)) -> String {
    let mut text = format!("\nRemember\n\n{}\n", wrapped(&lesson.guarantee, "  "));
    for advice in &lesson.settings {
        let _ = writeln!(text, "{}", wrapped(&format!("{}: {}", advice.name, advice.text), "  - "));
    }
    if let (Some(incident), Some(source)) = (&lesson.incident, &lesson.source) {
        let _ = writeln!(text, "\nIn practice\n\n{}\n  ({source})", wrapped(incident, "  "));
    }
    let differences = kafka_differences(&played.finished.scenario);
    text.extend((!differences.is_empty()).then_some("\nHow Apache Kafka differs\n\n"));
    text.extend(differences.iter().map(|one| wrapped(one, "  - ") + "\n"));
    let program = program();
    let report = file.with_extension("");
    let plant = lesson.plant.as_ref().map(|bug| format!(" --plant {bug} --keep-going")).unwrap_or_default();
    let _ =
        writeln!(text, "\nyour turn {program} lesson {} --live, or edit {} and run", page.argument(), file.display());
    let _ = writeln!(text, "          {program} run {}{plant} --report {}", file.display(), report.display());
    if let Some(next) = next {
        let _ = writeln!(text, "next      {program} lesson {}    {}", next.argument(), next.title());
    }
    text
}

/// Paragraphs in lines of a width that reads well. The first line begins with `lead`, the others are as far in.
fn wrapped(text: &str, lead: &str) -> String {
    let indent = " ".repeat(lead.chars().count());
    let paragraphs = text.trim().split("\n\n").map(|paragraph| {
        let words: Vec<&str> = paragraph.split_whitespace().collect();
        reports::internal::wrapped(&words.join(" "), lead, &indent)
    });
    paragraphs.collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_wrapped_by_paragraphs() {
        let long = "word ".repeat(30);
        let text = wrapped(&format!("{long}\n\nnext\none"), "- ");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 4);
        assert!(lines[0].starts_with("- word word") && lines[1].starts_with("  word"));
        assert!(lines.iter().all(|line| line.chars().count() <= 100));
        assert_eq!(lines[2..], ["", "- next one"]);
    }
}
