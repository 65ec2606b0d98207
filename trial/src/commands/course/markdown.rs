//! The instructions of a lab as HTML. A page stays one file, and a teacher's text cannot add a script to it.

use maud::{Markup, PreEscaped};
use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd, html};

/// Leaves out a title at the top, because the page has its own. HTML is shown as text. Of an image, and of a link to
/// anything but a web site, only the text stays.
pub(super) fn render(markdown: &str) -> Markup {
    let mut events = Parser::new_ext(markdown.trim_start_matches('\u{feff}'), Options::ENABLE_TABLES).peekable();
    if events.next_if(|event| matches!(event, Event::Start(Tag::Heading { level: HeadingLevel::H1, .. }))).is_some() {
        events.find(|event| matches!(event, Event::End(TagEnd::Heading(_))));
    }
    let mut is_link_kept = false;
    let events = events.filter_map(|event| match event {
        Event::Html(text) | Event::InlineHtml(text) => Some(Event::Text(text)),
        Event::Start(Tag::Image { .. }) | Event::End(TagEnd::Image) => None,
        Event::Start(Tag::Link { ref dest_url, .. }) => {
            is_link_kept = dest_url.starts_with("https://") || dest_url.starts_with("http://");
            is_link_kept.then_some(event)
        }
        Event::End(TagEnd::Link) => is_link_kept.then_some(event),
        other => Some(other),
    });
    let mut text = String::new();
    html::push_html(&mut text, events);
    // A block that scrolls sideways must be reachable with the keyboard.
    PreEscaped(text.replace("<pre>", "<pre tabindex=\"0\">"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_teachers_text_adds_no_script_and_loads_nothing() {
        let text = "# Title\n\n<script>a()</script>\n\n[b](javascript:b()) ![c](https://example.org/c.png) \
                    [d](https://example.org/)";
        let expected = "&lt;script&gt;a()&lt;/script&gt;\n<p>b c <a href=\"https://example.org/\">d</a></p>\n";
        assert_eq!(render(text).0, expected);
    }
}
