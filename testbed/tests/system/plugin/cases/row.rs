//! The fields of a case in `testbed/cases/*.yaml`.
//!
//! Texts may contain placeholders:
//! - `{row}`: the name of the row, which is also the default for its address space and its CNI network.
//! - `{dir}`: a folder of the row's own.
//! - `{state}`: the state folder of the plugin on the node `node`.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;

/// A file of cases.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Table {
    /// The highest number of each letter. There must be a row for every number up to it.
    pub sequence: BTreeMap<String, u32>,
    /// The rows.
    pub rows: Vec<Row>,
}

/// One case.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Row {
    /// Letter and number. Further rows of the same number have a word after a dot: `C19.lenient`.
    pub id: String,
    /// What the row tests, for people.
    pub shows: String,
    /// Why the row cannot be tested here, or what tests it instead. Such a row has no steps.
    pub not_applicable: Option<String>,
    /// The `cniVersion` of the configuration: `1.0.0` by default, and none if this is empty.
    pub version: Option<String>,
    /// The `ipam` section, to which `type`, `nodeFile` and `log_level` are added, and `space` if it has neither
    /// `space` nor `network_name`.
    #[serde(default)]
    pub ipam: Value,
    /// Further keys of the configuration; `null` removes one.
    #[serde(default)]
    pub config: Value,
    /// Files that are written into `{dir}` first.
    #[serde(default)]
    pub files: BTreeMap<String, String>,
    /// Pools that are created first, with the fields of `quorate.v1.PoolSpec`.
    #[serde(default)]
    pub pools: Vec<PoolRow>,
    /// Reservations that are created first, after the pools.
    #[serde(default)]
    pub reservations: Vec<ReservationRow>,
    /// Nodes by name, with changes of their node files. Steps that name no node use `node`.
    #[serde(default)]
    pub nodes: BTreeMap<String, Value>,
    /// The steps, in order.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// A pool.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct PoolRow {
    /// `{row}` by default.
    pub space: Option<String>,
    pub name: String,
    pub cidr: String,
    #[serde(default)]
    pub first: String,
    #[serde(default)]
    pub last: String,
    #[serde(default)]
    pub exclude: Vec<String>,
    #[serde(default)]
    pub gateway: String,
    #[serde(default)]
    pub whole_prefix: bool,
    #[serde(default)]
    pub sequential: bool,
    pub cool_down_ms: Option<u64>,
    /// `[destination, next hop]`.
    #[serde(default)]
    pub routes: Vec<(String, String)>,
    #[serde(default)]
    pub nameservers: Vec<String>,
}

/// A reservation.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReservationRow {
    pub first: String,
    #[serde(default)]
    pub last: String,
    #[serde(default)]
    pub identity: String,
}

/// Changes of files, then a call, then what is expected. Each part is optional.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(crate) struct Step {
    /// Files to write, with their contents. Missing folders are created.
    pub write: BTreeMap<String, String>,
    /// Files and folders to remove, which must exist.
    pub remove: Vec<String>,

    /// The call: `VERB`, `VERB CONTAINER` or `VERB CONTAINER INTERFACE`. The verb `validate` runs `quorate validate`,
    /// which checks the configuration without a cluster.
    pub run: Option<String>,
    /// The node on which the call runs.
    pub node: Option<String>,
    /// `CNI_NETNS`; `/run/netns/of-a-test` by default.
    pub netns: Option<String>,
    /// `CNI_ARGS`.
    pub args: Option<String>,
    /// Environment variables to add or replace; `null` removes one.
    pub env: BTreeMap<String, Option<String>>,
    /// Changes of the row's `ipam`, as a merge patch: `null` removes a key.
    pub ipam: Value,
    /// Changes of the whole configuration, applied after `ipam`.
    pub config: Value,
    /// Standard input, instead of a configuration.
    pub stdin: Option<String>,
    /// Whether the configuration has a `prevResult`: that of the last ADD of the same container and interface.
    pub previous: bool,
    /// Repeat the call until all expectations are met, but not longer than this.
    pub until_ms: Option<u64>,

    /// The CNI error code. Without it the call must succeed.
    pub code: Option<u64>,
    /// Parts of the first 120 characters of the error's `msg`.
    pub msg: Vec<String>,
    /// Parts of the error's `details`.
    pub details: Vec<String>,
    /// Addresses of the result with their prefix lengths, in order.
    pub ips: Option<Vec<String>>,
    /// The whole result.
    pub result: Option<Value>,
    /// A part of the result or error; `null` stands for a key that must be absent.
    pub part: Option<Value>,
    /// The whole standard output, trimmed.
    pub stdout: Option<String>,
    /// Parts of the log, which goes to standard error or to a file.
    pub log: Vec<String>,
    /// Texts that must be neither in the log nor in the output.
    pub silent: Vec<String>,
    /// The longest time that the call may take.
    pub within_ms: Option<u64>,

    /// All allocations in the row's space after the call, in any order: `ADDRESS`, `ADDRESS CONTAINER` or
    /// `ADDRESS CONTAINER/INTERFACE`.
    pub held: Option<Vec<String>>,
    /// The same for other spaces.
    pub held_in: BTreeMap<String, Vec<String>>,
    /// The number of files in these folders of the node's state.
    pub files: BTreeMap<String, usize>,
    /// Texts that these files contain, by path.
    pub contain: BTreeMap<String, Vec<String>>,
}

