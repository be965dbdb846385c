//! Writes results to stdout: as tables for people, as JSON, YAML or CSV for programs.

mod cell;
mod list;

use quorate_text::view::{self, Style, View};

use crate::cli::Format;
use crate::error::Result;

pub(crate) use cell::{Cell, Column, restored};
pub(crate) use list::{List, Row};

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

    fn style(self) -> Style {
        let stdout = Style::of_stdout();
        let must_fit = stdout.must_fit && self.format == Format::Table;
        Style { must_fit, headers: self.headers, wide: self.format == Format::Wide, ..stdout }
    }
}

/// Writes a result to stdout.
pub(crate) fn write(output: Output, view: &impl View) -> Result<()> {
    let text = match output.format {
        // Only verbs that write a `List` are run with CSV and names.
        Format::Table | Format::Wide | Format::Csv | Format::Name => view.table(output.style()),
        Format::Json => view::json(view)?,
        Format::Yaml => view::yaml(view)?,
    };
    Ok(view::print_line(&text)?)
}
