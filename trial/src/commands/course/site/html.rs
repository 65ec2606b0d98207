//! The pages of the course: plain HTML that says everything without script.

use std::fmt::Write;

use scenarios::{Lesson, LineChange};

use super::strip::{highest, strip};
use super::{Page, Shown};
use crate::commands::course::clock;

/// The list of lessons.
pub(super) fn index(lessons: &[(usize, &Lesson)]) -> String {
    let mut html = head("Lessons on distributed logs");
    html.push_str(
        "<header><h1>What can you rely on?</h1>\n<p class=\"lead\">Lessons on distributed logs such as Apache Kafka. Each one asks a question. \
         Say what you expect, see what a cluster does, change one line, and compare.</p></header>\n<ol class=\"lessons\">\n",
    );
    for (number, lesson) in lessons {
        let _ = writeln!(
            html,
            "<li><a data-number=\"{number}\" href=\"lesson-{number}.html\">{}</a></li>",
            escape(&lesson.title)
        );
    }
    html.push_str(
        "</ol>\n<p class=\"small\">The brokers run their production code, on a simulated network and simulated disks. \
         Every run was recorded in advance and can be repeated exactly.</p>\n",
    );
    html + FOOT
}

/// A lesson with its runs. `lessons` are all that the site has, for the way on.
pub(super) fn lesson(number: usize, lesson: &Lesson, shown: &[Shown], lessons: &[(usize, &Lesson)]) -> String {
    let mut html = head(&lesson.title);
    let _ = write!(
        html,
        "<nav><a href=\"index.html\">All lessons</a> <span>Lesson {number}</span></nav>\n<header><h1>{}</h1>\n{}</header>\n",
        escape(&lesson.title),
        paragraphs(&lesson.question, "lead")
    );
    choices(&mut html, lesson);
    html.push_str("<div id=\"after\">\n<section aria-labelledby=\"runs\"><h2 id=\"runs\">What happened</h2>\n");
    controls(&mut html, lesson, shown);
    for shown in shown {
        for (place, (change, after)) in lesson.changes.iter().zip(&shown.after).enumerate() {
            let _ = writeln!(html, "<div class=\"pair\" data-seed=\"{}\" data-change=\"{place}\">", shown.seed);
            pair(&mut html, lesson, change, [&shown.before, after]);
            html.push_str("</div>\n");
        }
    }
    html.push_str(&legend(lesson));
    let _ = write!(html, "</section>\n<section><h2>Why</h2>\n{}</section>\n", paragraphs(&lesson.explanation, ""));
    practice(&mut html, lesson);
    let _ = write!(
        html,
        "<details class=\"scenario\"><summary>The scenario</summary>\n<pre><code>{}</code></pre>\n\
         <p>If you have <code>trial</code> installed, <code>trial lesson {number}</code> runs it and gives you a copy to edit.</p></details>\n</div>\n",
        marked(lesson)
    );
    let next = lessons.iter().find(|(other, _)| number < *other);
    if let Some((next, lesson)) = next {
        let _ = writeln!(
            html,
            "<nav class=\"next\"><a href=\"lesson-{next}.html\">Next: {}</a></nav>",
            escape(&lesson.title)
        );
    }
    html + "<script src=\"script.js\"></script>\n" + FOOT
}

fn head(title: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><title>{}</title>\n\
         <link rel=\"stylesheet\" href=\"style.css\">\n</head><body><main>\n",
        escape(title)
    )
}

const FOOT: &str = "</main></body></html>\n";

/// Each answer opens to what there is to say about it: with the keyboard, and without script.
fn choices(html: &mut String, lesson: &Lesson) {
    html.push_str("<section aria-labelledby=\"ask\"><h2 id=\"ask\">What do you expect?</h2>\n<div id=\"choices\">\n");
    for choice in &lesson.choices {
        let (class, word) = if choice.is_right { ("right", "Right.") } else { ("wrong", "No.") };
        let feedback = choice.feedback.trim_start_matches("Right: ").trim_start_matches("Right, ");
        let _ = writeln!(
            html,
            "<details class=\"{class}\" name=\"choice\"><summary>{}</summary><p><b>{word}</b> {}</p></details>",
            inline(&choice.text),
            inline(&sentence(feedback))
        );
    }
    html.push_str("</div>\n</section>\n");
}

/// Which seed and which change: only where there is something to choose.
fn controls(html: &mut String, lesson: &Lesson, shown: &[Shown]) {
    html.push_str("<form id=\"controls\" hidden>\n");
    let mut select = |name: &str, label: &str, options: Vec<String>| {
        if options.len() < 2 {
            return;
        }
        let _ = write!(html, "<label>{label} <select name=\"{name}\">");
        options.iter().for_each(|option| html.push_str(option));
        html.push_str("</select></label>\n");
    };
    let option = |value: String, text: String| format!("<option value=\"{value}\">{}</option>", escape(&text));
    select(
        "seed",
        "Run with",
        shown.iter().map(|one| option(one.seed.to_string(), format!("seed {}", one.seed))).collect(),
    );
    let changes = lesson.changes.iter().enumerate();
    select(
        "change",
        "Change",
        changes.map(|(place, change)| option(place.to_string(), change.becomes.clone())).collect(),
    );
    html.push_str("</form>\n");
}

