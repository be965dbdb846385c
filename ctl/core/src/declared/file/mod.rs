//! Reads a file of pools and reservations.

mod document;
mod form;
mod table;
#[cfg(test)]
mod takes_effect;

use std::io;
use std::path::{Path, PathBuf};

use quorate_proto::v1;
use quorate_text::file::{self, Limited};
use quorate_text::yaml;

use self::document::{Declared, Excess};
use self::table::Table;
use crate::declared::explained;
use crate::error::{Error, PartError, Result};
use crate::output::print_note;

/// Largest file in MiB.
const MAX_MIB: u64 = 16;

#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
struct BadFile {
    path: PathBuf,
    problem: Problem,
}

impl PartError for BadFile {}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("{}. `quoratectl apply --help` shows an example", explained(&.0.to_string()))]
    Yaml(#[from] yaml::Error),
    #[error(transparent)]
    Table(#[from] table::Problem),
    #[error(transparent)]
    Excess(#[from] Excess),
    #[error("line {0} has a tab or a no-break space: use plain spaces")]
    Indentation(usize),
    #[error("document {0} has no version: add the line `version: 1`")]
    NoVersion(usize),
    #[error(
        "it has neither `pools` nor `reservations`. `quoratectl apply --help` shows an example"
    )]
    Empty,
}

/// The objects of all files. `-` is standard input.
///
/// # Errors
/// If a file cannot be read or has a mistake, if the objects do not fit into one request, or if only spreadsheets would `prune`.
pub fn read(paths: &[PathBuf], prune: bool) -> Result<v1::ApplyPoolsRequest> {
    let mut all = Declared::default();
    for path in paths {
        let added = read_one(path).and_then(|declared| Ok(all.append(declared)?));
        added.map_err(|problem| BadFile { path: path.clone(), problem })?;
    }
    if prune && !all.has_lists {
        return Err(Error::Usage(
            "a spreadsheet has no pools, so --prune would delete them: give the file with your pools too, as from \
             `quoratectl pool list -o yaml`",
        ));
    }
    Ok(v1::ApplyPoolsRequest { prune, ..all.into() })
}

fn read_one(path: &Path) -> Result<Declared, Problem> {
    let text = file::open(path, MAX_MIB).and_then(Limited::into_text)?;
    let table = Table::find(&text).transpose().filter(|_| !form::is_versioned_yaml(&text));
    let Some(table) = table.transpose()? else { return documents(&text) };
    let declared = table.reservations()?;
    if let Some(ignored) = table.ignored_columns() {
        print_note(&format!("note: these columns of {} are ignored: {ignored}", path.display()));
    }
    Ok(declared)
}

/// The documents of one file. After the first fault, further ones are dropped.
#[derive(Default)]
struct Documents {
    all: Declared,
    count: usize,
    fault: Option<Problem>,
}

impl Extend<Declared> for Documents {
    fn extend<I: IntoIterator<Item = Declared>>(&mut self, documents: I) {
        for document in documents {
            self.count += 1;
            self.fault = match self.fault.take() {
                None if !document.has_version => Some(Problem::NoVersion(self.count)),
                None => self.all.append(document).err().map(Problem::from),
                earlier => earlier,
            };
        }
    }
}

fn documents(text: &str) -> Result<Declared, Problem> {
    let documents = yaml::documents::<Declared, Documents>(text).map_err(|error| {
        let is_odd = |(_, line): &(usize, &str)| {
            line.trim_start_matches(' ').starts_with(['\t', '\u{a0}']) || line.contains(":\u{a0}")
        };
        // The parser can take such a line for the end of the one before it.
        let before = error.place.map_or(0, |(line, _)| line.saturating_sub(1));
        let odd =
            (1..).zip(text.lines()).skip(before).take(2).find(is_odd).map(|(number, _)| number);
        match odd.filter(|_| !text.trim_start().starts_with('{')) {
            Some(number) => Problem::Indentation(number),
            None => error.into(),
        }
    })?;
    match documents.fault {
        Some(fault) => Err(fault),
        // With --prune, the output of a generator that has failed would delete everything.
        None if !documents.all.has_lists => Err(Problem::Empty),
        None => Ok(documents.all),
    }
}
