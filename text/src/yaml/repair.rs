//! Rewrites what libyaml allows and YAML 1.2 does not. Most tools read with libyaml or a port of it, as `kubectl` and our
//! releases up to 0.2.0 do, so people have such files.
//!
//! The same characters can be part of a value, and only a parser can tell. So all changes are first made in a copy, and
//! the tokens of that copy show which of them to keep.

use std::ops::Range;

use serde_saphyr::granit_parser::{ScalarStyle, Scanner, StrInput, TokenType};

/// These end a line in YAML 1.1, and are ordinary characters in 1.2.
pub(super) const OLD_LINE_BREAKS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

/// Something that libyaml allows.
#[derive(Clone, Copy)]
enum Liberty {
    /// A tab as indentation. It is allowed only inside brackets.
    Tab,
    /// A comment without a blank before it: `"a"#note`.
    Comment,
    /// A line break of YAML 1.1, or the byte-order mark of a file that was appended.
    Invisible,
    /// A number, a boolean or a date with its tag, where a text is expected: `!!int "12"`.
    Tag,
    /// A dash as a value inside brackets: `[a, -]`.
    Dash,
}

struct Change<'a> {
    liberty: Liberty,
    bytes: Range<usize>,
    replacement: &'a str,
}

/// The text in YAML 1.2, with the same values on the same lines.
pub fn repaired(text: &str) -> String {
    // Quotes in the copy could end a quoted value, so it gets a word of the same length.
    let unquoted = changes(text).map(|change| match change.liberty {
        Liberty::Dash => Change { replacement: "___", ..change },
        _ => change,
    });
    let copy = changed(text, unquoted);
    let tokens = Scanner::new(StrInput::new(&copy)).map_while(Result::ok).filter_map(|token| {
        let (span, kind) = token.into_parts();
        Some((span.byte_range()?, kind))
    });
    let mut tokens = tokens.peekable();
    let (mut added, mut removed, mut brackets) = (0, 0, 0_usize);
    let mut last_value = (0, false);
    let kept = changes(text).filter(|change| {
        let at = change.bytes.start + added - removed;
        added += change.replacement.len();
        removed += change.bytes.len();
        while let Some((bytes, kind)) = tokens.next_if(|(bytes, _)| bytes.start < at) {
            match kind {
                TokenType::FlowSequenceStart { .. } | TokenType::FlowMappingStart { .. } => {
                    brackets += 1
                }
                TokenType::FlowSequenceEnd { .. } | TokenType::FlowMappingEnd { .. } => {
                    brackets = brackets.saturating_sub(1);
                }
                TokenType::Scalar { style, .. } => {
                    last_value = (bytes.end, matches!(style, ScalarStyle::Plain { .. }))
                }
                // Their names can end with a dash.
                TokenType::Alias { .. } | TokenType::Anchor { .. } | TokenType::Tag { .. } => {
                    last_value = (bytes.end, false)
                }
                _ => {}
            }
        }
        let (end, is_plain) = last_value;
        match change.liberty {
            Liberty::Tab => brackets > 0,
            Liberty::Dash => brackets > 0 && at >= end,
            // Without quotes, `a,#b` is one value.
            Liberty::Comment if is_plain => at > end,
            Liberty::Comment | Liberty::Invisible | Liberty::Tag => at >= end,
        }
    });
    changed(text, kept)
}

/// Each place that may need a change, in order.
fn changes(text: &str) -> impl Iterator<Item = Change<'_>> {
    let mut is_indentation = true;
    text.char_indices().filter_map(move |(at, character)| {
        let (before, rest) = text.split_at(at);
        let was_indentation = is_indentation;
        is_indentation =
            matches!(character, '\n' | '\r') || was_indentation && matches!(character, ' ' | '\t');
        let (liberty, length, replacement) = match character {
            '\t' if was_indentation => (Liberty::Tab, 1, " "),
            '#' if ends_with_punctuation(before) => (Liberty::Comment, 0, " "),
            '\u{feff}' if was_indentation => (Liberty::Invisible, character.len_utf8(), ""),
            _ if OLD_LINE_BREAKS.contains(&character) => {
                (Liberty::Invisible, character.len_utf8(), "\n")
            }
            '-' if rest[1..].starts_with([',', ']', '}']) => (Liberty::Dash, 1, "\"-\""),
            '!' => tagged(rest).map(|(length, word)| (Liberty::Tag, length, word))?,
            _ => return None,
        };
        Some(Change { liberty, bytes: at..at + length, replacement })
    })
}

/// Whether a quote, a bracket, a comma or the header of a block such as `|-` comes last.
fn ends_with_punctuation(text: &str) -> bool {
    let header = text.strip_suffix(['-', '+']).unwrap_or(text);
    text.ends_with(['"', '\'', '[', ']', '{', '}', ',']) || header.ends_with(['|', '>'])
}

/// If the text begins like `!!int "12"`: the length of that part, and `12`. Before a longer value, only the tag goes.
fn tagged(text: &str) -> Option<(usize, &str)> {
    let tags = ["!!int ", "!!float ", "!!bool ", "!!timestamp "];
    let value = tags.iter().find_map(|tag| text.strip_prefix(tag))?;
    let (word, rest) = quoted_word(value).unwrap_or(("", value));
    Some((text.len() - rest.len(), word))
}

