//! Explains syntax errors in JSON and YAML: the line, and the mistake that people usually make there.

use quorate_text::yaml;
use serde_json::error::Category;

const TYPOGRAPHIC: [char; 7] =
    ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}', '\u{ab}', '\u{bb}'];
const INVISIBLE: [char; 4] = ['\u{a0}', '\u{200b}', '\u{202f}', '\u{2060}'];
/// Text at the position of an error, and the likely mistake.
const CAUSES: [(&[&str], &str); 10] = [
    (&["//", "/*", "#"], "a comment, which JSON does not allow: remove it"),
    (&["{{", "{%"], "a template: render it first, for example with `helm template`"),
    (&["'"], "a single quote: JSON needs double quotes"),
    (&["\u{feff}"], "a byte-order mark in the text: remove it"),
    (&["True", "False"], "write true and false in lower case"),
    (&["None", "undefined", "NaN"], "write null, or remove the key"),
    (&["<<<<", "====", ">>>>"], "a merge conflict marker: resolve the conflict"),
    (&["```"], "a Markdown code fence: remove the lines with ```"),
    (&["cat <", "kubectl ", "oc ", "$ "], "a shell command: keep only the document itself"),
    (&["\t"], "a tab: indent with spaces"),
];

/// Explains why a text is not JSON. The line number is that in `file`, from which the text was taken, if it can be
/// found there.
pub(super) fn json(text: &str, error: &serde_json::Error, file: &str) -> String {
    let before: usize =
        text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let at = (before + error.column()).saturating_sub(1);
    let rest = text.get(at..).unwrap_or_default();
    // The parser stops at the second brace of a template's two.
    let braces = text.get(at.saturating_sub(1)..).filter(|rest| rest.starts_with("{{"));
    let cause = cause(braces.unwrap_or(rest)).or_else(|| {
        let message = error.to_string();
        if message.starts_with("trailing comma") {
            return Some("a comma before a closing bracket: remove it");
        }
        if message.starts_with("control character") {
            return Some("a line break or tab inside a string: is a quote missing?");
        }
        (error.classify() == Category::Eof)
            .then_some("the text ends too early: a closing bracket or quote is missing")
    });
    let wrong = rest.chars().next().map_or(0, char::len_utf8);
    let place = match line_in(file, text.get(..at + wrong).unwrap_or(text)) {
        Some(number) => format!("line {number}"),
        None => format!("line {} of this value", error.line()),
    };
    match cause {
        Some(cause) => format!("{place}: {cause}"),
        None => format!("{place}: {}", without_place(&error.to_string())),
    }
}

/// Explains why a text is not YAML.
pub(super) fn yaml(text: &str, error: &yaml::Error) -> String {
    let Some((number, column)) = error.place else { return error.to_string() };
    let line = text.lines().nth(number.saturating_sub(1)).unwrap_or_default();
    let rest = line.char_indices().nth(column.saturating_sub(1));
    let rest = rest.map_or("", |(at, _)| &line[at..]);
    let template = line.find("{{").map(|at| &line[at..]);
    let found = [rest.trim_start_matches(' '), line.trim_start_matches(' ')].into_iter();
    let found = found.chain(template).find_map(cause);
    if let Some(cause) = found.filter(|_| !rest.starts_with(['#', '\''])) {
        return format!("line {number}: {cause}");
    }
    // Characters that word processors and web pages insert often cause an error on a later line.
    let spoiled = |line: &str| {
        let value = line.split_once(": ").map_or("", |(_, value)| value);
        let quoted = cause(value).filter(|_| value.starts_with(TYPOGRAPHIC));
        let start = line.trim_start();
        let begun = ["{{", "{%", "```", "<<<<", "cat <", "kubectl ", "oc ", "$ "]
            .iter()
            .any(|mark| start.starts_with(mark));
        let begun = cause(start).filter(|_| begun);
        quoted.or(begun).or_else(|| cause(&line[line.find(INVISIBLE)?..]))
    };
    let mut lines = text.lines().enumerate().take(number);
    let found = lines.find_map(|(at, line)| Some((at + 1, spoiled(line)?)));
    match found {
        Some((line, cause)) => format!("line {line}: {cause}"),
        None => error.to_string(),
    }
}

