//! Reads reservations from CSV, as spreadsheets, NetBox and `reservation list` write it.

use std::cmp::Reverse;
use std::io::Read;

use csv::{Reader, ReaderBuilder, StringRecord, Trim};
use quorate_netconf::config::spelling;
use quorate_proto::limits::MAX_TEXT_BYTES;
use quorate_proto::v1;
use quorate_text::words::{excerpt, some_of};

use super::document::{Declared, Excess};
use super::form;
use crate::declared;
use crate::output::restored;
use crate::parse::{self, ParseError};

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The row with the names of the columns must be among so many lines.
const MAX_TITLE_LINES: usize = 30;
/// Most bytes of that row.
const MAX_HEADER_BYTES: usize = 16 << 10;
/// Most bytes of any other row. Each of its cells takes memory, even an empty one.
const MAX_ROW_BYTES: u64 = 1 << 20;
/// Most characters of a cell in a message.
const SHOWN: usize = 50;
// The names of each column, in lower case and without blanks and dashes.
const FIRST: &[&str] = &[
    "address",
    "ipaddress",
    "ip",
    "range",
    "iprange",
    "first",
    "firstaddress",
    "start",
    "startaddress",
    "startip",
    "firstip",
];
const LAST: &[&str] = &["last", "lastaddress", "end", "endaddress", "endip", "lastip"];
const SPACE: &[&str] = &["space"];
/// Columns that may be about the address space. Quorate cannot know which space they mean.
const LIKE_SPACE: [&str; 4] = ["space", "addressspace", "networkname", "vrf"];
/// A column with one of these words in its title is about a device's network. An address in any other may be the device's own.
const OF_NETWORK: [&str; 14] = [
    "mask",
    "netmask",
    "subnet",
    "prefix",
    "network",
    "cidr",
    "broadcast",
    "gateway",
    "gw",
    "router",
    "dns",
    "nameserver",
    "ntp",
    "nat",
];
/// Columns that may say how many addresses a row stands for.
const LIKE_COUNT: [&str; 4] = ["count", "size", "quantity", "addresses"];
const IDENTITY: &[&str] = &["identity", "for"];
/// The first of these that is not empty counts.
const NOTE: &[&str] =
    &["note", "notes", "description", "comment", "comments", "dnsname", "hostname", "name"];

/// Why a table cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Problem {
    #[error(
        "it looks like CSV, but no row names its columns. Put one such as `address,note` above the addresses"
    )]
    NoHeader,
    #[error("the columns {0:?} and {1:?} of this CSV mean the same: rename one")]
    Twice(String, String),
    #[error("line {0}: invalid value {1:?} ({2})")]
    Value(u64, String, ParseError),
    #[error("line {0} has no address: remove it, or fill it in")]
    NoAddress(u64),
    #[error("line {0} has more cells than there are columns: put quotes around a text with {1:?}")]
    Cells(u64, char),
    #[error("line {0} opens a quote that it does not close")]
    Quote(u64),
    #[error("line {0} has a cell of more than {MAX_TEXT_BYTES} bytes")]
    Long(u64),
    #[error("line {0} has more than {MAX_ROW_BYTES} bytes")]
    Wide(u64),
    #[error(
        "line {0} has {2:?} in the column {1:?}, which Quorate does not read. If that is an address space, name the column \
         `space`, and empty its cells for the default space. If not, remove the column"
    )]
    MayBeSpace(u64, String, String),
    #[error(
        "line {0} has an address in the column {1:?}, which Quorate does not read. If it ends a range, name the column \
         `last`. To reserve it too, give it a row of its own. Otherwise remove the column"
    )]
    MayBeAddress(u64, String),
    #[error(
        "line {0} has a number in the column {1:?}, which Quorate does not read. If it counts addresses, write the last of them \
         in a column `last`. Otherwise remove the column"
    )]
    MayBeCount(u64, String),
    #[error(transparent)]
    Excess(#[from] Excess),
    #[error(transparent)]
    Csv(#[from] csv::Error),
}

/// A text with a reservation in each row.
pub(super) struct Table<'a> {
    /// The text after the header.
    rows: &'a str,
    /// Number of lines before that.
    skipped: u64,
    separator: u8,
    header: StringRecord,
    /// The cells of the header, written like the names above.
    names: Vec<String>,
}

fn reader<R: Read>(input: R, separator: u8) -> Reader<R> {
    let mut options = ReaderBuilder::new();
    options.has_headers(false).flexible(true).trim(Trim::All).delimiter(separator);
    options.from_reader(input)
}

