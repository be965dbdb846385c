//! `status`: shows this node's files and the status of the running agent.

mod view;

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use quorate_shim::breaker::Breaker;
use quorate_shim::kernel;
use quorate_shim::machine::epoch;
use quorate_shim::node::NodeFile;
use quorate_shim::spool::{self, PendingCall};
use quorate_shim::statedir::StateDir;

use self::view::{
    BreakerView, EntryView, EpochView, LedgerView, NodeFileView, Overview, PluginView, SpoolView,
};
use crate::error::Error;
use crate::health::HealthReport;
use crate::install;
use crate::reconcile::records;
use crate::settings::{Paths, Status};

/// A running agent on the same machine answers at once.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_ANSWER: u64 = 1 << 20;
const REPAIR: &str = "Check the disk, and that this is a folder which root can read and write";

/// Prints the status of this node. Needs neither a running agent nor the cluster, and changes
/// nothing.
///
/// # Errors
/// If the ledger or the spool cannot be read.
pub fn status(settings: &Status) -> Result<(), Error> {
    settings.paths.check()?;
    let dir = StateDir::new(&settings.paths.state_dir);
    let (agent, agent_problem) = match ask(settings.http_listen) {
        Ok(report) => (Some(report), None),
        Err(error) => (None, Some(format!("http://{}: {error}", settings.http_listen))),
    };
    let overview = Overview {
        node_file: node_file(&settings.paths),
        plugin: plugin(&settings.paths),
        epoch: epoch(&dir)?,
        breaker: breaker(&dir),
        ledger: ledger_view(&dir)?,
        spool: spool_view(&dir)?,
        agent,
        agent_problem,
    };
    super::write(settings.output, &overview)
}

fn node_file(paths: &Paths) -> NodeFileView {
    let path = paths.node_file.display().to_string();
    match NodeFile::read(&paths.node_file) {
        Ok(node) => NodeFileView {
            path,
            problem: None,
            cluster: node.cluster,
            node: node.node,
            machine_id: node.machine_id,
            incarnation: node.incarnation,
            endpoints: node.endpoints.iter().map(ToString::to_string).collect(),
            insecure: node.insecure,
        },
        Err(error) => {
            NodeFileView { path, problem: Some(error.problem.to_string()), ..Default::default() }
        }
    }
}

fn plugin(paths: &Paths) -> PluginView {
    let path = paths.cni_bin_dir.join(install::NAME);
    PluginView { installed: path.is_file(), path: path.display().to_string() }
}

fn epoch(dir: &StateDir) -> Result<Option<EpochView>, Error> {
    let boot_id = kernel::boot_id().unwrap_or_default();
    let view = |(epoch, of): (u64, String)| EpochView { epoch, of_this_boot: of == boot_id };
    Ok(epoch::recorded(dir)?.map(view))
}

fn breaker(dir: &StateDir) -> BreakerView {
    let breaker = Breaker::load(dir, &kernel::boot_id().unwrap_or_default());
    BreakerView { open: breaker.is_open(), outage_seconds: breaker.outage().as_secs() }
}

fn ledger_view(dir: &StateDir) -> Result<LedgerView, Error> {
    let unreadable =
        |source| Error::Unreadable { what: "ledger", path: dir.ledger(), source, remedy: REPAIR };
    let ledger = records::read(dir).map_err(unreadable)?;
    Ok(LedgerView {
        attachments: ledger.records.len(),
        addresses: ledger.records.iter().map(|record| record.addresses.len()).sum(),
        damaged: ledger.damaged.into_iter().map(|(name, _why)| name).collect(),
    })
}

fn spool_view(dir: &StateDir) -> Result<SpoolView, Error> {
    let unreadable =
        |source| Error::Unreadable { what: "spool", path: dir.spool(), source, remedy: REPAIR };
    let pending = spool::pending(dir).map_err(unreadable)?;
    let set_aside = spool::aside(dir).map_err(unreadable)?;
    Ok(SpoolView { entries: pending.into_iter().map(|name| entry(dir, name)).collect(), set_aside })
}

fn entry(dir: &StateDir, name: String) -> EntryView {
    let metadata = std::fs::symlink_metadata(dir.spool().join(&name));
    let modified = metadata.and_then(|metadata| metadata.modified());
    let age_seconds = modified.ok().and_then(|at| at.elapsed().ok()).map_or(0, |age| age.as_secs());
    match spool::read(dir, &name) {
        Ok(Some(entry)) => EntryView {
            name,
            age_seconds,
            errand: match entry.call {
                PendingCall::Release => "release",
                PendingCall::Abort => "abort",
            },
            container_id: entry.attachment.container_id,
            ifname: entry.attachment.ifname,
            network: entry.attachment.network,
            problem: None,
        },
        Ok(None) => EntryView {
            name,
            age_seconds,
            problem: Some("delivered meanwhile".to_owned()),
            ..Default::default()
        },
        Err(error) => {
            EntryView { name, age_seconds, problem: Some(error.to_string()), ..Default::default() }
        }
    }
}

/// Asks the running agent over HTTP. The server is this program too, so a minimal client is enough.
fn ask(address: SocketAddr) -> io::Result<HealthReport> {
    let mut stream = TcpStream::connect_timeout(&address, ASK_TIMEOUT)?;
    stream.set_read_timeout(Some(ASK_TIMEOUT))?;
    stream.set_write_timeout(Some(ASK_TIMEOUT))?;
    let request = format!("GET /status HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.take(MAX_ANSWER).read_to_string(&mut answer)?;
    let other_program =
        || io::Error::new(io::ErrorKind::InvalidData, "another program answers at this address");
    let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(other_program)?;
    if !head.starts_with("HTTP/1.1 200 ") {
        return Err(other_program());
    }
    serde_json::from_str(body).map_err(|_not_ours| other_program())
}
