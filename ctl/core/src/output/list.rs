//! Writes a list page by page, so that output starts at once and memory does not grow with it.

use std::io;

use quorate_text::view::{self, Style, json, print};
use quorate_text::words::{escape, escape_json, is_invisible};
use quorate_text::yaml;
use serde::Serialize;
use unicode_width::UnicodeWidthStr as _;

use super::{Cell, Column, Format, Output};
use crate::error::Result;

/// Blanks between two columns.
const GAP: usize = 2;
/// No column shrinks below this width.
const NARROWEST: usize = 8;

/// An item of a list. Its JSON keys are stable, and so are the columns of its CSV: new ones go to the end.
pub trait Row: Serialize + Sized + 'static {
    /// Key of the list in JSON and YAML.
    const KEY: &'static str;
    /// What a table says in place of an empty list.
    const EMPTY: &'static str;
    /// In the order of the table.
    const COLUMNS: &'static [Column<Self>];

    /// What other commands take to name this item.
    fn name(&self) -> String;
}

/// A list that is being written to stdout.
pub struct List<R: Row> {
    output: Output,
    style: Style,
    /// The columns that are written, with the widths that their cells have needed so far.
    columns: Vec<(&'static Column<R>, Width)>,
    started: bool,
    endless: bool,
}

#[derive(Clone, Copy)]
struct Width {
    wanted: usize,
    least: usize,
}

impl<R: Row> List<R> {
    /// A list on stdout.
    pub fn new(output: Output) -> Self {
        List::with_style(output, output.style())
    }

    fn with_style(output: Output, style: Style) -> Self {
        let is_table = output.format == Format::Table;
        let columns = R::COLUMNS
            .iter()
            .filter(|column| if is_table { column.in_table } else { column.in_wide })
            .map(|column| {
                (column, Width { wanted: column.title.len(), least: column.title.len() })
            });
        List { output, style, columns: columns.collect(), started: false, endless: false }
    }

    /// Leaves a column out of the narrow table unless it is needed.
    pub fn column_if(mut self, title: &str, needed: bool) -> Self {
        if !needed && self.output.format == Format::Table {
            self.columns.retain(|(column, _)| column.title != title);
        }
        self
    }

    /// For a list without an end: each item is a line of JSON, or a document of YAML.
    pub fn endless(self) -> Self {
        List { endless: true, ..self }
    }

    /// Writes the next items.
    pub fn write(&mut self, rows: &[R]) -> Result<()> {
        Ok(print(&self.page(rows)?)?)
    }

    /// Ends the list. Without this, its JSON is not valid, so that a list that broke off does not pass for a whole one.
    pub fn finish(self) -> Result<()> {
        self.finish_with(&serde_json::Map::new())
    }

    /// The same, with the fields of `more` as further keys of JSON and YAML.
    pub fn finish_with(self, more: &impl Serialize) -> Result<()> {
        Ok(print(&self.end(more)?)?)
    }

    /// Writes a whole list.
    pub fn write_all(mut self, rows: &[R]) -> Result<()> {
        self.write(rows)?;
        self.finish()
    }

    /// A list for [`List::into_table`].
    pub fn inside(style: Style) -> Self {
        let format = if style.wide { Format::Wide } else { Format::Table };
        List::with_style(Output { format, headers: style.headers }, style)
    }

    /// A whole list as a part of another result, without a line end.
    pub fn into_table(mut self, rows: &[R]) -> String {
        if rows.is_empty() { R::EMPTY.to_owned() } else { self.table(rows).trim_end().to_owned() }
    }

    fn page(&mut self, rows: &[R]) -> Result<String> {
        if rows.is_empty() {
            return Ok(String::new());
        }
        let text = match self.output.format {
            Format::Table | Format::Wide => self.table(rows),
            Format::Csv => self.csv(rows)?,
            Format::Name => rows.iter().map(|row| escape(&row.name()) + "\n").collect(),
            Format::Json => self.json(rows)?,
            Format::Yaml => self.yaml(rows)?,
        };
        self.started = true;
        Ok(text)
    }

    fn end(&self, more: &impl Serialize) -> Result<String> {
        let more_json = json(more)?;
        let fields = more_json.strip_prefix("{\n");
        Ok(match (self.output.format, self.started) {
            (Format::Table | Format::Wide, false) if self.output.headers => {
                format!("{}\n", R::EMPTY)
            }
            (Format::Csv, false) => self.csv(&[])?,
            (Format::Json, started) => {
                let list =
                    if started { "\n  ]".to_owned() } else { format!("{{\n  \"{}\": []", R::KEY) };
                list + &fields.map_or_else(|| "\n}\n".to_owned(), |fields| format!(",\n{fields}\n"))
            }
            (Format::Yaml, started) => {
                let mut text = if started { String::new() } else { format!("{}: []\n", R::KEY) };
                for (key, value) in serde_json::to_value(more)?.as_object().into_iter().flatten() {
                    text += &format!("{key}: {}\n", json_line(value)?);
                }
                text
            }
            _ => String::new(),
        })
    }