fn pair(html: &mut String, lesson: &Lesson, change: &LineChange, runs: [&Page; 2]) {
    let top = runs.iter().map(|run| highest(&run.played, lesson)).max().unwrap_or(0);
    let [before, after] = runs;
    let line = format!("<code>{}</code>", escape(&change.line));
    let becomes =
        format!("<del><code>{}</code></del> <ins><code>{}</code></ins>", escape(&change.line), escape(&change.becomes));
    run(html, lesson, before, top, &line, "");
    run(html, lesson, after, top, &becomes, &format!("{} {}", change.why, change.seen));
}

fn run(html: &mut String, lesson: &Lesson, run: &Page, top: usize, line: &str, seen: &str) {
    let Page { played, link } = run;
    let class = if played.is_green() { "kept" } else { "violated" };
    let _ = write!(
        html,
        "<article class=\"run {class}\"><h3>{line}</h3>\n<p class=\"number\"><b>{}</b> {}</p>\n{}\n",
        played.number(lesson.number.count),
        escape(&lesson.number.what),
        strip(played, lesson, top)
    );
    let verdict = played.finding(lesson).unwrap_or_else(|| "As expected, and every invariant is kept.".to_owned());
    let _ = writeln!(html, "<p class=\"verdict\">{}</p>", escape(&verdict));
    let what = if seen.is_empty() { "This run, event by event" } else { "Both runs, event by event" };
    if !seen.is_empty() {
        let _ = writeln!(html, "<p>{}</p>", inline(seen));
    }
    html.push_str("<ol class=\"moments\">");
    for moment in played.timeline() {
        let _ = write!(html, "<li><time>{}</time> {}</li>", clock(moment.at), escape(&moment.what));
    }
    let _ = write!(
        html,
        "</ol>\n<p class=\"small\">{} records acknowledged. <a href=\"{}\">{what}</a></p></article>\n",
        played.run().stats.acknowledged,
        escape(link)
    );
}

fn legend(lesson: &Lesson) -> String {
    let counted = match lesson.number.count {
        scenarios::Counted::Silence | scenarios::Counted::Redelivered => String::new(),
        _ => format!("<i class=\"counted\"></i>{} ", escape(&lesson.number.what)),
    };
    format!(
        "<p class=\"small legend\"><i class=\"fine\"></i>records acknowledged {counted}<i class=\"fault\"></i>a fault is active</p>\n"
    )
}

/// What to take home: the guarantee, settings, where it has happened.
fn practice(html: &mut String, lesson: &Lesson) {
    let _ = write!(html, "<section><h2>Remember</h2>\n<p class=\"guarantee\">{}</p>\n", inline(&lesson.guarantee));
    if let Some(invariant) = &lesson.invariant {
        let _ = writeln!(html, "<p>Every run checks this with the invariant <i>{}</i>.</p>", escape(invariant));
    }
    if !lesson.settings.is_empty() {
        html.push_str("<h3>In your own cluster</h3>\n<dl>");
        for advice in &lesson.settings {
            let _ = write!(html, "<dt><code>{}</code></dt><dd>{}</dd>", escape(&advice.name), inline(&advice.text));
        }
        html.push_str("</dl>\n");
    }
    if let (Some(incident), Some(source)) = (&lesson.incident, &lesson.source) {
        let _ = write!(
            html,
            "<h3>In practice</h3>\n{}<p class=\"small\">{}</p>\n",
            paragraphs(incident, ""),
            escape(source)
        );
    }
    html.push_str("</section>\n");
}

/// The scenario with the lines marked that are to be changed.
fn marked(lesson: &Lesson) -> String {
    let mut text = escape(&lesson.scenario);
    for change in &lesson.changes {
        let line = escape(&change.line);
        text = text.replacen(&line, &format!("<mark>{line}</mark>"), 1);
    }
    text
}

fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

fn paragraphs(text: &str, class: &str) -> String {
    let class = if class.is_empty() { String::new() } else { format!(" class=\"{class}\"") };
    text.trim().split("\n\n").map(|paragraph| format!("<p{class}>{}</p>\n", inline(paragraph))).collect()
}

/// Running text: `` `code` `` and `*stress*`.
fn inline(text: &str) -> String {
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
    wrap(wrap(escape(text), '`', "code"), '*', "em")
}

pub(super) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
