//! Prints results to stdout, as tables for people or as JSON and YAML for programs. Logs go to
//! stderr.

use std::io::Write as _;

use comfy_table::{Cell, Table, presets};
use quorate_shim::formats::yaml;
use serde::Serialize;

use crate::error::Error;
use crate::settings::Format;

/// A result that can be printed. Its JSON keys are stable; its table may change.
pub trait View: Serialize {
    /// The table for people. A final newline is added if it is missing.
    fn table(&self) -> String;
}

/// Writes a result to stdout.
///
/// # Errors
/// If stdout cannot be written, or the result cannot be converted.
pub fn write(format: Format, view: &impl View) -> Result<(), Error> {
    let mut text = match format {
        Format::Table => view.table(),
        Format::Json => serde_json::to_string_pretty(view)?,
        Format::Yaml => yaml::write(view)?,
    };
    if !text.ends_with('\n') {
        text.push('\n');
    }
    bytes(text.as_bytes())
}

/// Writes the settings in force as JSON.
///
/// # Errors
/// If stdout is closed.
pub fn settings(settings: &impl Serialize) -> Result<(), Error> {
    let mut text = serde_json::to_string_pretty(settings)?;
    text.push('\n');
    bytes(text.as_bytes())
}

/// Writes bytes as they are.
///
/// # Errors
/// If stdout is closed.
pub fn bytes(bytes: &[u8]) -> Result<(), Error> {
    let mut stdout = std::io::stdout().lock();
    stdout.write_all(bytes).and_then(|()| stdout.flush()).map_err(Error::Write)
}

/// A table of names and values, one per line.
pub fn fields(rows: impl IntoIterator<Item = (&'static str, String)>) -> String {
    let mut table = blank();
    table.add_rows(rows.into_iter().map(|(name, value)| [Cell::new(name), Cell::new(value)]));
    finish(table)
}

/// A table with a header.
pub fn grid<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = blank();
    table.set_header(header);
    table.add_rows(rows);
    finish(table)
}

fn blank() -> Table {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING);
    table.force_no_tty();
    table
}

fn finish(mut table: Table) -> String {
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}