fn cause(rest: &str) -> Option<&'static str> {
    if rest.starts_with(TYPOGRAPHIC) {
        return Some("a typographic quote: write ' or \"");
    }
    if rest.starts_with(INVISIBLE) {
        return Some("an invisible character: replace it by a space");
    }
    let starts = |(marks, _): &&(&[&str], &str)| marks.iter().any(|mark| rest.starts_with(mark));
    CAUSES.iter().find(starts).map(|(_, cause)| *cause)
}

/// The line in which a part of a file ends. White space is ignored, because YAML folds lines.
fn line_in(file: &str, part: &str) -> Option<usize> {
    let dense = |text: &str| -> String { text.split_whitespace().collect() };
    let part = dense(part);
    let mut left = dense(file).find(&part)? + part.len();
    let in_line = |line: &str| line.split_whitespace().map(str::len).sum::<usize>();
    let position = file.lines().position(|line| {
        let length = in_line(line);
        let ends = left <= length;
        left = left.saturating_sub(length);
        ends
    });
    position.map(|position| position + 1)
}

fn without_place(message: &str) -> &str {
    message.rsplit_once(" at line ").map_or(message, |(message, _)| message)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    #[test]
    fn the_line_and_the_cause_are_named() {
        for (text, expected) in [
            ("{\n  // x\n  \"a\": 1}", "line 2: a comment"),
            ("{\"a\": 1, # x\n \"b\": 2}", "line 1: a comment"),
            ("{\"a\": 1 /* x */}", "line 1: a comment"),
            ("{\n\"a\": 1,\n}", "line 3: a comma before"),
            ("{\n\"a\": [1,\n ]}", "line 3: a comma before"),
            ("{'a': 1}", "line 1: a single quote"),
            ("{\u{201c}a\u{201d}: 1}", "line 1: a typographic quote"),
            ("{\"a\":\u{a0}1}", "line 1: an invisible character"),
            ("{\"a\": True}", "line 1: write true"),
            ("{\"a\": 1", "line 1: the text ends too early"),
            ("{\"a\": \"x\n\"}", "line 1: a line break"),
            ("{{ .Values.x }}", "line 1: a template"),
            ("{\"a\": 1\n\"b\": 2}", "line 2: expected `,` or `}`"),
        ] {
            let error = serde_json::from_str::<Value>(text).unwrap_err();
            let message = super::json(text, &error, text);
            assert!(message.starts_with(expected), "{text}: {message} ({error})");
        }
        let error = serde_json::from_str::<Value>("{\n//x\n}").unwrap_err();
        for file in ["config: |\n  {\n  //x\n  }", "config: '\n  {\n  //x }'"] {
            assert!(super::json("{\n//x\n}", &error, file).starts_with("line 3:"), "{file}");
        }
        assert!(
            super::json("{\n//x\n}", &error, "{\\n//x\\n}").starts_with("line 2 of this value:")
        );
    }

    #[test]
    fn mistakes_in_yaml_are_named() {
        for (text, expected) in [
            ("a:\n\tb: 1", "line 2: a tab"),
            ("a: {b: c,\n d: \"e\" f}", "line 2: invalid trailing content"),
            ("```yaml\na: 1\n```", "line 1: a Markdown code fence"),
            ("a: \u{2019}{\n  \"b\": 1,\n  \"c\": 2\n}\u{2019}", "line 1: a typographic quote"),
            ("a:\u{a0}\n  b: 1", "line 1: an invisible character"),
            ("a: 1\nname: {{ .Name }}", "line 2: a template"),
            ("cat <<EOF | kubectl apply -f -\na: 1\nb: 2\nEOF", "line 1: a shell command"),
            ("a: 1\n b: 2", "line 2: mapping values are not allowed"),
            ("{{- if .Values.x }}\na: 1", "line 1: a template"),
        ] {
            let error = quorate_text::yaml::values(text).unwrap_err();
            let message = super::yaml(text, &error);
            assert!(message.starts_with(expected), "{text}: {message} ({error})");
        }
    }
}
