//! The pages of the course. Each is one file, and has its text without script too.

use campaigns::play::{Game, SETTINGS};
use maud::{Markup, PreEscaped, html};
use page::escape;
use reports::internal::{GAME_SCRIPT, STAGE_STYLE};
use scenarios::Spec;
use scenarios::internal::{Puzzle, Unit, puzzles, units};

use super::recorded::Recorded;
use super::{LessonRun, clock};

/// The heading of each part, and the id and title of its pages.
type Contents = [(&'static str, Vec<(String, String)>); 3];

/// The other pages of a site.
#[derive(Default)]
pub(super) struct Links {
    pub(super) has_index: bool,
    pub(super) next: Option<(String, String)>,
    pub(super) report: Option<String>,
}

pub(super) fn contents() -> miette::Result<Contents> {
    let lessons = units()?.into_iter().map(|lesson| (lesson.id, lesson.title));
    let (numbered, lettered) = lessons.partition(|(id, _)| id.parse::<u8>().is_ok());
    let puzzles = puzzles()?.into_iter().map(|(id, puzzle)| (id, puzzle.title)).collect();
    Ok([("How a replicated log works", lettered), ("What you can rely on", numbered), ("Puzzles", puzzles)])
}

pub(super) fn file(id: &str) -> String {
    format!("lesson-{id}.html")
}

pub(super) fn index(contents: &Contents) -> String {
    let body = html! {
        p.lead { "Watch the records of a system like Apache Kafka, break it, and find the rule that protects it." }
        @for (heading, pages) in contents.iter().filter(|(_, pages)| !pages.is_empty()) {
            h2 { (heading) }
            ol.lessons { @for (id, title) in pages { li { a data-number=(id) href=(file(id)) { (title) } } } }
        }
        p.small {
            "The brokers run their production code, on a simulated network and simulated disks. "
            "Every run was recorded in advance and can be repeated exactly."
        }
    };
    document("", "Lessons on distributed logs", body, &Links::default())
}

/// What `game.js` fills. Without `recorded` runs it asks its server.
pub(super) fn stage(game: &Game, seeds: &[u64], recorded: Option<&Recorded>) -> Markup {
    let fixes = Vec::from_iter(game.fixes.iter().map(|(label, _)| label));
    let (faults, seeds) = (game.faults_max, Vec::from_iter(seeds.iter().filter(|seed| **seed != game.seed)));
    let data = serde_json::json!({
        "fixes": fixes, "faults": faults, "seeds": seeds, "settings": SETTINGS, "recorded": recorded,
    });
    html! {
        div #game {}
        noscript { p { "The stage needs JavaScript." } }
        script #data type="application/json" { (PreEscaped(data.to_string().replace('<', "\\u003c"))) }
        script type="module" { (PreEscaped(GAME_SCRIPT)) }
    }
}

/// `runs` are the lesson's as it is and with each change, or none.
pub(super) fn lesson(lesson: &Unit, stage: Markup, runs: &[LessonRun], links: &Links) -> String {
    let body = html! {
        (paragraphs(&lesson.question, Some("lead")))
        section { h2 { "What do you expect?" } div #choices { (choices(lesson)) } }
        div #after {
            section { h2 { "What happened" } (stage) }
            section { h2 { "Why" } (paragraphs(&lesson.explanation, None)) }
            div.pair { @for one in runs { (run(lesson, one)) } }
            @for change in &lesson.changes {
                p { b { "With the change: " } (inline(&change.why)) " " (inline(&change.seen)) }
            }
            @if let Some(report) = &links.report { p.small { a href=(report) { "The full report of the first run" } } }
            section { h2 { "Remember" } (practice(lesson)) }
            details.scenario { summary { "The scenario" } pre { code { (marked(lesson)) } } }
        }
    };
    document(&lesson.id, &lesson.title, body, links)
}

pub(super) fn puzzle(id: &str, puzzle: &Puzzle, stage: Markup, links: &Links) -> String {
    let body = html! {
        (paragraphs(&puzzle.task, Some("lead")))
        p { "You win if the run violates the invariant " i { (reports::title(&puzzle.goal.invariant)) } "." }
        details { summary { "A hint" } (paragraphs(&puzzle.hint, None)) }
        (stage)
    };
    document(id, &puzzle.title, body, links)
}

pub(super) fn scenario(scenario: &Spec, stage: Markup) -> String {
    document("", &scenario.title, html! { p { (scenario.teaches) } (stage) }, &Links::default())
}

fn document(id: &str, title: &str, body: Markup, links: &Links) -> String {
    let styles = [page::BASE_STYLE, STAGE_STYLE, include_str!("style.css")];
    let head = html! { link rel="icon" href="data:,"; style { (PreEscaped(styles.concat())) } };
    let body = html! {
        main {
            @if links.has_index { nav { a href="index.html" { "All lessons" } " " span { "Lesson " (id) } } }
            h1 { (title) }
            (body)
            @if links.has_index {
                p.small { "With " code { "trial lesson " (id) " --live" } " you can make any move at any moment." }
            }
            @if let Some((id, title)) = &links.next { nav.next { a href=(file(id)) { "Next: " (title) } } }
        }
    };
    page::document(title, head, body)
}

/// Each answer opens to what there is to say about it: with the keyboard, and without script.
fn choices(lesson: &Unit) -> Markup {
    html! {
        @for choice in &lesson.choices {
            @let (class, word) = if choice.is_right { ("right", "Right.") } else { ("wrong", "No.") };
            @let feedback = choice.feedback.trim_start_matches("Right: ").trim_start_matches("Right, ");
            details class=(class) name="choice" {
                summary { (inline(&choice.text)) }
                p { b { (word) } " " (inline(&sentence(feedback))) }
            }
        }
    }
}

fn run(lesson: &Unit, played: &LessonRun) -> Markup {
    let class = if played.is_green() { "kept" } else { "violated" };
    let verdict = played.finding(lesson).unwrap_or_else(|| "As expected, and every invariant is kept.".to_owned());
    html! {
        article.run.(class) {
            h3 { @if lesson.plant.is_some() { (sentence(&played.line)) } @else { code { (played.line) } } }
            @if let Some(number) = &lesson.number { p.number { b { (played.number(number.count)) } " " (number.what) } }
            p.verdict { (verdict) }
            ol.moments { @for moment in played.timeline() { li { time { (clock(moment.at)) } " " (moment.what) } } }
        }
    }
}

/// What to take home: the guarantee, settings, where it has happened.
fn practice(lesson: &Unit) -> Markup {
    html! {
        p.guarantee { (inline(&lesson.guarantee)) }
        @if let Some(name) = &lesson.invariant {
            p { "Every run checks this with the invariant " i { (reports::title(name)) } "." }
        }
        @if !lesson.settings.is_empty() {
            h3 { "In your own cluster" }
            dl { @for advice in &lesson.settings { dt { code { (advice.name) } } dd { (inline(&advice.text)) } } }
        }
        @if let (Some(incident), Some(source)) = (&lesson.incident, &lesson.source) {
            h3 { "In practice" } (paragraphs(incident, None)) p.small { (source) }
        }
    }
}

/// The scenario with the lines marked that are to be changed.
fn marked(lesson: &Unit) -> Markup {
    let mut text = escape(&lesson.scenario);
    for change in &lesson.changes {
        let line = escape(&change.line);
        text = text.replacen(&line, &format!("<mark>{line}</mark>"), 1);
    }
    PreEscaped(text)
}

fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

fn paragraphs(text: &str, class: Option<&str>) -> Markup {
    html! { @for paragraph in text.trim().split("\n\n") { p class=[class] { (inline(paragraph)) } } }
}

/// Running text: `` `code` `` and `*stress*`.
fn inline(text: &str) -> Markup {
    let wrap = |text: String, sign: char, tag: &str| {
        let mut html = String::new();
        for (place, part) in text.split(sign).enumerate() {
            match place % 2 {
                0 => html.push_str(part),
                _ => html.push_str(&format!("<{tag}>{part}</{tag}>")),
            }
        }
        html
    };
    PreEscaped(wrap(wrap(escape(text), '`', "code"), '*', "em"))
}