    fn json(&self, rows: &[R]) -> Result<String> {
        if self.endless {
            return rows.iter().map(|row| Ok(json_line(row)? + "\n")).collect();
        }
        let indented =
            rows.iter().map(|row| Ok(format!("\n{}", json(row)?).replace('\n', "\n    ")));
        let start = if self.started { ",".to_owned() } else { format!("{{\n  \"{}\": [", R::KEY) };
        Ok(start + &indented.collect::<Result<Vec<_>>>()?.join(","))
    }

    fn yaml(&self, rows: &[R]) -> Result<String> {
        let mut text =
            if self.started || self.endless { String::new() } else { format!("{}:\n", R::KEY) };
        for row in rows {
            let (item, mark) = if self.endless {
                (format!("---\n{}", yaml::write(row).map_err(view::Error::from)?), "---")
            } else {
                (yaml::write(&[row]).map_err(view::Error::from)?, "-")
            };
            // JSON is YAML too, and escapes what the YAML writer does not.
            text += &if item.contains(is_invisible) {
                format!("{mark} {}\n", json_line(row)?)
            } else {
                item
            };
        }
        Ok(text)
    }

    fn csv(&self, rows: &[R]) -> io::Result<String> {
        let mut records = csv::Writer::from_writer(Vec::new());
        let columns = || self.columns.iter().map(|(column, _)| column);
        if self.output.headers && !self.started {
            records.write_record(columns().map(|column| {
                column.csv_name.unwrap_or(column.title).to_lowercase().replace(' ', "_")
            }))?;
        }
        for row in rows {
            records.write_record(columns().map(|column| (column.cell)(row).field()))?;
        }
        records.flush()?;
        Ok(String::from_utf8_lossy(records.get_ref()).into_owned())
    }

    fn table(&mut self, rows: &[R]) -> String {
        if !self.started {
            self.columns.retain(|(column, _)| {
                let shown = |row| (column.cell)(row).shown();
                !column.if_varied || rows.windows(2).any(|pair| shown(&pair[0]) != shown(&pair[1]))
            });
        }
        let fitted = |cell: Cell| if self.style.must_fit { cell.narrowed() } else { cell };
        let cells = |row| self.columns.iter().map(|(it, _)| fitted((it.cell)(row))).collect();
        let lines: Vec<Vec<Cell>> = rows.iter().map(cells).collect();
        for cells in &lines {
            for (cell, (_, width)) in cells.iter().zip(&mut self.columns) {
                let wanted = cell.shown().width();
                width.wanted = width.wanted.max(wanted);
                width.least =
                    width.least.max(if cell.can_shrink() { wanted.min(NARROWEST) } else { wanted });
            }
        }
        if !self.started
            && self.excess() > 0
            && let Some(optional) = self.columns.iter().position(|(column, _)| column.optional)
        {
            self.columns.remove(optional);
            return self.table(rows);
        }
        let widths = self.widths();
        let mut text = String::new();
        if self.output.headers && !self.started {
            let titles: Vec<Cell> =
                self.columns.iter().map(|(column, _)| Cell::whole(column.title)).collect();
            let titles = line(&titles, &widths);
            text =
                if self.style.colour { format!("\x1b[1m{titles}\x1b[0m\n") } else { titles + "\n" };
        }
        text.extend(lines.iter().map(|cells| line(cells, &widths) + "\n"));
        text
    }

    /// By how much a narrow table is too wide.
    fn excess(&self) -> usize {
        let needed: usize = self.columns.iter().map(|(_, width)| width.wanted + GAP).sum();
        if self.style.must_fit { needed.saturating_sub(self.style.width + GAP) } else { 0 }
    }

