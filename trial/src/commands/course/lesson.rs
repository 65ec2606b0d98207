//! `trial lesson`: a question, a prediction, a run; the surprise, a line to change, and both runs side by side.

use std::fmt::Write;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap::Args;
use miette::miette;
use scenarios::{Counted, Lesson, LineChange, course};

use super::{LessonRun, browser, clock, comparison, letters, play};
use crate::commands::{Exit, print, program, write_file, write_report};

/// Lines of running text are no longer than this.
const WIDTH: usize = 92;

/// Parts of a run in a line of text.
const SLOTS: usize = 60;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The lesson's number; without it, the lessons are listed
    #[arg(value_name = "NUMBER")]
    number: Option<String>,
    /// The seed [default: the lesson's first]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Do not open the reports in a browser
    #[arg(long)]
    no_open: bool,
    /// The folder for the scenario and the reports
    #[arg(long, value_name = "DIR", default_value = "runs")]
    out: PathBuf,
}

pub(crate) fn lesson(arguments: &Arguments) -> miette::Result<Exit> {
    let lessons = course()?;
    let Some(number) = &arguments.number else { return list(&lessons) };
    let place = number.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
    let Some((place, lesson)) = place.and_then(|place| Some((place, lessons.get(place)?))) else {
        return Err(miette!(
            help = titles(&lessons),
            "there is no lesson {number}: the lessons are numbered 1 to {}",
            lessons.len()
        ));
    };
    let next = lessons.get(place + 1).map(|next| (place + 2, next));
    teach(lesson, place + 1, lessons.len(), next, arguments)
}

/// `trial lessons`.
pub(crate) fn lessons() -> miette::Result<Exit> {
    list(&course()?)
}

fn list(lessons: &[Lesson]) -> miette::Result<Exit> {
    let program = program();
    print(&format!(
        "{}\n\nstart      {program} lesson 1\nscenarios  {program} scenarios [WORDS] lists the catalogue, by theme\n",
        titles(lessons)
    ));
    Ok(Exit::AsExpected)
}

fn titles(lessons: &[Lesson]) -> String {
    let lines = (1..).zip(lessons).map(|(number, lesson)| format!("{number:>4}  {}", lesson.title));
    format!("Lessons\n{}", lines.collect::<Vec<_>>().join("\n"))
}

fn teach(
    lesson: &Lesson,
    number: usize,
    count: usize,
    next: Option<(usize, &Lesson)>,
    arguments: &Arguments,
) -> miette::Result<Exit> {
    let seed = arguments.seed.or(lesson.seeds.first().copied()).unwrap_or(crate::commands::run::SEED_DEFAULT);
    let folder = arguments.out.join(format!("lesson-{number}"));
    print(&format!("Lesson {number} of {count}: {}\n\n{}\n", lesson.title, wrapped(&lesson.question, "")));
    print("\n");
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
    print(&format!("\n{}\n", wrapped(&lesson.explanation, "")));
    print(&format!("\nreport    {}\n", report.display()));
    if !arguments.no_open && browser::open(&report) {
        print("          opened in your browser\n");
    }

    let mut exit = if trial::shows_surprise(lesson, before.run()) { Exit::AsExpected } else { Exit::NotAsExpected };
    if exit != Exit::AsExpected {
        print(&format!("\nThis seed does not show the effect. Try --seed {}.\n", lesson.seeds[0]));
    }
    for change in &lesson.changes {
        exit = exit.max(change_and_compare(lesson, change, &before, &folder, arguments)?);
    }
    print(&closing(lesson, &own, next));
    Ok(exit)
}

