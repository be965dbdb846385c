//! The manual, which is part of the program: help must not depend on the internet.

use std::path::Path;

use include_dir::{Dir, File, include_dir};
use maud::{Html, html};
use pulldown_cmark::{CowStr, Event, Options, Parser, Tag, TagEnd};

use crate::link::{self, Query};
use crate::page::Page;

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../../docs");
/// The page that lists all others.
const CONTENTS: &str = "SUMMARY.md";

pub(crate) fn page(query: &Query) -> Page {
    let name = Some(query.get("page")).filter(|name| !name.is_empty()).unwrap_or("README.md");
    let Some(file) = find(name) else { return Page::not_found() };
    let body = html! {
        article.card.manual {
            @if name != CONTENTS { a.contents href=(link::manual(CONTENTS)) { "All pages" } }
            (Html::from_already_escaped(render(file)))
        }
    };
    Page::new("Manual", body)
}

/// The type and the content of a picture of the manual.
pub(crate) fn picture(query: &Query) -> Option<(&'static str, &'static [u8])> {
    let file = FILES.get_file(query.get("file"))?;
    match file.path().extension()?.to_str()? {
        "svg" => Some(("image/svg+xml", file.contents())),
        "png" => Some(("image/png", file.contents())),
        _ => None,
    }
}

/// The page that [`link::manual`] names.
fn find(name: &str) -> Option<&'static File<'static>> {
    let file = FILES.get_file(format!("operate/{name}")).or_else(|| FILES.get_file(name));
    file.filter(|file| file.path().extension().is_some_and(|end| end == "md"))
}

fn render(file: &File<'_>) -> String {
    let markdown = file.contents_utf8().unwrap_or_default();
    let events =
        Vec::from_iter(Parser::new_ext(markdown, Options::ENABLE_TABLES | Options::ENABLE_GFM));
    let mut in_link = false;
    let kept = events.iter().cloned().enumerate().filter_map(|(at, mut event)| {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => *id = Some(anchor(&events[at..]).into()),
            Event::Start(Tag::Image { dest_url, .. }) => {
                *dest_url =
                    link::to("picture", [("file", resolve(file.path(), dest_url)?.as_str())])
                        .into();
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                // Only the text is left of a link to something that is not here.
                *dest_url = link_from(file.path(), dest_url)?;
                in_link = true;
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

/// The console's form of a link on this page. `None` if it leaves the manual.
fn link_from(page: &Path, target: &str) -> Option<CowStr<'static>> {
    if target.starts_with('#') {
        return Some(target.to_owned().into());
    }
    Some(link::manual(&resolve(page, target)?).into())
}

/// The path below `docs/` of what a page refers to. `None` if it is not there.
fn resolve(page: &Path, target: &str) -> Option<String> {
    if target.contains("://") {
        return None;
    }
    let mut parts = Vec::from_iter(page.parent()?.iter().filter_map(|part| part.to_str()));
    for part in target.split('/') {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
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

    /// What follows `start` in the attributes of all pages.
    fn attributes(folder: &Dir<'_>, start: &str) -> Vec<String> {
        let pages = folder.files().filter_map(|file| find(file.path().to_str()?));
        let all: String = pages.map(render).collect();
        let own =
            all.split(start).skip(1).filter_map(|rest| Some(rest.split('"').next()?.to_owned()));
        own.chain(folder.dirs().flat_map(|inner| attributes(inner, start))).collect()
    }

    #[test]
    fn every_link_leads_to_a_page_and_its_heading() {
        let links =
            std::collections::BTreeSet::from_iter(attributes(&FILES, "href=\"manual?page="));
        assert!(links.len() > 100);
        for link in links {
            let (name, heading) = link.split_once('#').unwrap_or((&link, ""));
            let page = render(find(name).unwrap_or_else(|| panic!("{link}")));
            assert!(heading.is_empty() || page.contains(&format!("id=\"{heading}\"")), "{link}");
        }
    }

    #[test]
    fn every_picture_is_served_and_no_other_file() {
        let pictures = attributes(&FILES, "src=\"picture?");
        assert!(pictures.len() >= 6);
        for query in pictures {
            assert!(picture(&Query::parse(&query)).is_some(), "{query}");
        }
        assert!(picture(&Query::parse("file=glossary.md")).is_none());
    }
}