/// The word in quotes with which a text begins, and the rest.
fn quoted_word(text: &str) -> Option<(&str, &str)> {
    let quote = text.chars().next().filter(|it| matches!(it, '"' | '\''))?;
    let text = text.strip_prefix(quote)?;
    let end = text.find(|it: char| !it.is_ascii_alphanumeric() && !".+-".contains(it))?;
    let (word, rest) = text.split_at(end);
    Some((word, rest.strip_prefix(quote)?))
}

fn changed<'a>(text: &str, changes: impl Iterator<Item = Change<'a>>) -> String {
    let (mut result, mut copied) = (String::with_capacity(text.len()), 0);
    for Change { bytes, replacement, .. } in changes {
        result.push_str(&text[copied..bytes.start]);
        result.push_str(replacement);
        copied = bytes.end;
    }
    result + &text[copied..]
}

/// The expected values are those of libyaml, which read the files of release 0.2.0.
#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::values;

    #[test]
    fn what_libyaml_takes_has_the_same_values() {
        for (text, expected) in [
            (
                "a:\n  b: [\n\t1,\n\t\t{c: d,\n \te: f},\n\t]\n",
                json!([{"a":{"b":[1,{"c":"d","e":"f"}]}}]),
            ),
            (
                "a: \"b\"#c\nd: [e,#f\n  'g'#h\n  ]#i\nj: |-#k\n  l\n",
                json!([{"a":"b","d":["e","g"],"j":"l"}]),
            ),
            ("a: \"b\"\u{2028}c: [d]\u{85}e: 'f'\u{2029}", json!([{"a":"b","c":["d"],"e":"f"}])),
            ("a: b\u{2028}\nc: d # e\u{2028}f: g\n", json!([{"a":"b","c":"d","f":"g"}])),
            (
                "a: [-, {b: -}, \"-,\", c-, -]\nd: -,",
                json!([{"a":["-",{"b":"-"},"-,","c-","-"],"d":"-,"}]),
            ),
            ("[&a- x, *a-, &b-, {c: *b-}, -]", json!([["x","x",null,{"c":null},"-"]])),
            ("a: [b -, c -]", json!([{"a":["b -","c -"]}])),
            ("a:\r  b: [\r\tc]\r", json!([{"a":{"b":["c"]}}])),
            ("a: b\n\u{feff}# c\n---\nd: e\n", json!([{"a":"b"},{"d":"e"}])),
            ("!!int \"1\": [!!bool 'true', !!float \"1.5\"]\n", json!([{"1":[true,1.5]}])),
        ] {
            assert_eq!(json!(values(text).unwrap()), expected, "{text:?}");
        }
    }

    #[test]
    fn a_repair_changes_no_value() {
        let text = "é: [\n\tü]#\nplain: a,#b\nsingle: 'a,#b \"#c !!int \"1\"'\ndouble: \"[#]\"#\n\
                    block: |\n  {\n  \t\"a\"#b !!int 1\n  }\nlast: a !!int \"1\"\n";
        let expected = json!({
            "é": ["ü"], "plain": "a,#b", "single": "a,#b \"#c !!int \"1\"", "double": "[#]",
            "block": "{\n\t\"a\"#b !!int 1\n}\n", "last": "a !!int \"1\"",
        });
        assert_eq!(values(text).unwrap(), [expected]);
    }

    /// Puts a tab or a comment after each character at whose place there is a `+`.
    #[test]
    fn tabs_and_comments_are_taken_wherever_libyaml_takes_them() {
        let text = "a:\n- b: \"c\"\n  d: [e, 'f',\n    {g: h i}]\n  j: |\n    k\n    l\n  m: \"n\n    o\"\n";
        let mut read = Vec::new();
        for (added, places) in [
            ("\t", "++---++++++---+++++++++++++++++++++++++---++++-----+----++---++++++++++++-"),
            ("\n\t", "--------++-------+-++++++++++++-++---+--------------------------++++++++--"),
            (
                "\r\n \t",
                "--------++-------+-++++++++++++-++---+--------------------------++++++++--",
            ),
            ("#", "+-+-++-++++---+--++++++-+------++-+-+-+---+-++---+++++++++---+-++++++++++-"),
            ("#x\n", "--+-----++++-----++++++++++++++-+++-++++-----+-----+-----++-+---++++++++++"),
        ] {
            for (at, _) in places.match_indices('+') {
                let text = [&text[..=at], added, &text[at + 1..]].concat();
                read.push(
                    json!(values(&text).unwrap_or_else(|error| panic!("{text:?}: {error}")))
                        .to_string(),
                );
            }
        }
        read.dedup();
        insta::assert_snapshot!(read.join("\n"));
    }

    #[test]
    fn a_later_mistake_has_its_own_line() {
        let error = values("a: [\n\tb]\nc: \"d\"#e\nf:\n\tg: h\n").unwrap_err();
        assert_eq!(error.place.map(|(line, _)| line), Some(5), "{error}");
    }
}
