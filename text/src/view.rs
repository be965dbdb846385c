//! A result as a table for people, or as JSON and YAML for programs.

use std::io::{self, IsTerminal as _, Write as _};

use comfy_table::{Attribute, Color, Table, presets};
use serde::Serialize;

use crate::words::{escape_json, is_invisible};
use crate::yaml;

/// Width of a table, unless the terminal is wider.
const WIDTH: usize = 80;

/// Why a result was not written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// stdout cannot be written to.
    #[error("cannot write the result: {0}")]
    Write(#[from] io::Error),
    /// The result has no form in JSON.
    #[error("cannot write the result as JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The result has no form in YAML.
    #[error("cannot write the result as YAML: {0}")]
    Yaml(#[from] yaml::WriteError),
}

/// A result. Its JSON and YAML keys are stable; its table is not.
pub trait View: Serialize {
    /// The result for people, without a line end.
    fn table(&self, style: Style) -> String;
}

/// Writes text to stdout at once.
pub fn print(text: &str) -> Result<(), Error> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(text.as_bytes())?;
    Ok(stdout.flush()?)
}

/// The same, with a line end unless the text has one.
pub fn print_line(text: &str) -> Result<(), Error> {
    print(&format!("{}\n", text.strip_suffix('\n').unwrap_or(text)))
}

/// A value as indented JSON.
pub fn json(view: &impl Serialize) -> Result<String, Error> {
    Ok(escape_json(&serde_json::to_string_pretty(view)?))
}

/// A value as YAML. Falls back to JSON, which is YAML too, for invisible characters: the YAML writer does not escape them.
pub fn yaml(view: &impl Serialize) -> Result<String, Error> {
    let text = yaml::write(view)?;
    if text.contains(is_invisible) { json(view) } else { Ok(text) }
}

/// How tables look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// Whether titles are bold, and good and bad values have colours.
    pub colour: bool,
    /// Whether columns have titles.
    pub headers: bool,
    /// With all columns, however wide that is.
    pub wide: bool,
    /// Whether names and columns give way to the width. In a pipe they do not, so that `grep` finds them.
    pub must_fit: bool,
    /// Columns of the terminal.
    pub width: usize,
}

impl Style {
    /// For a table that does not go to stdout.
    pub const PLAIN: Style =
        Style { colour: false, headers: true, wide: false, must_fit: false, width: WIDTH };

    /// Colours on a terminal, unless `NO_COLOR` is set (<https://no-color.org>).
    pub fn of_stdout() -> Style {
        let unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_terminal = io::stdout().is_terminal();
        Style {
            colour: !unwanted && is_terminal,
            must_fit: is_terminal,
            width: Table::new().width().map_or(WIDTH, usize::from).max(WIDTH),
            ..Style::PLAIN
        }
    }
}

/// A cell of a table.
#[derive(Clone, Debug)]
pub enum Value {
    /// Without a colour.
    Plain(String),
    /// Green.
    Good(String),
    /// Red.
    Bad(String),
}

impl Value {
    fn cell(self, style: Style) -> comfy_table::Cell {
        let (text, colour) = match self {
            Value::Plain(text) => return comfy_table::Cell::new(text),
            Value::Good(text) => (text, Color::Green),
            Value::Bad(text) => (text, Color::Red),
        };
        if style.colour {
            comfy_table::Cell::new(text).fg(colour)
        } else {
            comfy_table::Cell::new(text)
        }
    }
}

impl<T: ToString> From<T> for Value {
    fn from(value: T) -> Value {
        Value::Plain(value.to_string())
    }
}

/// A table with a header, or the text `empty` if there are no rows.
pub fn grid<const N: usize>(
    style: Style,
    header: [&str; N],
    rows: impl IntoIterator<Item = [Value; N]>,
    empty: &str,
) -> String {
    grid_of(style, header.map(Some), rows, empty)
}

/// The same, without the columns that have no title.
pub fn grid_of<const N: usize>(
    style: Style,
    titles: [Option<&str>; N],
    rows: impl IntoIterator<Item = [Value; N]>,
    empty: &str,
) -> String {
    let mut table = blank(style);
    let mut header: Vec<comfy_table::Cell> =
        titles.into_iter().flatten().map(comfy_table::Cell::new).collect();
    if style.colour {
        header = header.into_iter().map(|cell| cell.add_attribute(Attribute::Bold)).collect();
    }
    if style.headers {
        table.set_header(header);
    }
    for row in rows {
        table.add_row(
            row.into_iter()
                .zip(titles)
                .filter_map(|(value, title)| title.map(|_| value.cell(style))),
        );
    }
    if table.is_empty() { empty.to_owned() } else { finish(table) }
}

/// A table with one name and its value on each line.
pub fn fields(style: Style, rows: impl IntoIterator<Item = (&'static str, Value)>) -> String {
    let mut table = blank(style);
    for (name, value) in rows {
        let name = comfy_table::Cell::new(name);
        let name = if style.colour { name.add_attribute(Attribute::Bold) } else { name };
        table.add_row([name, value.cell(style)]);
    }
    finish(table)
}

fn blank(style: Style) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    if style.colour {
        table.enforce_styling();
    } else {
        table.force_no_tty();
    }
    table
}

fn finish(mut table: Table) -> String {
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}
