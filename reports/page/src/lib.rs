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
