//! What all screens have in common.

use http::StatusCode;
use maud::{DOCTYPE, Html, html};
use quorate_ctl_core::error::Error;
use quorate_ctl_core::time;
use tonic::Code;

use crate::parts::{Text, command, connection};

/// The links of the header, each with its key.
const SECTIONS: [(&str, &str, &str); 4] = [
    ("Overview", "./", "o"),
    ("Nodes", "nodes", "n"),
    ("Live", "live", "l"),
    ("Manual", "manual", "m"),
];

/// A screen.
pub(crate) struct Page {
    pub(super) title: String,
    pub(super) body: Html,
    pub(super) status: StatusCode,
    /// Seconds after which the browser fetches it again. That is also how it recovers from an error. `None` for the manual.
    pub(super) refresh_s: Option<u32>,
    pub(super) is_stale: bool,
    /// The text in the search field.
    pub(super) searched: String,
}

impl Page {
    pub(super) fn new(title: impl Into<String>, body: Html) -> Page {
        Page {
            title: title.into(),
            body,
            status: StatusCode::OK,
            refresh_s: Some(5),
            is_stale: false,
            searched: String::new(),
        }
    }

    pub(super) fn every(self, seconds: u32) -> Page {
        Page { refresh_s: Some(seconds), ..self }
    }

    pub(super) fn not_found() -> Page {
        let body = html! { h1 { "No such page" } p { "Search above, or go to the " a href="./" { "overview" } "." } };
        Page { status: StatusCode::NOT_FOUND, ..Page::new("No such page", body) }
    }

    pub(super) fn of_error(error: &Error) -> Page {
        let (status, title) = match error {
            _ if error.is_unreachable() => {
                (StatusCode::SERVICE_UNAVAILABLE, "The cluster does not answer")
            }
            Error::Call { source, .. } if source.code == Code::NotFound => {
                (StatusCode::NOT_FOUND, "Not found")
            }
            _ => (StatusCode::BAD_REQUEST, "This cannot be shown"),
        };
        let body = html! {
            h1 { (title) }
            section.card {
                pre.error { (error.report()) }
                @if error.is_unreachable() { (command("See which replicas answer", &["cluster", "status"])) }
            }
        };
        Page { status, ..Page::new(title, body) }
    }

    pub(super) fn render(&self) -> Html {
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (Text(&self.title)) " · Quorate" }
                    link rel="icon" href="icon.svg";
                    link rel="stylesheet" href="console.css";
                    script defer src="console.js" {}
                }
                body {
                    a.skip href="#main" { "Skip to the content" }
                    header {
                        a.brand href="./" { img src="icon.svg" alt="" width="22" height="22"; "Quorate" }
                        nav {
                            @for (name, link, key) in SECTIONS {
                                a href=(link) aria-keyshortcuts=(key) aria-current=[(self.title == name).then_some("page")] { (name) }
                            }
                        }
                        form action="search" role="search" {
                            input #search type="search" name="q" value=(self.searched) required maxlength="400"
                                aria-label="Search" aria-keyshortcuts="/" placeholder="Search an address, pod or node  ( / )"
                                autocapitalize="none" spellcheck="false";
                        }
                        @if self.refresh_s.is_some() {
                            button #pause type="button" aria-keyshortcuts="p" aria-pressed="false" { "Pause" }
                        }
                    }
                    p #offline .banner role="alert" hidden { "quoratectl does not answer, so this page is out of date. Start it again." }
                    main #main data-refresh=[self.refresh_s] {
                        @if self.is_stale {
                            p.banner { "Read from one replica, without a leader. It may be out of date." }
                        }
                        (self.body)
                        footer { "As of " (time::local(time::now_ms())) " · times are in " (time::zone().0) " · read-only · quoratectl " (env!("CARGO_PKG_VERSION"))
                            @if let Some(options) = connection() { br; "In commands, … stands for " code { (options) } }
                        }
                    }
                }
            }
        }
    }
}
