//! Reads a file of pools and reservations.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use quorate_proto::v1;
use quorate_shim::config::encoding;
use quorate_shim::validate::source::is_deep;
use serde::Deserialize;
use serde::de::{DeserializeSeed as _, IgnoredAny};
use serde_norway::Deserializer;

use super::expansion::Allowance;
use super::objects::{DeclaredLists, PoolEntry};
use crate::error::{Error, Result};

/// Largest file in MiB.
const MAX_MIB: u64 = 16;
/// Most bytes that aliases may add to a file.
const MAX_REPEATED: usize = 4 << 20;

#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
struct BadFile {
    path: PathBuf,
    problem: Problem,
}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("the file has more than {MAX_MIB} MiB: split it")]
    Large,
    #[error(transparent)]
    Encoding(#[from] encoding::Error),
    #[error("its brackets are nested too deeply for a file of pools")]
    Deep,
    #[error("{}. `quoratectl apply --help` shows an example", explained(.0))]
    Yaml(#[from] serde_norway::Error),
    #[error("line {0} has a tab or a no-break space: use plain spaces")]
    Indentation(usize),
    #[error("document {0} has no version: add the line `version: 1`")]
    NoVersion(usize),
    #[error(
        "it has neither `pools` nor `reservations`. `quoratectl apply --help` shows an example"
    )]
    Empty,
}

/// The parser's message, without the keys that are accepted only to be ignored.
fn explained(error: &serde_norway::Error) -> String {
    let text = error.to_string().replace(
        "expected f64",
        "expected a count. It is not a setting like `coolDown` or `reservations`",
    );
    match text.split_once(", `version`, `inline`").zip(error.location()) {
        Some(((start, _ignored), at)) => format!("{start} at line {}", at.line()),
        None => text,
    }
}

/// Adds the objects of a file to a request. `-` is standard input.
pub(super) fn read(path: &Path, request: &mut v1::ApplyPoolsRequest) -> Result<()> {
    let result = bytes(path).and_then(|bytes| parse(&bytes, request));
    result.map_err(|problem| Error::command(BadFile { path: path.to_owned(), problem }))
}

fn bytes(path: &Path) -> std::result::Result<Vec<u8>, Problem> {
    let source: Box<dyn Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let (mut source, mut bytes) = (source.take((MAX_MIB << 20) + 1), Vec::new());
    source.read_to_end(&mut bytes)?;
    if source.limit() == 0 { Err(Problem::Large) } else { Ok(bytes) }
}

fn parse(bytes: &[u8], request: &mut v1::ApplyPoolsRequest) -> std::result::Result<(), Problem> {
    let mut text = encoding::text(bytes)?;
    // JSON may escape an emoji as two halves, which the YAML parser refuses.
    if (text.contains("\\ud") || text.contains("\\uD"))
        && let Ok(json) = serde_json::from_str::<serde_json::Value>(&text)
    {
        text = format!("{json:#}").into();
    }
    if is_deep(text.as_bytes()) {
        return Err(Problem::Deep);
    }
    documents(&text, request).map_err(|problem| {
        let Problem::Yaml(error) = &problem else { return problem };
        let number = error.location().map_or(1, |at| at.line());
        let line = text.lines().nth(number.saturating_sub(1)).unwrap_or_default();
        let is_json = text.trim_start().starts_with('{');
        let is_odd =
            line.trim_start_matches(' ').starts_with(['\t', '\u{a0}']) || line.contains(":\u{a0}");
        if is_odd && !is_json { Problem::Indentation(number) } else { problem }
    })
}

/// Each document is read twice: for its keys, and then as what they show it to be. So errors keep their line numbers.
fn documents(text: &str, request: &mut v1::ApplyPoolsRequest) -> std::result::Result<(), Problem> {
    if text.contains('*') {
        let mut allowance = Allowance(text.len() + MAX_REPEATED);
        Deserializer::from_str(text)
            .try_for_each(|document| (&mut allowance).deserialize(document))?;
    }
    let mut is_empty = true;
    let both = Deserializer::from_str(text).zip(Deserializer::from_str(text));
    for (index, (keys, document)) in both.enumerate() {
        let Some(keys) = Option::<BTreeMap<String, IgnoredAny>>::deserialize(keys)? else {
            continue;
        };
        let has_lists = keys.contains_key("pools") || keys.contains_key("reservations");
        if keys.contains_key("cidr") && !has_lists {
            request.pools.push(PoolEntry::deserialize(document)?.into());
            is_empty = false;
        } else {
            let DeclaredLists { pools, reservations, .. } = DeclaredLists::deserialize(document)?;
            is_empty &= pools.is_none() && reservations.is_none();
            request.pools.extend(pools.into_iter().flatten().map(Into::into));
            request.reservations.extend(reservations.into_iter().flatten().map(Into::into));
        }
        if !keys.contains_key("version") {
            return Err(Problem::NoVersion(index + 1));
        }
    }
    // With --prune, the output of a generator that has failed would delete everything.
    if is_empty { Err(Problem::Empty) } else { Ok(()) }
}
