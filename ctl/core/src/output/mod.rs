//! Writes results to stdout: as tables for people, as JSON, YAML or CSV for programs.

mod cell;
mod list;

use std::io::Write as _;

use clap::ValueEnum;
use quorate_text::view::{self, Style, View};

use crate::error::Result;

pub use cell::{Cell, Column, restored};
pub use list::{List, Row};

/// How the command line wants results to be written.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    /// As `--output` says.
    pub format: Format,
    /// Whether columns have titles.
    pub headers: bool,
}

impl Output {
    /// Whether the format is for people.
    pub fn is_table(self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }

    fn style(self) -> Style {
        let stdout = Style::of_stdout();
        let must_fit = stdout.must_fit && self.format == Format::Table;
        Style { must_fit, headers: self.headers, wide: self.format == Format::Wide, ..stdout }
    }
}

/// Writes a result to stdout.
pub fn write(output: Output, view: &impl View) -> Result<()> {
    let text = match output.format {
        // Only verbs that write a `List` are run with CSV and names.
        Format::Table | Format::Wide | Format::Csv | Format::Name => view.table(output.style()),
        Format::Json => view::json(view)?,
        Format::Yaml => view::yaml(view)?,
    };
    Ok(view::print_line(&text)?)
}

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people; may change with any version
    Table,
    /// A table with all columns and nothing shortened
    Wide,
    /// For programs; existing keys never change
    Json,
    /// The same as json, written as YAML
    Yaml,
    /// Of lists, for spreadsheets
    Csv,
    /// Of lists: one name on each line
    Name,
}

/// Writes a line to stderr: stdout is for results only.
pub fn print_note(line: &str) {
    // A closed stderr must not fail the command.
    drop(writeln!(std::io::stderr(), "{}", quorate_text::words::escape(line)));
}

/// The text as one word for a shell.
pub fn quote(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:,=@".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
