//! `uninstall`: removes the plugin, but only from a node that holds no addresses.
//!
//! Imported addresses do not count: the DELs of their containers go to the other plugin.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::CallError;
use quorate_proto::v1;
use quorate_shim::node::NodeFile;
use quorate_shim::session::{CallContext, Session};
use quorate_shim::statedir::StateDir;
use quorate_shim::{clusters, durable, notice, relay, spool};

use crate::error::Error;
use crate::install::Plugin;
use crate::reconcile::records::{self, Ledger};
use crate::reconcile::{cluster, earlier_names};
use crate::settings::Uninstall;
use crate::{certificate, lock, nodefile};

/// Longer lists are cut off after this many lines.
const MAX_LISTED: usize = 20;
/// Time limit for asking the cluster.
const ASK: Duration = Duration::from_secs(10);
/// Longer than any call of the plugin. An unfinished ledger record that is older is from a killed
/// plugin.
const LONGEST_CALL: Duration = Duration::from_secs(600);

/// Removes the plugin, the node file, the node's key and the agent's sockets. Ledger, spool and epoch stay: they
/// record what the node held, and a node that comes back needs them.
///
/// # Errors
/// If an agent is running, or a file cannot be removed. Without `--force` also if the node holds
/// addresses according to its files or to the cluster, or the cluster does not answer.
pub fn uninstall(settings: &Uninstall) -> Result<(), Error> {
    settings.paths.check()?;
    let dir = StateDir::new(&settings.paths.state_dir);
    // A running agent would install everything again.
    let _lock = lock::take(&dir, Duration::ZERO)?;
    match (held(&dir, &settings.paths.node_file), settings.force) {
        (Ok(held), false) if !held.is_empty() => return Err(Error::NotEmpty(held)),
        (Err(error), false) => return Err(error),
        (Ok(held), true) if !held.is_empty() => tracing::warn!(
            "--force: uninstalling although this node still holds addresses:\n{held}"
        ),
        (Err(error), true) => {
            tracing::warn!(%error, "--force: uninstalling although this node may still hold addresses")
        }
        (Ok(_nothing), _) => {}
    }
    let socket = |name| {
        let path = dir.path().join(name);
        match durable::remove(&path) {
            Ok(was_there) => Ok(("socket", path, was_there)),
            Err(source) => Err(Error::Socket { path, source }),
        }
    };
    // The plugin first, so that none of its calls runs without the other files.
    for (what, path, was_there) in [
        (
            "plugin",
            settings.paths.cni_bin_dir.join(crate::install::NAME),
            Plugin::remove(&settings.paths.cni_bin_dir)?,
        ),
        (
            "node file",
            settings.paths.node_file.clone(),
            nodefile::remove(&settings.paths.node_file, &dir)?,
        ),
        (
            "certificate",
            certificate::path(&dir),
            certificate::remove(&dir).map_err(nodefile::Error::from)?,
        ),
        socket(notice::SOCKET)?,
        socket(relay::SOCKET)?,
    ] {
        let path = path.display();
        tracing::info!(%path, "{what} {}", if was_there { "removed" } else { "was not there" });
    }
    Ok(())
}

/// What the node holds, one line for each attachment. Empty if it holds nothing.
fn held(dir: &StateDir, node_file: &Path) -> Result<String, Error> {
    let mut lines = Vec::new();
    for dir in clusters::folders(dir) {
        lines.extend(held_of(&dir, &ledger_of(&dir)?)?);
    }
    // Files that show addresses are reason enough to refuse. Only ask the cluster if there are
    // none.
    if lines.is_empty() && node_file.exists() {
        lines = of_cluster(node_file, &ledger_of(dir)?)?;
    }
    let more = lines.len().saturating_sub(MAX_LISTED);
    lines.truncate(MAX_LISTED);
    if more > 0 {
        lines.push(format!("and {more} more"));
    }
    Ok(lines.iter().map(|line| format!("  {line}\n")).collect())
}

fn unreadable(what: &'static str, path: PathBuf) -> impl FnOnce(io::Error) -> Error {
    let remedy = "Use --force to uninstall without it";
    move |source| Error::Unreadable { what, path, source, remedy }
}

fn ledger_of(dir: &StateDir) -> Result<Ledger, Error> {
    records::read(dir).map_err(unreadable("ledger", dir.ledger()))
}

/// What the node holds according to its files for one cluster.
fn held_of(dir: &StateDir, ledger: &Ledger) -> Result<Vec<String>, Error> {
    let pending = spool::pending(dir).map_err(unreadable("spool", dir.spool()))?;
    let mut lines = Vec::new();
    for record in ledger.records.iter().filter(|record| !record.imported) {
        let attachment = &record.attachment;
        let addresses = record.addresses.iter().map(|held| held.cidr.as_str());
        lines.push(format!(
            "{} of container {}{} holds {}",
            attachment.ifname,
            attachment.container_id,
            pod(&record.pod_namespace, &record.pod_name),
            addresses.collect::<Vec<_>>().join(", ")
        ));
    }
    let young = ledger.begun.iter().filter(|name| is_young(&dir.ledger().join(name)));
    lines.extend(young.map(|name| format!("ledger {name}: its ADD is still running")));
    lines.extend(ledger.damaged.iter().map(|(name, why)| format!("ledger {name}: {why}")));
    lines.extend(pending.iter().map(|name| format!("spool {name} is not delivered")));
    Ok(lines)
}

/// True also if the age is unknown, because the clock was changed.
fn is_young(path: &Path) -> bool {
    let age = || path.symlink_metadata().ok()?.modified().ok()?.elapsed().ok();
    age().is_none_or(|age| age < LONGEST_CALL)
}

/// What the cluster holds for this node under all of its names. Needed because the ledger may have
/// been lost.
fn of_cluster(node_file: &Path, ledger: &Ledger) -> Result<Vec<String>, Error> {
    let mut session = Session::open(NodeFile::read(node_file)?, CallContext::begin(ASK))?;
    session.records_outages = false;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let asked: Result<Vec<v1::Allocation>, CallError> =
        runtime.map_err(Error::Start)?.block_on(async {
            let node = session.node.identity();
            let earlier = earlier_names::before(&session.node, &ledger.records);
            let mut held = Vec::new();
            for name in std::iter::once(node).chain(earlier) {
                held.extend(cluster::list(&mut session, &name).await?.allocations);
            }
            Ok(held)
        });
    let held = asked.map_err(|error| Error::Unasked(Box::new(error)))?;
    Ok(held.into_iter().filter(|one| one.origin() == v1::Origin::Unspecified).map(line).collect())
}

fn line(held: v1::Allocation) -> String {
    let attachment = held.attachment.unwrap_or_default();
    let pod = held.pod.unwrap_or_default();
    let addresses: Vec<&str> = held.addresses.iter().map(|address| address.cidr.as_str()).collect();
    format!(
        "{} of container {}{} holds {} according to the cluster",
        attachment.ifname,
        attachment.container_id,
        self::pod(&pod.namespace, &pod.name),
        addresses.join(", ")
    )
}

/// ` (NAMESPACE/NAME)`, or empty if the pod is unknown.
fn pod(namespace: &str, name: &str) -> String {
    match (namespace, name) {
        ("", "") => String::new(),
        _ => format!(" ({namespace}/{name})"),
    }
}

#[cfg(test)]
mod tests {
    use super::pod;

    #[test]
    fn a_container_without_a_pod_has_no_parentheses() {
        assert_eq!(pod("ns", "pod"), " (ns/pod)");
        assert_eq!(pod("", ""), "");
    }
}
