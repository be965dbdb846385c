//! The generated parts of the manual (docs/develop/testing.md#the-manual).
//!
//! A part stands between the lines `<!-- generated: NAME -->` and `<!-- end -->`. A test makes its text from the source,
//! and fails if the page has another text. `make manual` writes the new text instead.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// Whether tests rewrite the manual, as in `make manual`.
pub fn is_rewritten() -> bool {
    std::env::var_os("QUORATE_WRITE_MANUAL").is_some()
}

/// The file of a page, given as a path below `docs/`.
pub fn file(page: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page)
}

/// Checks that a generated part of a page has this text, or rewrites it.
///
/// # Errors
/// The page has no such part, or the part is out of date.
pub fn keep_generated(page: &str, name: &str, text: &str) -> Result<()> {
    // Tests in several processes write parts of one page.
    let lock = File::open(file(page)).with_context(|| page.to_owned())?;
    lock.lock()?;
    let whole = fs::read_to_string(file(page))?;
    let start = format!("<!-- generated: {name} -->\n");
    let (before, rest) =
        whole.split_once(&start).with_context(|| format!("{page} lacks {start}"))?;
    let (old, after) =
        rest.split_once("<!-- end -->").with_context(|| format!("{page}: {name} does not end"))?;
    let new = format!("\n{}\n\n", text.trim());
    if old != new && is_rewritten() {
        return Ok(fs::write(file(page), format!("{before}{start}{new}<!-- end -->{after}"))?);
    }
    let line = new.lines().find(|line| !old.contains(line)).unwrap_or_default();
    ensure!(old == new, "docs/{page} is out of date: run `make manual`. A new line is: {line}");
    Ok(())
}

/// A table in Markdown.
pub fn table<const N: usize>(
    titles: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |cells: [String; N]| {
        format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
    };
    let head = [titles.map(str::to_owned), titles.map(|_| "---".to_owned())];
    head.into_iter().chain(rows).map(line).collect()
}

/// A table of the metrics on a page of `/metrics` whose names `is_wanted` accepts.
///
/// # Errors
/// A metric has no series, so its labels are not known, and `labels_without_series` does not give them.
pub fn metrics_table(
    page: &str,
    is_wanted: impl Fn(&str) -> bool,
    labels_without_series: &[(&str, &str)],
) -> Result<String> {
    let mut rows = BTreeMap::new();
    for family in page.split("# HELP ").skip(1) {
        let (name, help) =
            family.lines().next().and_then(|line| line.split_once(' ')).context("no help")?;
        if !is_wanted(name) {
            continue;
        }
        let kind = family.lines().find_map(|line| line.strip_prefix("# TYPE ")?.rsplit(' ').next());
        let kind = kind.with_context(|| format!("{name} has no type"))?;
        let given = labels_without_series.iter().find(|(other, _)| *other == name);
        let series = family.lines().skip(1).find(|line| line.starts_with(name));
        let labels =
            series.map(labels_of).or(given.map(|(_, labels)| labels.split_whitespace().collect()));
        let labels =
            labels.with_context(|| format!("{name} has no series, so its labels are not known"))?;
        let labels = Vec::from_iter(labels.iter().map(|label| format!("`{label}`"))).join(", ");
        let name = format!("`{name}{}`", if kind == "counter" { "_total" } else { "" });
        rows.insert(
            name.clone(),
            [name, kind.to_owned(), labels, format!("{}.", help.trim_end_matches('.'))],
        );
    }
    Ok(table(["metric", "type", "labels", "meaning"], rows.into_values()))
}

fn labels_of(series: &str) -> BTreeSet<&str> {
    let before_values = series.split('"').step_by(2);
    let labels = before_values.filter_map(|text| text.strip_suffix('=')?.rsplit(['{', ',']).next());
    labels.filter(|label| *label != "le").collect()
}
