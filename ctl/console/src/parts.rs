//! Small pieces of several screens.

use std::sync::OnceLock;

use maud::{Html, Output, ToHtml, html};
use quorate_ctl_core::output::quote;
use quorate_ctl_core::time;
use quorate_ctl_core::view::event::lost_sentence;
use quorate_ctl_core::view::parts::ResourceClaim;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_text::duration::roughly;
use quorate_text::words::escape;

use crate::link;

/// Options that every command gets, so that it does not go to another cluster than the one that is shown.
pub(crate) static CONNECTION: OnceLock<Vec<String>> = OnceLock::new();

/// A text of other people. Beyond what HTML needs, characters that are invisible or reverse a line are made visible.
pub(crate) struct Text<'a>(pub(super) &'a str);

impl ToHtml for Text<'_> {
    fn append_html_to(&self, page: &mut Output) {
        escape(self.0).append_html_to(page);
    }
}

/// A number with separators, or as `1.8e19` if it is too long to read.
pub(crate) fn count(number: impl Into<u128>) -> String {
    match number.into() {
        small @ ..1_000 => small.to_string(),
        medium @ 1_000..1_000_000_000_000 => {
            format!("{},{:03}", count(medium / 1_000), medium % 1_000)
        }
        large => format!("{:.1e}", large as f64),
    }
}

/// A call of `quoratectl`, ready to copy. Empty arguments are left out.
pub(crate) fn command(purpose: &str, arguments: &[&str]) -> Html {
    let words = arguments.iter().filter(|word| !word.is_empty());
    command_line(purpose, &html! { @for word in words { " " span { (shell_word(word)) } } })
}

/// The same for arguments that are quoted already.
pub(crate) fn command_line(purpose: &str, arguments: &Html) -> Html {
    html! {
        div.command {
            span { (purpose) }
            code {
                "quoratectl"
                @if let Some(options) = connection() { span.connection title=(options) { span { " " (options) } } }
                (arguments)
            }
            button.copy type="button" aria-label={ "Copy: " (purpose) } { "Copy" }
        }
    }
}

/// The options of [`CONNECTION`]. A page shows them once, and "…" in each command. A copy of a command has them.
pub(crate) fn connection() -> Option<String> {
    CONNECTION.get()?.iter().map(|word| shell_word(word)).reduce(|all, next| all + " " + &next)
}

/// Invisible characters are written as bytes, which bash and zsh read back.
fn shell_word(word: &str) -> String {
    if escape(word) == word {
        quote(word)
    } else {
        format!("$'{}'", word.as_bytes().escape_ascii())
    }
}

/// The option that chooses a space; empty for the default one.
pub(crate) fn in_space(space: &str) -> String {
    if space == DEFAULT_SPACE { String::new() } else { format!("--space={space}") }
}

/// The space, unless it is the default one.
pub(crate) fn space(space: &str) -> Html {
    html! { @if space != DEFAULT_SPACE { " " span.tag { "space " (Text(space)) } } }
}

pub(crate) fn address(space: &str, address: &str) -> Html {
    html! { a.mono href=(link::address(space, address)) { (Text(address)) } }
}

/// `NAMESPACE/NAME`, if the runtime has named the pod.
pub(crate) fn pod_name(pod: Option<&v1::Pod>) -> Option<String> {
    pod.filter(|pod| !pod.name.is_empty() && !pod.namespace.is_empty())
        .map(|pod| format!("{}/{}", pod.namespace, pod.name))
}

/// The pod, or else the container.
pub(crate) fn pod(pod: &Option<v1::Pod>, attachment: &Option<v1::Attachment>) -> Html {
    html! {
        @if let Some((pod, name)) = pod.as_ref().zip(pod_name(pod.as_ref())) {
            a href=(link::pod(&pod.namespace, &pod.name)) { (Text(&name)) }
        } @else if let Some(attachment) = attachment {
            span.mono { (Text(&attachment.container_id.chars().take(12).collect::<String>())) }
        }
    }
}

/// The same, with its ResourceClaim if it has one.
pub(crate) fn holder(
    pod: &Option<v1::Pod>,
    attachment: &Option<v1::Attachment>,
    netns: &Option<v1::Netns>,
) -> Html {
    html! {
        (self::pod(pod, attachment))
        @if let Some(claim) = ResourceClaim::of(netns.as_ref(), attachment.as_ref()) { " " span.tag title=(Text(claim.label())) { "claim" } }
    }
}

pub(crate) fn node(node: Option<&v1::Node>) -> Html {
    html! { @if let Some(node) = node { a href=(link::node(node)) title=(Text(&node.cluster)) { (Text(&node.name)) } } }
}

pub(crate) fn node_of(attachment: &Option<v1::Attachment>) -> Html {
    node(attachment.as_ref().and_then(|attachment| attachment.node.as_ref()))
}

/// The parameters of a screen, for a form that changes another one.
pub(crate) fn hidden(query: &link::Query, names: &[&str]) -> Html {
    html! { @for name in names { input type="hidden" name=(name) value=(query.get(name)); } }
}

/// The field that shows a screen at an earlier time.
pub(crate) fn moment(query: &link::Query, kept: &[&str], at_ms: Option<u64>) -> Html {
    html! {
        form {
            (hidden(query, kept))
            input #moment name="at" aria-label="Show it at this time" placeholder="Go back: 2h, 3d, a date" value=[at_ms.map(time::local)];
        }
    }
}

/// Says which times a view of the past lacks.
pub(crate) fn lost(times: &[v1::LostTime]) -> Html {
    html! { @for lost in times { p.muted { "Note: " (lost_sentence(lost)) "." } } }
}

/// Such as "3m ago".
pub(crate) fn ago(wall_ms: u64) -> Html {
    html! {
        @if wall_ms == 0 { "unknown" } @else {
            time title=(time::local(wall_ms)) { (roughly(time::now_ms().saturating_sub(wall_ms))) " ago" }
        }
    }
}

/// A table, or a sentence if it has no rows. On a phone, each row becomes a few lines.
pub(crate) fn table<const N: usize>(
    titles: [&str; N],
    rows: impl IntoIterator<Item = [Html; N]>,
    empty: &str,
) -> Html {
    let mut rows = rows.into_iter().peekable();
    html! {
        @if rows.peek().is_none() { p.muted { (empty) } } @else {
            table.list {
                thead { tr { @for title in titles { th { (title) } } } }
                tbody { @for row in rows { tr { @for (cell, title) in row.iter().zip(titles) { td data-title=(title) { (cell) } } } } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_word_of_a_command() {
        for name in ["a/$(b)';<i>", "z\u{200b}'\\\n$(b)"] {
            let line = format!("printf %s {}", shell_word(name));
            assert_eq!(escape(&line), line);
            let read = std::process::Command::new("bash").args(["-c", &line]).output().unwrap();
            assert_eq!(read.stdout, name.as_bytes());
        }
    }

    #[test]
    fn large_numbers_can_be_read() {
        assert_eq!(
            [999, 1_000, 16_007_214, u64::MAX].map(count),
            ["999", "1,000", "16,007,214", "1.8e19"]
        );
    }
}
