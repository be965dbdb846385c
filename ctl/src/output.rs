//! Writes results to stdout: as tables for people, as JSON, YAML or CSV for programs.

mod cell;
mod list;

use std::io::IsTerminal as _;

use comfy_table::{Attribute, Color, Table, presets};
use quorate_shim::formats::yaml;
use serde::Serialize;

use crate::cli::Format;
use crate::error::Result;
use crate::text::{escape_json, is_invisible};

pub(crate) use cell::{Cell, Column, restored};
pub(crate) use list::{List, Row};

/// Width of a table, unless the terminal is wider.
const WIDTH: usize = 80;

/// How the command line wants results to be written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    pub(crate) format: Format,
    pub(crate) headers: bool,
}

impl Output {
    /// Whether the format is for people.
    pub(crate) fn is_table(self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }
}

/// A result. Its JSON and YAML keys are stable; its table is not.
pub(crate) trait View: Serialize {
    /// The result for people, without a line end.
    fn table(&self, style: Style) -> String;
}

/// Writes a result to stdout.
pub(crate) fn write(output: Output, view: &impl View) -> Result<()> {
    let mut text = match output.format {
        // `Cli::check` allows CSV and names only for commands that write a `List`.
        Format::Table | Format::Wide | Format::Csv | Format::Name => {
            view.table(Style::of_stdout(output))
        }
        Format::Json => json(view)?,
        Format::Yaml => yaml(view)?,
    };
    if !text.ends_with('\n') {
        text.push('\n');
    }
    list::print(&text)
}

/// A value as indented JSON.
pub(crate) fn json(view: &impl Serialize) -> Result<String> {
    Ok(escape_json(&serde_json::to_string_pretty(view)?))
}

/// Falls back to JSON, which is YAML too, for invisible characters: the YAML writer does not escape them.
fn yaml(view: &impl View) -> Result<String> {
    let text = yaml::write(view)?;
    if text.contains(is_invisible) { json(view) } else { Ok(text) }
}

/// How tables look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Style {
    pub(crate) colour: bool,
    headers: bool,
    /// With all columns, however wide that is.
    pub(crate) wide: bool,
    /// Whether names and columns give way to the width. In a pipe they do not, so that `grep` finds them.
    must_fit: bool,
    /// Columns of the terminal.
    pub(crate) width: usize,
}

impl Style {
    /// For a table that does not go to stdout.
    pub(crate) const PLAIN: Style =
        Style { colour: false, headers: true, wide: false, must_fit: false, width: WIDTH };

    /// Colours on a terminal, unless `NO_COLOR` is set (<https://no-color.org>).
    fn of_stdout(output: Output) -> Style {
        let unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_terminal = std::io::stdout().is_terminal();
        Style {
            colour: !unwanted && is_terminal,
            must_fit: is_terminal && output.format == Format::Table,
            headers: output.headers,
            wide: output.format == Format::Wide,
            width: Table::new().width().map_or(WIDTH, usize::from).max(WIDTH),
        }
    }
}

/// A cell of a table. Good values are green, bad ones red.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    Plain(String),
    Good(String),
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
pub(crate) fn grid<const N: usize>(
    style: Style,
    header: [&str; N],
    rows: impl IntoIterator<Item = [Value; N]>,
    empty: &str,
) -> String {
    grid_of(style, header.map(Some), rows, empty)
}

/// The same, without the columns that have no title.
pub(crate) fn grid_of<const N: usize>(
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
pub(crate) fn fields(
    style: Style,
    rows: impl IntoIterator<Item = (&'static str, Value)>,
) -> String {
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
    table.load_preset(presets::NOTHING);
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