impl Table {
    /// Reads a file, and checks that its rows are consistent.
    pub(crate) fn read(path: &Path) -> Result<Table> {
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let table: Table =
            serde_saphyr::from_str(&text).with_context(|| path.display().to_string())?;
        let wrong: Vec<String> =
            table.rows.iter().filter_map(|row| row.check().err()).map(|e| e.to_string()).collect();
        ensure!(wrong.is_empty(), "{}:\n{}", path.display(), wrong.join("\n"));
        Ok(table)
    }

    /// Ids that are missing, duplicate or not in the sequence.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let count = |id: &str| self.rows.iter().filter(|row| row.id == id).count();
        let expected: Vec<String> = self
            .sequence
            .iter()
            .flat_map(|(letter, last)| (1..=*last).map(move |number| format!("{letter}{number}")))
            .collect();
        let mut gaps: Vec<String> = expected
            .iter()
            .filter(|id| count(id) != 1)
            .map(|id| format!("{id} has {} rows", count(id)))
            .collect();
        for row in &self.rows {
            let base = row.id.split('.').next().unwrap_or_default();
            if !expected.iter().any(|id| id == base) {
                gaps.push(format!("{} belongs to no sequence", row.id));
            } else if row.id != base && count(&row.id) != 1 {
                gaps.push(format!("{} has {} rows", row.id, count(&row.id)));
            }
        }
        gaps
    }
}

impl Row {
    /// The name of the row in spaces, networks and paths, which allow only letters, digits and `-._`.
    pub(crate) fn name(&self) -> String {
        self.id.to_lowercase()
    }

    /// Checks that the row tests something.
    fn check(&self) -> Result<()> {
        let id = &self.id;
        ensure!(!self.shows.is_empty(), "{id}: shows is empty");
        if let Some(reason) = &self.not_applicable {
            ensure!(!reason.is_empty(), "{id}: notApplicable without a reason");
            ensure!(self.steps.is_empty(), "{id}: has notApplicable, and also steps");
            return Ok(());
        }
        ensure!(self.steps.iter().any(Step::checks), "{id}: checks nothing");
        for (position, step) in self.steps.iter().enumerate() {
            let judged = step.checks_outcome() || step.until_ms.is_some();
            ensure!(
                step.run.is_some() || !judged,
                "{id}: step {position} expects an outcome and has no call"
            );
        }
        Ok(())
    }
}

impl Step {
    fn checks(&self) -> bool {
        self.checks_outcome()
            || self.held.is_some()
            || !self.held_in.is_empty()
            || !self.files.is_empty()
            || !self.contain.is_empty()
    }

    fn checks_outcome(&self) -> bool {
        self.code.is_some()
            || !self.msg.is_empty()
            || !self.details.is_empty()
            || self.ips.is_some()
            || self.result.is_some()
            || self.part.is_some()
            || self.stdout.is_some()
            || !self.log.is_empty()
            || !self.silent.is_empty()
            || self.within_ms.is_some()
    }
}
