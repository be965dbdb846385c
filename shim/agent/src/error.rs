//! Errors of the subcommands, and their exit codes.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_client::CallError;
use quorate_shim::machine::epoch;
use quorate_shim::{node, session};

use crate::{install, nodefile, reconcile, report, settings};

/// Why a subcommand failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Settings contradict each other.
    #[error(transparent)]
    Settings(#[from] settings::Error),
    /// The plugin cannot be installed or removed.
    #[error(transparent)]
    Install(#[from] install::Error),
    /// The node file cannot be written.
    #[error("{0}")]
    NodeFile(#[source] Box<nodefile::Error>),
    /// The node file cannot be read.
    #[error(transparent)]
    Node(#[from] node::Error),
    /// The folder of ledger and spool cannot be used.
    #[error("cannot use state folder {}: {source}. --state-dir must be a writable folder", path.display())]
    StateDir {
        /// The folder.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// A socket cannot be removed.
    #[error("cannot remove socket {}: {source}. Remove it by hand", path.display())]
    Socket {
        /// Its path.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// Another agent is running on this node.
    #[error(
        "another agent is running on this node and holds the lock {}. Stop it first",
        .0.display()
    )]
    AnotherAgent(PathBuf),
    /// The HTTP address cannot be used.
    #[error(
        "cannot listen on --http-listen {address}: {source}. Choose a free port, or stop the process that uses it"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// Error of the system.
        source: io::Error,
    },
    /// Signal handlers or threads cannot be created.
    #[error("cannot start: {0}")]
    Start(#[source] io::Error),
    /// A mounted folder was replaced on the host.
    #[error(transparent)]
    Folder(#[from] crate::folders::FolderGone),
    /// The node still holds addresses.
    #[error(
        "this node still holds addresses:\n{0}Drain the node first (kubectl drain) and wait until the spool is \
         empty. If the node will not come back to the cluster, use --force"
    )]
    NotEmpty(String),
    /// The ledger or the spool cannot be read, so the node may still hold addresses.
    #[error("cannot read {what} {}: {source}. {remedy}", path.display())]
    Unreadable {
        /// `ledger` or `spool`.
        what: &'static str,
        /// Its folder.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
        /// What to do about it.
        remedy: &'static str,
    },
    /// The cluster did not answer whether the node still holds addresses.
    #[error(
        "cannot ask the cluster which addresses this node holds: {0}. Try again once it answers, or use --force \
         if you know that the node holds none"
    )]
    Unasked(#[source] Box<CallError>),
    /// No connection to the cluster can be set up.
    #[error(transparent)]
    Session(#[from] session::Error),
    /// The node's epoch cannot be read or written.
    #[error(transparent)]
    Epoch(#[from] epoch::Error),
    /// A reconciliation pass failed.
    #[error("reconciliation failed: {0}")]
    Reconcile(#[source] Box<reconcile::Error>),
    /// Containers named with `--gone` could not be checked, since no container runtime answered.
    #[error(
        "nothing was released for --gone {containers}: no container runtime confirmed that the container is \
         gone ({problem})"
    )]
    Unchecked {
        /// Ids of the containers.
        containers: String,
        /// Why no runtime answered, and what to do.
        problem: String,
    },
    /// The ledger could not be compared with the cluster.
    #[error("cannot report the ledger to the cluster: {0}")]
    Report(#[source] Box<report::Error>),
    /// The result cannot be written.
    #[error(transparent)]
    Output(#[from] quorate_text::view::Error),
}

impl Error {
    /// Exit code, as `quorate-agent --help` lists them.
    pub fn exit_code(&self) -> u8 {
        match self {
            Error::Settings(_)
            | Error::Install(install::Error::Source { .. } | install::Error::Unusable { .. }) => 2,
            Error::NodeFile(error) => match &**error {
                nodefile::Error::Endpoints(_)
                | nodefile::Error::Tls(_)
                | nodefile::Error::Name(_)
                | nodefile::Error::Certificate { .. } => 2,
                nodefile::Error::File(error) => match &error.problem {
                    node::Problem::Unreadable(_) | node::Problem::Unwritable(_) => 1,
                    _nonsense => 2,
                },
                nodefile::Error::NotEnrolled
                | nodefile::Error::Own(_)
                | nodefile::Error::Remove { .. }
                | nodefile::Error::Moved { .. } => 1,
            },
            Error::Reconcile(error) => match **error {
                reconcile::Error::Call(_) => 3,
                reconcile::Error::Epoch(_) | reconcile::Error::Ledger(_) => 1,
            },
            Error::Report(error) => match **error {
                report::Error::Call(_) => 3,
                report::Error::Ledger(_) => 1,
            },
            Error::Unasked(_) => 3,
            Error::AnotherAgent(_) => 4,
            Error::Install(install::Error::Target { .. })
            | Error::Node(_)
            | Error::StateDir { .. }
            | Error::Socket { .. }
            | Error::Listen { .. }
            | Error::Folder(_)
            | Error::Start(_)
            | Error::NotEmpty(_)
            | Error::Unreadable { .. }
            | Error::Unchecked { .. }
            | Error::Session(_)
            | Error::Epoch(_)
            | Error::Output(_) => 1,
        }
    }
}

/// Boxes large errors, since they determine the size of every `Result`.
macro_rules! boxed {
    ($($name:ident($error:ty);)*) => {
        $(impl From<$error> for Error {
            fn from(error: $error) -> Error {
                Error::$name(Box::new(error))
            }
        })*
    };
}

boxed! {
    NodeFile(nodefile::Error);
    Reconcile(reconcile::Error);
    Report(report::Error);
}
