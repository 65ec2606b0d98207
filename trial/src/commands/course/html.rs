//! The pages of the course. Each is one file, and has its text without script too.

use campaigns::play::{Game, SETTINGS, Walk};
use maud::{Markup, PreEscaped, html};
use page::escape;
use reports::internal::{GAME_SCRIPT, PROGRESS_SCRIPT, STAGE_STYLE};
use scenarios::Spec;
use scenarios::internal::{Lab, Puzzle, Unit, kafka_differences};

use super::contents::{Content, Course, Page};
use super::recorded::{Recorded, pack};
use super::{LessonRun, clock, markdown};

/// The place of a page in its course.
#[derive(Default)]
pub(super) struct Links<'a> {
    /// The page before it, the page itself and the next one. None for a page that stands alone.
    around: Option<(Option<&'a Page>, &'a Page, Option<&'a Page>)>,
    /// No server is behind it.
    pub(super) is_static: bool,
    pub(super) report: Option<String>,
}

impl<'a> Links<'a> {
    pub(super) fn within(course: &'a Course, place: usize) -> Links<'a> {
        let previous = place.checked_sub(1).map(|before| &course.pages[before]);
        Links { around: Some((previous, &course.pages[place], course.pages.get(place + 1))), ..Links::default() }
    }
}

/// Where the stage of a page gets its runs.
pub(super) enum Runs<'a> {
    /// From this URL. A learner may choose among these seeds.
    Served(String, &'a [u64]),
    Recorded(Recorded),
}

pub(super) fn index(course: &Course) -> String {
    let body = html! {
        p.lead { "Find out what a log is for, how a system like Apache Kafka keeps one safe, and what breaks it." }
        @if let Some(first) = course.pages.first() {
            p { a.primary id="resume" href=(first.file()) { "Start: " (first.title()) } }
        }
        @for (heading, pages) in course.parts() {
            h2 { (heading) }
            ol.lessons {
                @for page in pages {
                    @let number = page.folder.is_none().then_some(&page.id);
                    li { a data-page=(page.id) data-number=[number] href=(page.file()) { (page.title()) } }
                }
            }
        }
        p.small {
            "Every picture comes from a run of the real broker on a simulated network and simulated disks. "
            "This browser remembers which pages you have finished."
        }
    };
    document("Lessons on distributed logs", body, &Links::default())
}

/// What `game.js` fills.
pub(super) fn stage(game: &Game, runs: &Runs<'_>) -> Markup {
    let (url, seeds, recorded) = match runs {
        Runs::Served(url, seeds) => (Some(url), *seeds, None),
        Runs::Recorded(recorded) => (None, &[][..], Some(recorded)),
    };
    let fixes = Vec::from_iter(game.fixes.iter().map(|(label, _)| label));
    let (faults, seeds) = (game.faults_max, Vec::from_iter(seeds.iter().filter(|seed| **seed != game.seed)));
    let data = serde_json::json!({
        "fixes": fixes, "faults": faults, "seeds": seeds, "settings": SETTINGS, "url": url, "recorded": recorded,
    });
    html! {
        div #game {}
        noscript { p { "The stage needs JavaScript." } }
        (json("data", &data))
        script type="module" { (PreEscaped(GAME_SCRIPT)) }
    }
}

fn json(id: &str, data: &serde_json::Value) -> Markup {
    html! { script id=(id) type="application/json" { (PreEscaped(data.to_string().replace('<', "\\u003c"))) } }
}

/// What `walk.js` shows, one sentence at a time.
fn walk(lesson: &Unit, walk: &Walk) -> miette::Result<Markup> {
    let mut runs = serde_json::Map::new();
    for (moves, played) in &walk.runs {
        runs.insert(moves.clone(), pack(played)?.into());
    }
    let reveals = Vec::from_iter(lesson.steps.iter().map(|step| &step.reveals));
    let asks = lesson.steps.iter().position(|step| step.asks).unwrap_or(lesson.steps.len() - 1);
    let data = serde_json::json!({
        "scenes": walk.scenes, "reveals": reveals, "asks": asks, "names": lesson.names, "runs": runs,
    });
    Ok(html! {
        section #walk aria-label="The lesson, step by step" {
            ol {
                @for step in &lesson.steps {
                    li {
                        p { (inline(&step.says)) }
                        @for one in &step.tries { p.try data-label=(one.label) { (inline(&one.says)) } }
                    }
                }
            }
        }
        section #question { (paragraphs(&lesson.question, None)) div #choices { (choices(lesson)) } }
        (json("walk-data", &data))
    })
}