    /// The widths of the columns. The widest ones shrink until a narrow table fits.
    fn widths(&self) -> Vec<usize> {
        let mut widths: Vec<Width> = self.columns.iter().map(|(_, width)| *width).collect();
        for _ in 0..self.excess() {
            let can_shrink = widths.iter_mut().filter(|width| width.wanted > width.least);
            let Some(widest) = can_shrink.max_by_key(|width| width.wanted) else { break };
            widest.wanted -= 1;
        }
        widths.into_iter().map(|width| width.wanted).collect()
    }
}

fn line(cells: &[Cell], widths: &[usize]) -> String {
    let mut line = String::new();
    for (cell, width) in cells.iter().zip(widths) {
        let text = cell.within(*width);
        line.push_str(&text);
        line.extend(std::iter::repeat_n(' ', width.saturating_sub(text.width()) + GAP));
    }
    line.truncate(line.trim_end().len());
    line
}

fn json_line(value: &impl Serialize) -> Result<String> {
    Ok(escape_json(&serde_json::to_string(value)?))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[derive(Serialize)]
    struct Item(String);

    impl Row for Item {
        const KEY: &'static str = "items";
        const EMPTY: &'static str = "no items";
        const COLUMNS: &'static [Column<Self>] = &[
            Column::new("POD NAME", |item| Cell::Name(item.0.clone())),
            Column::new("ADDRESS", |_| Cell::whole("fd00:1234:5678:9abc::1")),
        ];

        fn name(&self) -> String {
            self.0.clone()
        }
    }

    fn written(format: Format, headers: bool, pages: &[&[&str]]) -> String {
        let style = Style { headers, must_fit: format == Format::Table, ..Style::PLAIN };
        let mut list = List::with_style(Output { format, headers }, style);
        let items =
            |page: &[&str]| page.iter().map(|name| Item((*name).to_owned())).collect::<Vec<_>>();
        let text: String = pages.iter().map(|page| list.page(&items(page)).unwrap()).collect();
        text + &list.end(&json!({"more": "a\u{202e}"})).unwrap()
    }

    #[test]
    fn pages_make_one_document() {
        let pages: [&[&str]; 4] = [&[], &["a", "b\nc\n\n"], &[], &["d\u{202e}", "- e"]];
        for count in 0..=pages.len() {
            let pages = &pages[..count];
            let expected = json!({"items": pages.concat(), "more": "a\u{202e}"});
            let [json, yaml] =
                [Format::Json, Format::Yaml].map(|format| written(format, true, pages));
            assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), expected);
            assert_eq!(yaml::values(&yaml).unwrap(), [expected], "{yaml}");
            assert!(!(json + &yaml).contains('\u{202e}'));
        }
    }

    #[test]
    fn names_shrink_to_fit_a_table_and_addresses_do_not() {
        let long = format!("shop/{}-x7k2p", "店".repeat(60));
        let table = written(Format::Table, true, &[&["short"], &[&long]]);
        assert!(table.lines().all(|line| line.width() <= 80), "{table}");
        assert!(
            table.contains("shop/店")
                && table.contains("店-x7k2p")
                && table.ends_with("fd00:1234:5678:9abc::1\n")
        );
        assert!(written(Format::Wide, true, &[&[&long]]).contains(&long));
    }

    #[test]
    fn only_a_terminal_gets_less_than_everything() {
        #[derive(Serialize)]
        struct Long;
        impl Row for Long {
            const KEY: &'static str = "";
            const EMPTY: &'static str = "";
            const COLUMNS: &'static [Column<Self>] = &[
                Column::new("POD", |_| Cell::Name("p".repeat(100))),
                Column::new("NODE", |_| Cell::Node("worker-1.example.org".into())),
                Column::new("MORE", |_: &Self| Cell::whole("more")).optional(),
            ];

            fn name(&self) -> String {
                String::new()
            }
        }
        let table = |must_fit| List::inside(Style { must_fit, ..Style::PLAIN }).into_table(&[Long]);
        assert!(
            table(false).ends_with(&format!("{}  worker-1.example.org  more", "p".repeat(100)))
        );
        assert!(
            table(true).contains('…') && table(true).ends_with("p  worker-1"),
            "{}",
            table(true)
        );
    }

    #[test]
    fn names_stay_text_in_a_spreadsheet() {
        let formulas = ["=1+1", "a;=1; @b;c", "a;\"-1"];
        let csv = written(Format::Csv, true, &[&formulas, &["a,\"b\""]]);
        let csv = csv.replace(",fd00:1234:5678:9abc::1", "");
        let expected =
            ["pod_name,address", "'=1+1", "a;'=1;' @b;c", r#""a;'""-1""#, r#""a,""b""""#];
        assert_eq!(Vec::from_iter(csv.lines()), expected);
        for text in formulas.into_iter().chain(["'=a;'b"]) {
            assert_eq!(crate::output::restored(&Cell::whole(text).field()), text);
        }
    }

    #[test]
    fn an_empty_list_without_headers_has_no_lines() {
        for format in [Format::Table, Format::Wide, Format::Csv, Format::Name] {
            assert_eq!(written(format, false, &[]), "");
        }
    }
}
