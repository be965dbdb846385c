//! The file of `--dra-profiles`, checked as by `quorate validate`. An invalid profile does not affect the others, and
//! an unusable file leaves the earlier ones in use.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::StatusCode;
use quorate_netconf::config::error::cut;
use quorate_netconf::validate::report::NetworkReport;
use quorate_netconf::validate::source::{self, FoundNetwork};
use quorate_shim::clock::sleep;
use quorate_text::words::counted;
use quorate_text::{bounded, yaml};
use serde_json::{Map, Value};
use tokio::sync::watch;

use super::{CallFailure, Provider};
use crate::health::{Health, Part};

/// Most bytes of the file, as of a ConfigMap.
const MAX_BYTES: usize = 1 << 20;
/// Most profiles that a message names.
const MAX_NAMED: usize = 16;

/// A valid profile.
#[derive(Clone, Debug)]
pub(super) struct Profile {
    /// The `ipam` section for the plugin.
    pub(super) ipam: Arc<Map<String, Value>>,
    /// Time limit of an ADD.
    pub(super) budget: Duration,
}

/// Each profile, or why it is invalid.
type ByName = BTreeMap<String, Result<Profile, String>>;

/// The profiles of a file that may change.
#[derive(Debug)]
pub(super) struct Profiles {
    file: PathBuf,
    /// The bytes that were checked last.
    checked: Mutex<Option<Vec<u8>>>,
    /// The profiles, or why there are none.
    current: Mutex<Result<ByName, String>>,
}

impl Profiles {
    /// Does not read the file yet.
    pub(super) fn new(file: &Path) -> Profiles {
        Profiles {
            file: file.to_owned(),
            checked: Mutex::default(),
            current: Mutex::new(Ok(ByName::new())),
        }
    }

    /// Reads the file, and reports what is wrong with it.
    pub(super) fn refresh(&self, health: &Health) {
        let read = bounded::read(&self.file, MAX_BYTES);
        let mut checked = lock(&self.checked);
        if read.as_ref().is_ok_and(|bytes| checked.as_ref() == Some(bytes)) {
            return;
        }
        let profiles = read.as_ref().map_err(ToString::to_string).and_then(|bytes| parse(bytes));
        let profiles = profiles
            .map_err(|why| format!("cannot use the profiles in {}: {why}", self.file.display()));
        *checked = read.ok();
        let mut current = lock(&self.current);
        let state = match profiles {
            Err(why) if current.as_ref().is_ok_and(|earlier| !earlier.is_empty()) => Err(format!(
                "{why}. Correct the file. The earlier ones stay in use until the agent restarts"
            )),
            profiles => {
                *current = profiles;
                current.as_ref().map_err(String::clone).and_then(state)
            }
        };
        health.note(Part::DraProfiles, state);
    }

    pub(super) fn get(&self, name: &str) -> Result<Profile, CallFailure> {
        let invalid = |why: &String| CallFailure::new(StatusCode::INTERNAL_SERVER_ERROR, why);
        let current = lock(&self.current);
        let all = current.as_ref().map_err(invalid)?;
        let Some(profile) = all.get(name) else {
            let message = format!(
                "there is no profile {:?}. Correct the claim, or add it to dra.profiles. This node has {}",
                cut(name),
                names(all)
            );
            return Err(CallFailure::new(StatusCode::NOT_FOUND, message));
        };
        profile.as_ref().cloned().map_err(invalid)
    }
}

/// Reads the file again after each pause, until the agent stops.
pub(super) async fn follow(
    provider: &Arc<Provider>,
    every: Duration,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        tokio::select! {
            () = sleep(every) => {}
            _ = stop.changed() => return,
        }
        let (shared, problem) =
            (Arc::clone(provider), || provider.agent.health.problem(Part::DraProfiles));
        let (refresh, before) = (move || shared.read_profiles(), problem());
        if let Err(error) = tokio::task::spawn_blocking(refresh).await {
            tracing::error!(%error, "reading the profiles crashed");
        }
        if problem() != before {
            provider.agent.news.notify_one();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn parse(bytes: &[u8]) -> Result<ByName, String> {
    // A file that is rewritten in place looks like this for a moment, or after its writer has failed.
    if bytes.trim_ascii().is_empty() {
        return Err("the file is empty".to_owned());
    }
    let networks = source::read(bytes).map_err(|error| error.to_string())?.networks;
    if let Some(why) = networks.iter().find_map(|found| found.config.as_ref().err()) {
        return Err(why.clone());
    }
    // Only an empty list, as the chart writes it, removes all profiles.
    let documents = yaml::values(&String::from_utf8_lossy(bytes)).unwrap_or_default();
    let has_list = documents.iter().any(|document| document["dra"]["profiles"].is_object());
    if !has_list && !networks.iter().any(|found| found.is_profile) {
        return Err("it has no dra.profiles".to_owned());
    }
    Ok(networks.into_iter().filter(|found| found.is_profile).map(check).collect())
}

fn check(found: FoundNetwork) -> (String, Result<Profile, String>) {
    let ipam = found.config.as_ref().ok().and_then(|config| config["ipam"].as_object().cloned());
    let NetworkReport { name, plan, warnings, errors, .. } = NetworkReport::of(found, None);
    for warning in &warnings {
        tracing::warn!(profile = name, "{warning}");
    }
    let profile = match (errors.first(), ipam.zip(plan.and_then(|plan| plan.add))) {
        (None, Some((ipam, budget))) => Ok(Profile { ipam: Arc::new(ipam), budget }),
        (fault, _) => {
            let why = fault.map_or("it has no ipam section", |fault| &fault.text);
            // A misspelled key is only a warning, but often the cause.
            let also =
                warnings.first().map(|warning| format!(". Also, {warning}")).unwrap_or_default();
            Err(format!("profile {:?} in dra.profiles is invalid: {why}{also}", cut(&name)))
        }
    };
    (name, profile)
}

fn state(profiles: &ByName) -> Result<String, String> {
    match profiles.values().find_map(|profile| profile.as_ref().err()) {
        Some(first) => Err(format!("{first} (`quorate validate` shows all errors)")),
        None if profiles.is_empty() => Err("there are none: add them to dra.profiles".to_owned()),
        None => Ok(names(profiles)),
    }
}

fn names(profiles: &ByName) -> String {
    let count = counted(profiles.len(), "profile");
    if profiles.is_empty() || profiles.len() > MAX_NAMED {
        return count;
    }
    format!("{count}: {}", Vec::from_iter(profiles.keys().map(|name| cut(name))).join(", "))
}
