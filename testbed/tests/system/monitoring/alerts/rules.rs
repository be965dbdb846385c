//! The rule file, its unit tests, and `promtool`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use quorate_testbed::process::output_of;
use serde_json::Value;

/// The rules, as the chart installs them.
pub(crate) const FILE: &str = "../deploy/chart/files/alerts.yaml";

/// Reads a file of YAML.
pub(crate) fn read(file: impl AsRef<Path>) -> Result<Value> {
    Ok(serde_saphyr::from_str(&std::fs::read_to_string(file)?)?)
}

/// The items of a list; none if it is missing.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The files with unit tests.
pub(crate) fn unit_tests() -> Result<Vec<PathBuf>> {
    std::fs::read_dir("../deploy/monitoring")?.map(|entry| Ok(entry?.path())).collect()
}

/// Runs a file of tests with `promtool`.
pub(crate) fn run_test(file: &Path) -> Result<()> {
    output_of(Command::new("promtool").args(["test", "rules"]).arg(file)).map(drop)
}
