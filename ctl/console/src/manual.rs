//! The pages for operators, which are part of the program: help must not depend on the internet.

use include_dir::{Dir, include_dir};
use maud::{PreEscaped, html};
use pulldown_cmark::Options;
use pulldown_cmark::{Event, Parser, Tag, TagEnd};

use crate::link::{self, Query};
use crate::page::Page;

static PAGES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../../docs/operate");

pub(crate) fn page(query: &Query) -> Page {
    let name = Some(query.get("page")).filter(|name| !name.is_empty()).unwrap_or("index.md");
    match PAGES.get_file(name).and_then(|file| file.contents_utf8()) {
        Some(text) => {
            Page::new("Manual", html! { article.card.manual { (PreEscaped(render(text))) } })
        }
        None => Page::not_found(),
    }
}

fn render(markdown: &str) -> String {
    let events: Vec<Event<'_>> = Parser::new_ext(markdown, Options::ENABLE_TABLES).collect();
    let mut in_link = false;
    let kept = events.iter().cloned().enumerate().filter_map(|(at, mut event)| {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => *id = Some(anchor(&events[at..]).into()),
            // Only the text is left of a link to something that is not here.
            Event::Start(Tag::Link { dest_url, .. }) if dest_url.contains('/') => return None,
            Event::Start(Tag::Link { dest_url, .. }) => {
                in_link = true;
                if !dest_url.starts_with('#') {
                    *dest_url = link::manual(dest_url).into();
                }
            }
            Event::End(TagEnd::Link) if !std::mem::take(&mut in_link) => return None,
            Event::Html(_) | Event::InlineHtml(_) => return None,
            _ => {}
        }
        Some(event)
    });
    let mut page = String::new();
    pulldown_cmark::html::push_html(&mut page, kept);
    page
}

/// The name by which links refer to the heading at the start of `events`.
fn anchor(events: &[Event<'_>]) -> String {
    let heading =
        events.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
    let texts = heading.filter_map(|event| match event {
        Event::Text(text) | Event::Code(text) => Some(text.to_lowercase().replace(' ', "-")),
        _ => None,
    });
    texts.collect::<String>().replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_link_leads_to_a_page_and_its_heading() {
        let page = |name: &str| render(PAGES.get_file(name).unwrap().contents_utf8().unwrap());
        let all: String = PAGES.files().map(|file| page(file.path().to_str().unwrap())).collect();
        let links: Vec<_> = all
            .split("href=\"manual?page=")
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
            .collect();
        assert!(links.len() > 100);
        for (name, heading) in links.iter().filter_map(|link| link.split_once('#')) {
            assert!(page(name).contains(&format!("id=\"{heading}\"")), "{name}#{heading}");
        }
    }
}