/// `runs` are the lesson's as it is and with each change, or none.
pub(super) fn lesson(
    lesson: &Unit,
    (steps, stage): (&Walk, Markup),
    runs: &[LessonRun],
    links: &Links<'_>,
) -> miette::Result<String> {
    let remember = html! { section { h2 { "Remember" } (practice(lesson)) } };
    let rest = html! {
        @if let Some(report) = &links.report { p.small { a href=(report) { "The full report of the first run" } } }
        (differences(&lesson.scenario))
        details.scenario { summary { "The scenario" } pre { code { (marked(lesson)) } } }
    };
    let body = if lesson.steps.is_empty() {
        html! {
            (paragraphs(&lesson.question, Some("lead")))
            section { h2 { "What do you expect?" } div #choices { (choices(lesson)) } }
            div #after {
                section { h2 { "What happened" } (stage) }
                section { h2 { "Why" } (paragraphs(&lesson.explanation, None)) }
                div.pair { @for one in runs { (run(lesson, one)) } }
                @for change in &lesson.changes {
                    p { b { "With the change: " } (inline(&change.why)) " " (inline(&change.seen)) }
                }
                (remember)
                (rest)
            }
        }
    } else {
        html! {
            (walk(lesson, steps)?)
            div #after {
                (remember)
                (paragraphs(&lesson.explanation, None))
                details.scenario id="experiment" { summary { "Experiment: every message of the broken run" } (stage) }
                (rest)
            }
        }
    };
    Ok(document(&lesson.title, body, links))
}

pub(super) fn puzzle(puzzle: &Puzzle, game: &Game, runs: &Runs<'_>, links: &Links<'_>) -> String {
    let body = html! {
        (paragraphs(&puzzle.task, Some("lead")))
        p { "You win if the run violates the invariant " i { (reports::title(&puzzle.goal.invariant)) } "." }
        details { summary { "A hint" } (paragraphs(&puzzle.hint, None)) }
        (stage(game, runs))
        (differences(&game.scenario))
    };
    document(&puzzle.title, body, links)
}

pub(super) fn lab(lab: &Lab, page: &Page, links: &Links<'_>) -> String {
    let name = lab
        .number()
        .filter(|_| page.folder.is_none())
        .map_or(trial::quoted(format!("./{}", lab.id)), |number| number.to_string());
    let body = html! {
        p.lead { "In a lab you write a program on your own computer, and " code { "trial" } " grades it under faults." }
        @if page.folder.is_some() { p { "Get the folder " code { (lab.id) } " from your teacher." } }
        pre tabindex="0" { code {
            @for language in lab.languages() { "trial lab start " (name) " my-solution --language " (language) "\n" }
        } }
        div.instructions { (markdown::render(&lab.instructions)) }
        h2 { "Hints" }
        @for stage in lab.stages.iter().filter(|stage| !stage.hints.is_empty()) {
            details {
                summary { code { (stage.name) } ": " (inline(&stage.goal)) }
                ul { @for hint in &stage.hints { li { (inline(hint)) } } }
            }
        }
    };
    document(&lab.title, body, links)
}

pub(super) fn scenario(scenario: &Spec, stage: Markup) -> String {
    document(&scenario.title, html! { p { (scenario.teaches) } (stage) }, &Links::default())
}

fn differences(scenario: &str) -> Markup {
    let all = Spec::parse("", scenario).map(|spec| kafka_differences(&spec)).unwrap_or_default();
    html! { @if !all.is_empty() { h2 { "How Apache Kafka differs" } ul { @for one in all { li { (one) } } } } }
}

fn document(title: &str, body: Markup, links: &Links<'_>) -> String {
    let styles = [page::BASE_STYLE, STAGE_STYLE, include_str!("style.css"), include_str!("walk.css")];
    let head = html! { link rel="icon" href="data:,"; style { (PreEscaped(styles.concat())) } };
    let own = links.around.map(|(_, own, _)| own);
    let body = html! {
        main data-page=[own.map(|own| &own.id)] {
            @if let Some(own) = own {
                @let kind = match own.content {
                    Content::Lesson(_) => "Lesson",
                    Content::Puzzle(_) => "Puzzle",
                    Content::Lab(_) => "Lab",
                };
                @let number = own.id.strip_prefix('L').filter(|_| kind == "Lab" && own.folder.is_none());
                nav aria-label="Course" {
                    a href="index.html" { "All lessons" } " " span { (kind) " " (number.unwrap_or(&own.id)) }
                }
            }
            h1 { (title) }
            (body)
            @if let Some((previous, own, next)) = links.around {
                @if links.is_static && own.folder.is_none() && !matches!(own.content, Content::Lab(_)) {
                    p.small.live { "With " code { "trial lesson " (own.id) " --live" } " you can make any move." }
                }
                nav.next aria-label="Neighbours" {
                    @if let Some(page) = previous { a href=(page.file()) { "Previous: " (page.title()) } }
                    @if let Some(page) = next { a rel="next" href=(page.file()) { "Next: " (page.title()) } }
                }
            }
        }
        script { (PreEscaped(PROGRESS_SCRIPT)) }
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
    let class = match (played.is_green(), played.has_violation()) {
        (true, _) => "kept",
        (false, true) => "violated",
        (false, false) => "surprise",
    };
    let verdict = played.finding(lesson).unwrap_or_else(|| "Every invariant is kept.".to_owned());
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
