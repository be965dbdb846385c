//! Parts of sentences, and text for a terminal, which may come from anyone who can create a pod.

mod wrap;

pub use wrap::wrap;

/// Most items of a list in a narrow table or a message.
pub const NAMED: usize = 10;

/// Escapes control characters and invisible ones. Names of pods and notes come from other people: they must not
/// move the cursor, change the title of the window, reverse the direction of a line, or look like another name.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            out.extend(c.escape_debug());
        } else if is_invisible(c) {
            out.extend(c.escape_unicode());
        } else {
            out.push(c);
        }
    }
    out
}

/// Escapes the same characters in JSON, since serde leaves many of them as they are. They occur in strings only, where
/// the escapes mean the same; the line ends between the strings stay.
pub fn escape_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        if is_invisible(c) || (c.is_control() && c != '\n') {
            out.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    out
}

/// Whether a character has no width, sets the direction of the text, or is one of Unicode's own line ends. All of
/// these have code points of four digits, as JSON's escapes need.
pub fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
    )
}

/// The escaped text, or a dash if it is empty, so that no cell of a table is empty.
pub fn or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escape(text) }
}

/// A number with its noun, such as `1 pool` or `2 addresses`.
pub fn counted(count: impl ToString, noun: &str) -> String {
    let ending = if noun.ends_with('s') { "es" } else { "s" };
    match count.to_string().as_str() {
        "1" => format!("1 {noun}"),
        count => format!("{count} {noun}{ending}"),
    }
}

/// The first items, and how many more there are.
pub fn some_of<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let mut items = items.into_iter();
    let named: Vec<_> = items.by_ref().take(NAMED).map(|item| item.to_string()).collect();
    match items.count() {
        0 if named.is_empty() => "none".to_owned(),
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// The start of a text that may be long, for a message.
pub fn excerpt(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{counted, escape, escape_json};

    #[test]
    fn only_one_is_singular() {
        let all = [counted(0, "pool"), counted(1, "address"), counted(2, "address")];
        assert_eq!(all, ["0 pools", "1 address", "2 addresses"]);
    }

    #[test]
    fn control_characters_are_shown_not_obeyed() {
        assert_eq!(escape("a\u{1b}]0;b\u{7}\nc é"), "a\\u{1b}]0;b\\u{7}\\nc é");
    }

    #[test]
    fn what_is_not_seen_or_turns_text_around_is_shown() {
        let ranges = [
            '\u{61c}'..='\u{61c}',
            '\u{200b}'..='\u{200f}',
            '\u{2028}'..='\u{202e}',
            '\u{2060}'..='\u{206f}',
            '\u{feff}'..='\u{feff}',
        ];
        for c in ranges.into_iter().flatten() {
            assert_eq!(escape(&format!("a{c}b")), format!("a\\u{{{:x}}}b", u32::from(c)));
            let json = serde_json::to_string(&format!("a{c}\"\n")).unwrap();
            let shown = escape_json(&json);
            assert!(shown.is_ascii(), "{shown}");
            assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), format!("a{c}\"\n"));
        }
        assert_eq!(escape_json("{\n  \"a\u{9b}\u{7f}\"\n}"), "{\n  \"a\\u009b\\u007f\"\n}");
        // Their neighbours are letters, spaces and dashes.
        let seen = "\u{200a}\u{2010}\u{2027}\u{202f}\u{205f}\u{2070}é\u{5d0}日";
        assert_eq!((escape(seen), escape_json(seen)), (seen.to_owned(), seen.to_owned()));
    }
}
