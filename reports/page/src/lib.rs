//! What all HTML pages share: the skeleton, the base style sheet and escaping.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

use maud::{DOCTYPE, Markup, PreEscaped, Render, html};

/// Colours, dark mode, type and tables. A page's own rules come after it.
pub const BASE_STYLE: &str = include_str!("base.css");

/// A page that fetches nothing, not even an icon. `style` holds its own rules, and is not escaped.
pub fn standalone(title: &str, style: &'static str, body: Markup) -> String {
    let head = html! { link rel="icon" href="data:,"; style { (PreEscaped(BASE_STYLE)) (PreEscaped(style)) } };
    document(title, head, body)
}

/// A page whose `head` supplies the style sheet.
pub fn document(title: &str, head: Markup, body: Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                (head)
            }
            body { (body) }
        }
    };
    page.into_string() + "\n"
}

/// The colour of a [`Heading`]'s status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Good,
    Warning,
    Bad,
}

/// The top of every page that has a result.
pub struct Heading<'a> {
    /// What was run.
    pub subject: &'a str,
    pub conclusion: &'a str,
    pub status: Option<(Tone, &'a str)>,
    /// Causes and further results.
    pub details: Markup,
    /// Repeats the result. It may be empty.
    pub command: &'a str,
}

impl Heading<'_> {
    /// For one of two results on a page.
    pub fn as_section(&self) -> Markup {
        self.around(html! { h2 { (self.conclusion) } })
    }

    fn around(&self, title: Markup) -> Markup {
        let class = |tone| match tone {
            Tone::Good => "good",
            Tone::Warning => "warn",
            Tone::Bad => "bad",
        };
        html! {
            header.result {
                p.subject {
                    @if let Some((tone, text)) = self.status { b.standing.(class(tone)) { (text) } " " }
                    (self.subject)
                }
                (title)
                (self.details)
                @if !self.command.is_empty() { (command(self.command)) }
            }
        }
    }
}

impl Render for Heading<'_> {
    fn render(&self) -> Markup {
        self.around(html! { h1 { (self.conclusion) } })
    }
}

/// A command that one click selects.
pub fn command(text: &str) -> Markup {
    html! { pre.command { (text) } }
}

/// Escapes text for HTML or XML that `html!` does not build. Attributes need double quotes: `'` is not escaped.
pub fn escape(text: &str) -> String {
    text.render().into_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_in_titles_attributes_and_elements_but_styles_are_not() {
        let (text, escaped) = ("</title>\"'&amp;", "&lt;/title&gt;&quot;'&amp;amp;");
        assert_eq!(escape(text), escaped);
        let page = standalone(text, "p > b {}", html! { p title=(text) { (text) } });
        assert!(page.contains(&format!("<title>{escaped}</title>")), "{page}");
        assert!(page.contains(&format!("<p title=\"{escaped}\">{escaped}</p>")), "{page}");
        assert!(page.contains("p > b {}</style>"), "{page}");
    }
}
