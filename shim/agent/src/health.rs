//! Status of the agent and its node, for `/readyz`, `/status` and the `status` subcommand.
//!
//! Each change is logged once, here. Code that checks a part every few seconds need not log itself.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_shim::clock::Instant;
use serde::{Deserialize, Serialize};

/// The parts that have a status.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum Part {
    /// The plugin is installed.
    Plugin,
    /// The node file is up to date.
    #[strum(serialize = "node file")]
    NodeFile,
    /// With `--token-file`: the node has enrolled, and its certificate is renewed in time.
    Certificate,
    /// The plugin can write the spool and the ledger.
    Spool,
    /// The number of known replicas matches `--replicas`.
    Replicas,
    /// With `--uninstall-when-empty`: the node no longer holds addresses.
    Emptiness,
    /// The cluster answers.
    Servers,
    /// The cluster has the incarnation that this node has pinned.
    Incarnation,
    /// The socket for notifications from the plugin is open.
    Notices,
    /// The socket for calls of the plugin is open.
    Relay,
    /// The last reconciliation pass worked without restrictions.
    Reconciliation,
    /// With `--dra-profiles`: the socket for DRANET is open.
    #[strum(serialize = "DRA socket")]
    DraSocket,
    /// With `--dra-profiles`: the file can be read, and all its profiles are valid.
    #[strum(serialize = "DRA profiles")]
    DraProfiles,
}

impl Part {
    /// Without these the node cannot give addresses to pods, so the agent is not ready. Other
    /// problems are only shown, since restarting the agent would not solve them.
    const NEEDED: [Part; 3] = [Part::Plugin, Part::NodeFile, Part::Spool];
    /// The same for parts that only some agents have.
    const NEEDED_IF_PRESENT: [Part; 2] = [Part::Emptiness, Part::DraSocket];
}

/// Status of a part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartStatus {
    /// False if there is a problem.
    pub ok: bool,
    /// Details, or the problem and what to do.
    pub text: String,
}

/// Status of all parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthReport {
    /// True if all parts that the node needs are working.
    pub ready: bool,
    /// Seconds since the last answer of the cluster. `None` if it never answered.
    pub last_contact_seconds: Option<u64>,
    /// The parts that have been checked.
    pub parts: BTreeMap<Part, PartStatus>,
}

/// Status of all parts, shared between tasks.
#[derive(Debug, Default)]
pub struct Health {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    parts: BTreeMap<Part, PartStatus>,
    contact: Option<Instant>,
}

impl Health {
    /// Sets the status of a part, and logs it if it changed.
    pub fn note(&self, part: Part, state: Result<String, String>) {
        let state = match state {
            Ok(text) => PartStatus { ok: true, text },
            Err(text) => PartStatus { ok: false, text },
        };
        let mut inner = self.lock();
        let known = inner.parts.get(&part);
        if known == Some(&state) {
            return;
        }
        match (state.ok, known.map(|known| known.ok)) {
            (false, _) => tracing::error!("{part}: {}", state.text),
            (true, Some(true)) => tracing::debug!("{part}: {}", state.text),
            (true, _) => tracing::info!("{part}: {}", state.text),
        }
        inner.parts.insert(part, state);
    }

    /// Records an answer of the cluster. True if it is the first one, or the first after an outage.
    pub fn contacted(&self) -> bool {
        self.lock().contact = Some(Instant::now());
        let is_news = !self.is_ok(Part::Servers);
        self.note(Part::Servers, Ok("a majority answers".to_owned()));
        is_news
    }

    /// Time since the last answer of the cluster.
    pub fn since_contact(&self) -> Option<Duration> {
        self.lock().contact.map(|at| at.elapsed())
    }

    /// True if the part is working; false if it has not been checked yet.
    pub fn is_ok(&self, part: Part) -> bool {
        self.lock().parts.get(&part).is_some_and(|state| state.ok)
    }

    /// What is wrong with a part, if anything.
    pub fn problem(&self, part: Part) -> Option<String> {
        self.lock().parts.get(&part).filter(|state| !state.ok).map(|state| state.text.clone())
    }

    /// True if the part has been checked.
    pub fn is_known(&self, part: Part) -> bool {
        self.lock().parts.contains_key(&part)
    }

    /// Current status of all parts.
    pub fn report(&self) -> HealthReport {
        let inner = self.lock();
        HealthReport {
            ready: Part::NEEDED_IF_PRESENT
                .iter()
                .all(|part| inner.parts.get(part).is_none_or(|state| state.ok))
                && Part::NEEDED
                    .iter()
                    .all(|part| inner.parts.get(part).is_some_and(|state| state.ok)),
            last_contact_seconds: inner.contact.map(|at| at.elapsed().as_secs()),
            parts: inner.parts.clone(),
        }
    }

    /// A poisoned lock is fine: no panic can leave the data half-written.
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One line per part, after the overall status.
impl fmt::Display for HealthReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", if self.ready { "ready" } else { "not ready" })?;
        for part in Part::NEEDED {
            if !self.parts.contains_key(&part) {
                writeln!(f, "{part}: MISSING: not checked yet")?;
            }
        }
        for (part, state) in &self.parts {
            let word = match (state.ok, Part::NEEDED.contains(part)) {
                (true, _) => "ok",
                (false, true) => "MISSING",
                (false, false) => "TROUBLE",
            };
            writeln!(f, "{part}: {word}: {}", state.text)?;
        }
        if let Some(seconds) = self.last_contact_seconds {
            writeln!(f, "last contact: {seconds} s ago")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Health, HealthReport, Part};

    #[test]
    fn missing_parts_make_the_agent_unready_but_lost_servers_do_not() {
        let health = Health::default();
        assert!(health.report().to_string().contains("plugin: MISSING: not checked yet"));
        for part in [Part::Plugin, Part::NodeFile, Part::Spool] {
            assert!(!health.report().ready);
            health.note(part, Ok("there".into()));
        }
        health.note(Part::Servers, Err("gone".into()));
        let report = health.report();
        assert!(report.ready && report.to_string().contains("servers: TROUBLE: gone"));
        assert_eq!(report.last_contact_seconds, None);
        assert!(health.contacted() && !health.contacted());
        assert!(health.is_ok(Part::Servers) && health.since_contact().is_some());
        health.note(Part::Spool, Err("full".into()));
        let report = health.report();
        assert!(!report.ready && report.to_string().starts_with("not ready\n"), "{report}");
        let json = serde_json::to_string(&report).unwrap();
        assert!(json.contains(r#""nodeFile":{"ok":true"#), "{json}");
        assert_eq!(serde_json::from_str::<HealthReport>(&json).unwrap(), report);
    }
}
