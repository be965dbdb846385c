//! The output that a page shows is what its commands print.

use std::net::IpAddr;
use std::ops::Range;

use anyhow::{Result, ensure};
use quorate_testbed::manual;

/// A block after `<!-- test: output -->`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Shown {
    /// Its lines in the page, without the fences.
    pub(crate) lines: Range<usize>,
    pub(crate) text: String,
}

impl Shown {
    /// Each line must be among those that were printed. A page may leave lines out, and write `…` for them.
    pub(crate) fn check(&self, printed: &str) -> Result<()> {
        ensure!(!self.text.is_empty(), "the block is empty: run `make manual`");
        let real = Vec::from_iter(printed.lines().map(lasting_words));
        for line in self.text.lines().filter(|line| !["", "…"].contains(&line.trim())) {
            ensure!(
                real.contains(&lasting_words(line)),
                "run `make manual`: no line {line:?} in\n{printed}"
            );
        }
        Ok(())
    }
}

/// The words of a line, with `#` for those that differ from run to run: ids, times, ports and counts. The addresses of pods stay.
fn lasting_words(line: &str) -> Vec<&str> {
    let is_address = |word: &str| {
        let address = word.trim_matches(['"', ',', ':']).split('/').next().unwrap_or_default();
        address.parse::<IpAddr>().is_ok_and(|address| address.is_ipv4() && !address.is_loopback())
    };
    // A random id can happen to have only letters.
    let is_id = |word: &str| word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit());
    let changes = |word: &str| {
        word.contains(|c: char| c.is_ascii_digit()) && !is_address(word) || is_id(word)
    };
    line.split_whitespace().map(|word| if changes(word) { "#" } else { word }).collect()
}

/// Puts what was printed into these blocks of a page. They are in the order of the page.
pub(crate) fn rewrite(page: &str, blocks: &[(&Shown, String)]) -> Result<()> {
    if blocks.is_empty() {
        return Ok(());
    }
    let text = std::fs::read_to_string(manual::file(page))?;
    let mut lines = Vec::from_iter(text.lines());
    for (shown, printed) in blocks.iter().rev() {
        lines.splice(shown.lines.clone(), printed.trim_end().lines().map(str::trim_end));
    }
    Ok(std::fs::write(manual::file(page), lines.join("\n") + "\n")?)
}

#[test]
fn only_ids_times_and_counts_may_differ() {
    let shown = Shown { lines: 0..0, text: "NAME  AGE\n…\n10.0.0.1/24  used  3s\n".into() };
    assert!(shown.check("NAME AGE\nmore\n10.0.0.1/24 used 14s").is_ok());
    assert_eq!(lasting_words("CA deaaaead"), lasting_words("CA 1755ee13"));
    for printed in [
        "NAME AGE\n10.0.0.2/24 used 3s",
        "NAME AGE\n10.0.0.1/24 free 3s",
        "NAME\n10.0.0.1/24 used 3s",
    ] {
        assert!(shown.check(printed).is_err(), "{printed}");
    }
}
