//! Text for a terminal, which may come from anyone who can create a pod.

mod wrap;

pub(crate) use wrap::wrap;

/// Escapes control characters and invisible ones. Names of pods and notes come from other people: they must not
/// move the cursor, change the title of the window, reverse the direction of a line, or look like another name.
pub(crate) fn escape(text: &str) -> String {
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
pub(crate) fn escape_json(json: &str) -> String {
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
pub(crate) fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
    )
}

/// The escaped text, or a dash if it is empty, so that no cell of a table is empty.
pub(crate) fn or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escape(text) }
}

/// A duration in the largest unit that gives a whole number.
pub(crate) fn duration_ms(ms: u64) -> String {
    match ms {
        0 => "0s".to_owned(),
        ms if ms % 3_600_000 == 0 => format!("{}h", ms / 3_600_000),
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1_000 == 0 => format!("{}s", ms / 1_000),
        ms => format!("{ms}ms"),
    }
}

/// A duration in its largest unit, rounded down, such as `29d`.
pub(crate) fn roughly(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::{duration_ms, escape, escape_json};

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

    #[test]
    fn durations_read_back() {
        for text in ["0s", "1500ms", "30s", "90s", "2m", "36h"] {
            let ms = crate::cli::parse::duration(text).unwrap().as_millis();
            assert_eq!(duration_ms(u64::try_from(ms).unwrap()), text);
        }
    }
}
