//! Reports of a run.
//!
//! - [`results`]: `results.json` with the verdict and the reasons for it.
//! - [`timeline`]: a drawing of calls and faults at the beginning of the run and around each finding.
//! - [`html`]: the report on one page, starting with the verdict; `over_time` is its table of calls over time.

use anyhow::Result;

use self::results::Results;
use self::run::Run;
use crate::history::store::Store;

pub mod html;
mod over_time;
pub mod results;
pub mod run;
pub mod timeline;

/// Writes all reports.
///
/// # Errors
/// A file cannot be written.
pub fn write(store: &Store, run: &Run, results: &Results) -> Result<()> {
    store.write_json("results.json", results)?;
    let timeline = timeline::Timeline::new(run, results);
    store.write("timeline.html", &timeline.page())?;
    store.write("report.html", &html::page(run, results, &timeline))
}
