//! Breaks sentences into lines.

use unicode_width::UnicodeWidthStr as _;

use super::escape;

/// The escaped text after `start`, in lines of `width` columns that are indented as far as `start` reaches. A command
/// in backticks stays on one line, so that it can be copied.
pub fn wrap(start: &str, text: &str, width: usize) -> String {
    let (text, indent) = (escape(text), start.width());
    let (mut lines, mut column, mut quoted) = (start.to_owned(), indent, false);
    let is_break = |c| {
        quoted ^= c == '`';
        c == ' ' && !quoted
    };
    for word in text.split(is_break) {
        if column > indent && column + 1 + word.width() > width {
            lines += &format!("\n{:indent$}", "");
            column = indent;
        } else if column > indent {
            lines.push(' ');
            column += 1;
        }
        lines += word;
        column += word.width();
    }
    lines
}