/// Shows the line to change, runs it, and shows both runs.
fn change_and_compare(
    lesson: &Lesson,
    change: &LineChange,
    before: &LessonRun,
    folder: &Path,
    arguments: &Arguments,
) -> miette::Result<Exit> {
    let LineChange { line, becomes, why, seen } = change;
    print(&format!("\nNow change one line\n\n  - {line}\n  + {becomes}\n\n{}\n", wrapped(why, "")));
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
    if !arguments.no_open {
        browser::open(&page);
    }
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
fn answer(lesson: &Lesson, chosen: Option<usize>) -> String {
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
fn describe(played: &LessonRun, lesson: &Lesson) -> String {
    let mut text = String::new();
    for moment in played.timeline() {
        let _ = writeln!(text, "{:>8}  {}", clock(moment.at), moment.what);
    }
    let _ = writeln!(
        text,
        "{}{:>8}  {}",
        if text.is_empty() { "" } else { "\n" },
        number(played, lesson),
        lesson.number.what
    );
    let _ = writeln!(text, "{:>8}  acknowledged in total\n", played.run().stats.acknowledged);
    if let Some(finding) = played.finding(lesson) {
        let _ = writeln!(text, "{}", wrapped(&finding, "  ! "));
    }
    text
}

fn number(played: &LessonRun, lesson: &Lesson) -> String {
    played.number(lesson.number.count)
}

/// A table of two columns, and a strip of each run.
fn side_by_side(before: &LessonRun, after: &LessonRun, lesson: &Lesson) -> String {
    let (watched, kept, violated) = match &lesson.invariant {
        Some(invariant) => (reports::title(invariant), "kept", "violated"),
        None => ("the run", "as expected", "not as expected"),
    };
    let verdict = |played: &LessonRun| if played.is_green() { kept } else { violated }.to_owned();
    let acknowledged = |played: &LessonRun| played.run().stats.acknowledged.to_string();
    let rows = [
        ("", "before".into(), "after".into()),
        (&*lesson.number.what, number(before, lesson), number(after, lesson)),
        ("acknowledged in total", acknowledged(before), acknowledged(after)),
        (watched, verdict(before), verdict(after)),
    ];
    let width = rows.iter().map(|(name, ..)| name.chars().count()).max().unwrap_or(0);
    let mut text = format!("  before  {}\n  after   {}\n\n", before.line, after.line);
    for (name, one, other) in &rows {
        let _ = writeln!(text, "  {name:<width$}   {one:<15}  {other}");
    }
    let slot = before.run().scenario.length() / SLOTS as u32;
    let _ = writeln!(text, "\n  before  {}\n  after   {}", strip(before, lesson), strip(after, lesson));
    let counted = match lesson.number.count {
        Counted::Silence | Counted::Redelivered => String::new(),
        _ => format!(", x {}", lesson.number.what),
    };
    let _ = writeln!(text, "  each character is {} ms: = acknowledged{counted}, . no writes", slot.as_millis());
    text
}

/// A run as a line of signs, one for each part of its time.
fn strip(played: &LessonRun, lesson: &Lesson) -> String {
    let slots = played.slots(lesson.number.count, SLOTS);
    let sign = |slot: super::Slot| match (slot.acknowledged, slot.counted) {
        (0, _) => '.',
        (_, 0) => '=',
        _ => 'x',
    };
    slots.into_iter().map(sign).collect()
}

/// What to keep in mind, and where to go on.
fn closing(lesson: &Lesson, file: &Path, next: Option<(usize, &Lesson)>) -> String {
    let mut text = format!("\nRemember\n\n{}\n", wrapped(&lesson.guarantee, "  "));
    for advice in &lesson.settings {
        let _ = writeln!(text, "{}", wrapped(&format!("{}: {}", advice.name, advice.text), "  - "));
    }
    if let (Some(incident), Some(source)) = (&lesson.incident, &lesson.source) {
        let _ = writeln!(text, "\nIn practice\n\n{}\n  ({source})", wrapped(incident, "  "));
    }
    let program = program();
    let report = file.with_extension("");
    let _ = writeln!(text, "\nyour turn edit {}, then run", file.display());
    let _ = writeln!(text, "          {program} run {} --report {}", file.display(), report.display());
    if let Some((number, next)) = next {
        let _ = writeln!(text, "next      {program} lesson {number}    {}", next.title);
    }
    text
}

/// Paragraphs in lines of a width that reads well. The first line begins with `lead`, the others are as far in.
fn wrapped(text: &str, lead: &str) -> String {
    let indent = " ".repeat(lead.chars().count());
    let paragraphs = text.trim().split("\n\n").map(|paragraph| {
        let mut lines = vec![lead.to_owned()];
        for word in paragraph.split_whitespace() {
            let last = lines.last_mut().filter(|line| line.chars().count() + 1 + word.chars().count() <= WIDTH);
            match last {
                Some(line) if line.trim().is_empty() || line == lead => line.push_str(word),
                Some(line) => {
                    line.push(' ');
                    line.push_str(word);
                }
                None => lines.push(format!("{indent}{word}")),
            }
        }
        lines.join("\n")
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
        assert!(lines.iter().all(|line| line.chars().count() <= WIDTH));
        assert_eq!(lines[2..], ["", "- next one"]);
    }
}
