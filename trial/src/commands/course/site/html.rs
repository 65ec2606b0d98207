//! The pages of the course: plain HTML that says everything without script.

use maud::{Markup, PreEscaped, html};
use page::escape;
use scenarios::{Counted, Lesson};

use super::strip::{highest, strip};
use super::{Page, Shown};
use crate::commands::course::clock;

/// The list of lessons.
pub(super) fn index(lessons: &[(usize, &Lesson)]) -> String {
    let body = html! {
        main {
            header {
                h1 { "What can you rely on?" }
                p.lead {
                    "Lessons on distributed logs such as Apache Kafka. Each one asks a question. "
                    "Say what you expect, see what a cluster does, change one line, and compare."
                }
            }
            ol.lessons {
                @for (number, lesson) in lessons {
                    li { a data-number=(number) href={ "lesson-" (number) ".html" } { (lesson.title) } }
                }
            }
            p.small {
                "The brokers run their production code, on a simulated network and simulated disks. "
                "Every run was recorded in advance and can be repeated exactly."
            }
        }
    };
    document("Lessons on distributed logs", body)
}

/// A lesson with its runs. `lessons` are all that the site has, for the link to the next one.
pub(super) fn lesson(number: usize, lesson: &Lesson, shown: &[Shown], lessons: &[(usize, &Lesson)]) -> String {
    let body = html! {
        main {
            nav { a href="index.html" { "All lessons" } " " span { "Lesson " (number) } }
            header { h1 { (lesson.title) } (paragraphs(&lesson.question, Some("lead"))) }
            section aria-labelledby="ask" { h2 #ask { "What do you expect?" } div #choices { (choices(lesson)) } }
            div #after {
                section aria-labelledby="runs" {
                    h2 #runs { "What happened" }
                    (controls(lesson, shown))
                    @for shown in shown { (pairs(lesson, shown)) }
                    (legend(lesson))
                }
                section { h2 { "Why" } (paragraphs(&lesson.explanation, None)) }
                section { h2 { "Remember" } (practice(lesson)) }
                details.scenario {
                    summary { "The scenario" }
                    pre { code { (marked(lesson)) } }
                    p {
                        "If you have " code { "trial" } " installed, " code { "trial lesson " (number) }
                        " runs it and gives you a copy to edit."
                    }
                }
            }
            @if let Some((next, lesson)) = lessons.iter().find(|(other, _)| number < *other) {
                nav.next { a href={ "lesson-" (next) ".html" } { "Next: " (lesson.title) } }
            }
        }
        script src="script.js" {}
    };
    document(&lesson.title, body)
}

fn document(title: &str, body: Markup) -> String {
    page::document(title, html! { link rel="stylesheet" href="style.css"; }, body)
}

/// Each answer opens to what there is to say about it: with the keyboard, and without script.
fn choices(lesson: &Lesson) -> Markup {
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

/// Which seed and which change: only where there is something to choose.
fn controls(lesson: &Lesson, shown: &[Shown]) -> Markup {
    let seeds = html! { @for one in shown { option value=(one.seed) { "seed " (one.seed) } } };
    let changes = lesson.changes.iter().enumerate();
    let changes = html! { @for (place, change) in changes { option value=(place) { (change.becomes) } } };
    html! {
        form #controls hidden {
            @if 1 < shown.len() { label { "Run with " select name="seed" { (seeds) } } }
            @if 1 < lesson.changes.len() { label { "Change " select name="change" { (changes) } } }
        }
    }
}

/// For each change, the runs before and after it.
fn pairs(lesson: &Lesson, shown: &Shown) -> Markup {
    html! {
        @for (place, (change, after)) in lesson.changes.iter().zip(&shown.after).enumerate() {
            @let top = highest(&shown.before.played, lesson).max(highest(&after.played, lesson));
            @let line = html! { code { (change.line) } };
            @let becomes = html! { del { (line) } " " ins { code { (change.becomes) } } };
            div.pair data-seed=(shown.seed) data-change=(place) {
                (run(lesson, &shown.before, top, line, ""))
                (run(lesson, after, top, becomes, &format!("{} {}", change.why, change.seen)))
            }
        }
    }
}

fn run(lesson: &Lesson, run: &Page, top: usize, line: Markup, seen: &str) -> Markup {
    let Page { played, link } = run;
    let class = if played.is_green() { "kept" } else { "violated" };
    let verdict = played.finding(lesson).unwrap_or_else(|| "As expected, and every invariant is kept.".to_owned());
    let what = if seen.is_empty() { "This run, event by event" } else { "Both runs, event by event" };
    html! {
        article.run.(class) {
            h3 { (line) }
            p.number { b { (played.number(lesson.number.count)) } " " (lesson.number.what) }
            (PreEscaped(strip(played, lesson, top)))
            p.verdict { (verdict) }
            @if !seen.is_empty() { p { (inline(seen)) } }
            ol.moments { @for moment in played.timeline() { li { time { (clock(moment.at)) } " " (moment.what) } } }
            p.small { (played.run().stats.acknowledged) " records acknowledged. " a href=(link) { (what) } }
        }
    }
}

fn legend(lesson: &Lesson) -> Markup {
    let is_drawn = !matches!(lesson.number.count, Counted::Silence | Counted::Redelivered);
    html! {
        p.small.legend {
            i.fine {} "records acknowledged "
            @if is_drawn { i.counted {} (lesson.number.what) " " }
            i.fault {} "a fault is active"
        }
    }
}

/// What to take home: the guarantee, settings, where it has happened.
fn practice(lesson: &Lesson) -> Markup {
    html! {
        p.guarantee { (inline(&lesson.guarantee)) }
        @if let Some(name) = &lesson.invariant { p { "Every run checks this with the invariant " i { (name) } "." } }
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
fn marked(lesson: &Lesson) -> Markup {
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
