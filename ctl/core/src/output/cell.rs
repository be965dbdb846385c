//! The columns and cells of lists.

use quorate_text::duration::roughly;
use quorate_text::words::{escape, or_dash};
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::time;

/// A column of a list of `R`.
pub struct Column<R> {
    /// In capitals.
    pub title: &'static str,
    /// Its name in CSV, unless that is the title in lower case.
    pub(super) csv_name: Option<&'static str>,
    pub(super) in_table: bool,
    /// Whether `wide` and `csv` have it.
    pub(super) in_wide: bool,
    /// Whether it may be left out of a narrow table.
    pub optional: bool,
    pub(super) if_varied: bool,
    /// Makes the cell of a row.
    pub cell: fn(&R) -> Cell,
}

impl<R> Column<R> {
    /// A column that every format has.
    pub const fn new(title: &'static str, cell: fn(&R) -> Cell) -> Self {
        Column {
            title,
            csv_name: None,
            in_table: true,
            in_wide: true,
            optional: false,
            if_varied: false,
            cell,
        }
    }

    /// Keeps the name that scripts know, for a column whose title has changed.
    pub const fn in_csv_as(self, name: &'static str) -> Self {
        Column { csv_name: Some(name), ..self }
    }

    /// Leaves the column out of a table that is too wide.
    pub const fn optional(self) -> Self {
        Column { optional: true, ..self }
    }

    /// Leaves the column out of a table whose first page has only one value for it.
    pub const fn if_varied(self) -> Self {
        Column { if_varied: true, ..self }
    }

    /// A column that only `wide` and `csv` have.
    pub const fn wide(title: &'static str, cell: fn(&R) -> Cell) -> Self {
        Column { in_table: false, ..Column::new(title, cell) }
    }

    /// A column that only `table` has: the short form of others.
    pub const fn narrow(title: &'static str, cell: fn(&R) -> Cell) -> Self {
        Column { in_wide: false, ..Column::new(title, cell) }
    }
}

/// A value in a list. Texts are escaped when they are written.
#[derive(Clone, Debug)]
pub enum Cell {
    /// An address, a number or a word, which is never shortened.
    Whole(String),
    /// A name. If the table is too wide, it loses its middle: names of pods differ at their ends.
    Name(String),
    /// The name of a node. A table that must fit leaves out its domain, which all nodes have in common.
    Node(String),
    /// A sentence. If the table is too wide, it loses its end.
    Text(String),
    /// A time in milliseconds since 1970; 0 if it is unknown.
    Time(u64),
    /// A duration in milliseconds. CSV has it in seconds.
    Duration(u64),
}

impl Cell {
    /// A value that is never shortened.
    pub fn whole(value: impl ToString) -> Cell {
        Cell::Whole(value.to_string())
    }

    /// The cell for a table that must fit a terminal.
    pub(super) fn narrowed(self) -> Cell {
        let Cell::Node(name) = self else { return self };
        let host = name.split('.').next().filter(|host| host.contains(char::is_alphabetic));
        Cell::Name(host.unwrap_or(&name).to_owned())
    }

    /// The time since a moment, which is 0 if it is unknown.
    pub fn age(since_ms: u64) -> Cell {
        match since_ms {
            0 => Cell::whole(""),
            since => Cell::Duration(time::now_ms().saturating_sub(since)),
        }
    }

    pub(super) fn can_shrink(&self) -> bool {
        matches!(self, Cell::Name(_) | Cell::Text(_))
    }

    /// The text for people.
    pub fn shown(&self) -> String {
        match self {
            Cell::Whole(text) | Cell::Name(text) | Cell::Node(text) | Cell::Text(text) => {
                or_dash(text)
            }
            Cell::Time(ms) => time::local(*ms),
            Cell::Duration(ms) => roughly(*ms),
        }
    }

    /// The same in at most `width` columns, if it can shrink.
    pub fn within(&self, width: usize) -> String {
        let text = self.shown();
        if text.width() <= width || !self.can_shrink() {
            return text;
        }
        let room = width.saturating_sub(1);
        let tail = if matches!(self, Cell::Name(_)) { room / 2 } else { 0 };
        let start = take(text.chars(), room - tail);
        let end: String = take(text.chars().rev(), tail).chars().rev().collect();
        format!("{start}…{end}")
    }

    /// The field of a CSV record.
    pub fn field(&self) -> String {
        match self {
            Cell::Whole(text) | Cell::Name(text) | Cell::Node(text) | Cell::Text(text) => {
                defused(&escape(text))
            }
            Cell::Time(ms) => time::rfc3339(*ms).unwrap_or_default(),
            Cell::Duration(ms) => (ms / 1_000).to_string(),
        }
    }
}

/// Whether a spreadsheet would run a cell with this text.
fn is_formula(text: &str) -> bool {
    text.trim_start_matches([' ', '"', '\'']).starts_with(['=', '+', '-', '@'])
}

/// Puts `'` before each formula. Where `;` separates lists, a spreadsheet starts a cell after it, and quotes do not
/// help: they count only at the start of what it takes for a cell.
fn defused(text: &str) -> String {
    let mark = |part: &str| if is_formula(part) { format!("'{part}") } else { part.to_owned() };
    text.split_inclusive(';').map(mark).collect()
}

/// The text of a field before it was `defused`.
pub fn restored(field: &str) -> String {
    let unmark = |part| str::strip_prefix(part, '\'').filter(|it| is_formula(it)).unwrap_or(part);
    field.split_inclusive(';').map(unmark).collect()
}

/// The first characters that fit into `width` columns.
fn take(characters: impl Iterator<Item = char>, width: usize) -> String {
    let fitting = characters.scan(width, |left, character| {
        *left = left.checked_sub(character.width().unwrap_or(0))?;
        Some(character)
    });
    fitting.collect()
}