impl<'a> Table<'a> {
    /// `None` if the text is not a table. A list with one address on each line needs no header.
    pub(super) fn find(text: &'a str) -> Result<Option<Table<'a>>, Problem> {
        let (mut rest, mut skipped) = (text, 0);
        // A line end can be two characters.
        let lines = text.split_inclusive(['\n', '\r']).take(2 * MAX_TITLE_LINES);
        for line in
            lines.take_while(|line| line.len() <= MAX_HEADER_BYTES && !form::begins_yaml(line))
        {
            let (after, lines) = (&rest[line.len()..], skipped + u64::from(line.ends_with('\n')));
            let readings = SEPARATORS
                .map(|by| Some((reader(line.as_bytes(), by).records().next()?.ok()?, by)));
            let mut readings: Vec<_> = readings.into_iter().flatten().collect();
            readings.retain(|(cells, _)| !cells[0].starts_with('#') || cells[0].len() == 1);
            readings.sort_by_key(|(cells, _)| Reverse(cells.len()));
            for (cells, separator) in readings {
                let found = Table::new(after, lines, separator, cells);
                if found.column(FIRST)?.is_some() {
                    return Ok(Some(found));
                }
                if found.header.iter().any(|cell| parse::range(cell).is_ok()) {
                    // YAML with a mistake must not pass for titles and an address.
                    if form::names_a_version(text) {
                        return Ok(None);
                    }
                    let list = Table::new(rest, skipped, separator, vec!["address"].into());
                    return (found.header.len() == 1)
                        .then_some(Some(list))
                        .ok_or(Problem::NoHeader);
                }
            }
            (rest, skipped) = (after, lines);
        }
        Ok(None)
    }

    fn new(rows: &'a str, skipped: u64, separator: u8, header: StringRecord) -> Table<'a> {
        let name = |cell: &str| cell.to_lowercase().replace([' ', '_', '-'], "");
        Table { rows, skipped, separator, names: header.iter().map(name).collect(), header }
    }

    /// The position of the column with one of these names.
    fn column(&self, names: &[&str]) -> Result<Option<usize>, Problem> {
        let mut found = (0..self.names.len()).filter(|at| names.contains(&&*self.names[*at]));
        match (found.next(), found.next()) {
            (Some(one), Some(other)) => {
                Err(Problem::Twice(self.header[one].to_owned(), self.header[other].to_owned()))
            }
            (one, _) => Ok(one),
        }
    }

    /// The titles of the columns that are not read, if there are any.
    pub(super) fn ignored_columns(&self) -> Option<String> {
        let all = self.header.iter().zip(&self.names);
        let ignored = all.filter(|(_, name)| !name.is_empty() && !is_read(name));
        let titles: Vec<_> = ignored.map(|(title, _)| excerpt(title, SHOWN)).collect();
        (!titles.is_empty()).then(|| some_of(&titles))
    }

    pub(super) fn reservations(&self) -> Result<Declared, Problem> {
        let columns = [self.column(FIRST)?, self.column(LAST)?];
        let (space, identity) = (self.column(SPACE)?, self.column(IDENTITY)?);
        let position = |note| self.names.iter().position(|name| name == note);
        let notes: Vec<_> = NOTE.iter().map(position).collect();
        let mut declared = Declared::default();
        let (mut rows, mut row) =
            (reader(self.rows.as_bytes().take(MAX_ROW_BYTES), self.separator), StringRecord::new());
        let doubtful = self.doubtful_columns();
        while rows.read_record(&mut row)? {
            if rows.get_ref().limit() == 0 {
                return Err(Problem::Wide(self.line_of(&row)));
            }
            rows.get_mut().set_limit(MAX_ROW_BYTES);
            let is_comment =
                row[0].starts_with('#') && row.iter().all(|it| parse::range(it).is_err());
            if row.as_slice().is_empty() || is_comment {
                continue;
            }
            let line = self.line_of(&row);
            self.check(&row, line)?;
            doubtful.iter().try_for_each(|column| self.check_unread(&row, line, *column))?;
            let cell =
                |column: Option<usize>| column.and_then(|at| row.get(at)).map_or("", text_of);
            let [first, last] = columns.map(cell);
            if first.is_empty() {
                return Err(Problem::NoAddress(line));
            }
            let invalid = |text: &str, error| Problem::Value(line, excerpt(text, SHOWN), error);
            let range = parse::range(first).map_err(|error| invalid(first, error))?;
            let last = parse::address(last).map_err(|error| invalid(last, error))?;
            let note = notes.iter().map(|column| cell(*column)).find(|note| !note.is_empty());
            declared.add_reservation(v1::Reservation {
                space: cell(space).to_owned(),
                identity: cell(identity).to_owned(),
                note: restored(note.unwrap_or_default()),
                ..declared::reservation(range, last.0)
            })?;
        }
        // Empty lines are no row, so the loop cannot notice that they have used up the limit.
        if rows.get_ref().limit() == 0 {
            return Err(Problem::Wide(self.line_of(&row)));
        }
        Ok(declared)
    }

    /// The columns that are not read, although they may have addresses, or the space that the table lacks.
    fn doubtful_columns(&self) -> Vec<(usize, Meant)> {
        let lacks = |names: &[&str]| !self.names.iter().any(|name| names.contains(&&**name));
        let meant = |name: &str, title: &str| {
            if lacks(SPACE) && spelling::meant(name, LIKE_SPACE).is_some() {
                return Some(Meant::Space);
            }
            let mut words = title.split(|it: char| !it.is_alphabetic()).map(str::to_lowercase);
            match words.any(|word| OF_NETWORK.contains(&&*word)) {
                true => None,
                false if lacks(LAST) && LIKE_COUNT.contains(&name) => Some(Meant::Count),
                false => Some(Meant::Address),
            }
        };
        let unread = self.names.iter().enumerate().filter(|(_, name)| !is_read(name));
        unread.filter_map(|(at, name)| Some((at, meant(name, &self.header[at])?))).collect()
    }

    /// Refuses a row that would reserve other addresses if such a column were read.
    fn check_unread(
        &self,
        row: &StringRecord,
        line: u64,
        (at, meant): (usize, Meant),
    ) -> Result<(), Problem> {
        let (title, cell) = (|| excerpt(&self.header[at], SHOWN), row.get(at).map_or("", text_of));
        // NetBox writes `Global` for an address without a VRF.
        let is_default = ["", "global", "default"].iter().any(|it| cell.eq_ignore_ascii_case(it));
        match meant {
            Meant::Space if !is_default => {
                Err(Problem::MayBeSpace(line, title(), excerpt(cell, SHOWN)))
            }
            Meant::Address | Meant::Count if parse::range(cell).is_ok() => {
                Err(Problem::MayBeAddress(line, title()))
            }
            Meant::Count if cell.parse().is_ok_and(|count: u64| count > 1) => {
                Err(Problem::MayBeCount(line, title()))
            }
            Meant::Space | Meant::Address | Meant::Count => Ok(()),
        }
    }

    /// The number of the line in which a row starts. The parser's position is before the line ends above it.
    fn line_of(&self, row: &StringRecord) -> u64 {
        let Some(start) = row.position() else { return 0 };
        let rest = self.rows.bytes().skip(usize::try_from(start.byte()).unwrap_or(usize::MAX));
        let ends = rest.take_while(|byte| b"\r\n".contains(byte)).filter(|byte| *byte == b'\n');
        self.skipped + start.line() + ends.count() as u64
    }

    /// Refuses a row that the parser reads otherwise than it was meant.
    fn check(&self, row: &StringRecord, line: u64) -> Result<(), Problem> {
        let separator = char::from(self.separator);
        let is_row = |text: &str| {
            let mut cells = text.split(separator);
            text.matches(separator).count() + 1 >= self.header.len()
                && cells.any(|cell| parse::range(cell).is_ok())
        };
        if row.iter().any(|cell| cell.lines().skip(1).any(is_row)) {
            Err(Problem::Quote(line))
        } else if row.iter().skip(self.header.len()).any(|cell| !cell.is_empty()) {
            Err(Problem::Cells(line, separator))
        } else if row.iter().any(|cell| cell.len() > MAX_TEXT_BYTES) {
            Err(Problem::Long(line))
        } else {
            Ok(())
        }
    }
}

/// What a column that is not read may stand for.
#[derive(Clone, Copy)]
enum Meant {
    Space,
    Address,
    Count,
}

fn is_read(column: &str) -> bool {
    [FIRST, LAST, SPACE, IDENTITY, NOTE].iter().any(|names| names.contains(&column))
}

/// A dash stands for nothing.
fn text_of(cell: &str) -> &str {
    if ["-", "—"].contains(&cell) { "" } else { cell }
}
