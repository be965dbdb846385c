//! Errors: what happened, why, what to do, and the exit code for scripts.

mod member;
mod remedy;

use std::io;
use std::path::PathBuf;

use quorate_client::{CallError, Effect, Endpoint, OptionsError};
use quorate_proto::backup::BackupError;
use quorate_text::words::escape;
use tonic::Code;

use crate::certs;

pub(crate) use member::MemberError;

const OR_KUBECONFIG: &str = if cfg!(feature = "kubernetes") {
    ". For Quorate in Kubernetes, give --kubeconfig or set KUBECONFIG"
} else {
    ". This build cannot use a kubeconfig; that of `make build` can"
};

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// No endpoints, and no kubeconfig.
    #[error("no replicas to connect to: give --endpoints, or set QUORATE_ENDPOINTS{OR_KUBECONFIG}")]
    NoEndpoint,
    /// Both endpoints and a Kubernetes cluster, which may be different ones.
    #[error(
        "--kubeconfig and --kube-context cannot be combined with endpoints: drop them, or drop --endpoints and unset \
         QUORATE_ENDPOINTS"
    )]
    TwoClusters,
    /// A request to Kubernetes failed.
    #[cfg(feature = "kubernetes")]
    #[error(transparent)]
    Kubernetes(#[from] crate::kubernetes::KubernetesError),
    /// A hook of the chart refuses.
    #[cfg(feature = "kubernetes")]
    #[error(transparent)]
    Hook(#[from] crate::command::hook::HookError),
    /// Options that do not go together.
    #[error("{0}")]
    Usage(&'static str),
    /// A command failed for a reason of its own.
    #[error(transparent)]
    Command(Box<dyn std::error::Error + Send + Sync>),
    /// The endpoints cannot be used.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// Neither certificates nor `--insecure`.
    #[error(
        "no certificates: give --tls-ca, --tls-cert and --tls-key, or set QUORATE_TLS_CA, QUORATE_TLS_CERT and \
         QUORATE_TLS_KEY. `quoratectl certs init` creates them. Replicas on this machine's loopback interface that \
         run without TLS need --insecure instead"
    )]
    NoSecurity,
    /// Both certificates and `--insecure`.
    #[error(
        "--insecure cannot be combined with certificates: drop it, or drop --tls-ca, --tls-cert and --tls-key and \
         unset QUORATE_TLS_CA, QUORATE_TLS_CERT and QUORATE_TLS_KEY"
    )]
    BothSecurities,
    /// One or two of the three files.
    #[error("--tls-{0} is missing: --tls-ca, --tls-cert and --tls-key must be given together")]
    TlsMissing(&'static str),
    /// The three files cannot be used.
    #[error(transparent)]
    Tls(#[from] quorate_tls::Error),
    /// Certificates could not be created or shown.
    #[error(transparent)]
    Certs(#[from] certs::Error),
    /// `certs show` found certificates that are expired or not valid yet.
    #[error(
        "{0} of these certificates cannot be used now. Renew those that have expired with `quoratectl certs issue \
         --force`"
    )]
    OutOfTime(usize),
    /// A new pool without a network.
    #[error("--cidr is missing, and the name {0:?} is not a network that could be used instead")]
    NoCidr(String),
    /// An update without a setting.
    #[error("nothing to change: give at least one setting, see `quoratectl pool update --help`")]
    NothingToChange,
    /// `cluster init` needs a name and an address for every member.
    #[error("member {0} has no name: write it as --member NAME=HOST:PORT")]
    UnnamedMember(Endpoint),
    /// The command needs a confirmation, and there is no terminal.
    #[error(
        "this command needs a confirmation, and there is no terminal to ask on: add --yes to confirm it"
    )]
    NoTerminal,
    /// The answer to the question was not the name.
    #[error("not confirmed: nothing was done")]
    NotConfirmed,
    /// The cluster does not know the node.
    #[error(
        "unknown node {0}: it has never called the cluster and holds no address. `quoratectl node list` shows all nodes"
    )]
    UnknownNode(String),
    /// `node retire` of a node that the cluster does not know.
    #[error(
        "unknown node {0}: the cluster has nothing of it to release. `quoratectl node list` shows all nodes"
    )]
    NothingToRetire(String),
    /// `node retire --machine-id` with an id that is in none of the node's allocations.
    #[error(
        "nothing was released: no allocation of node {node} names machine {machine} ({named}). Check the id, or add \
         --force to retire that machine anyway"
    )]
    NotItsMachine {
        /// Cluster and name.
        node: String,
        /// The given id.
        machine: String,
        /// The machines that the node's allocations name.
        named: String,
    },
    /// The backup would overwrite a file.
    #[error("{} exists: choose another name, or replace the file with --force", .0.display())]
    FileExists(PathBuf),
    /// The destination of a backup is a device, a folder or standard output.
    #[error(
        "{} is not a regular file. The backup is written to a temporary file and renamed when complete, so the \
         destination must be a file name",
        .0.display()
    )]
    NotAFile(PathBuf),
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A file is not a backup, or is damaged.
    #[error("{}: {source}", path.display())]
    Backup {
        /// The file.
        path: PathBuf,
        /// The problem.
        source: BackupError,
    },
    /// The stream of a backup broke off.
    #[error("the backup broke off and its file was deleted ({}): repeat the command", .0.message())]
    CutOff(#[source] tonic::Status),
    /// A line of a list of nodes is not a node.
    #[error("{}, line {line}: {problem}", path.display())]
    BadLine {
        /// The list.
        path: PathBuf,
        /// From 1.
        line: usize,
        /// What to write instead.
        problem: String,
    },
    /// A space without pools.
    #[error("no such space: {0:?} has no pool. `quoratectl pool list` shows all spaces")]
    NoSuchSpace(String),
    /// No pool of that name in the space, or in any.
    #[error(
        "there is no pool {pool:?} in {}. `quoratectl pool list` shows all pools",
        .space.as_deref().map_or_else(|| "any space".to_owned(), |space| format!("space {space}"))
    )]
    NoSuchPool {
        /// The name.
        pool: String,
        /// The space that was searched; all if there is none.
        space: Option<String>,
    },
    /// A call failed.
    #[error("{}: {source}", outcome(what, source))]
    Call {
        /// What was not done, as the beginning of a sentence.
        what: String,
        /// The client's error.
        source: CallError,
        /// What to do about it, if this command knows better than [`remedy::of`].
        remedy: Option<&'static str>,
    },
    /// The cluster cannot carry out a change of its members.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// `cluster init` named other members than the cluster has.
    #[error(
        "this cluster is already initialized with different members ({present}; you named {asked}). `cluster init` \
         runs once per cluster; nothing was changed"
    )]
    OtherMembers {
        /// The members of the cluster.
        present: String,
        /// Those on the command line.
        asked: String,
    },
    /// `cluster init` succeeded, but no leader was elected in time.
    #[error(
        "the cluster is initialized, but has no leader after {0:?}. `quoratectl cluster status` shows what the \
         replicas are waiting for"
    )]
    NoLeaderInTime(std::time::Duration),
    /// Replicas answer, and none of them leads.
    #[error(
        "no leader: {0} of {1} replicas answer. A majority must run and reach each other. If the disks of a majority \
         are lost for good, see `quorate-server recover --help` and docs/operate/backup-and-recovery.md in the manual"
    )]
    NoLeader(usize, usize),
    /// The same, and some of them report what they are waiting for.
    #[error("no leader: {0} of {1} replicas answer; see above for what each one is waiting for")]
    Waits(usize, usize),
    /// Replicas of a majority run with empty disks.
    #[error(
        "no leader: the disks of {} of {voters} voters are lost ({}), which is a majority. If the old disks still \
         exist, start these replicas with them. If not, rebuild the cluster from a replica that has its data: see \
         `quorate-server recover --help` and docs/operate/backup-and-recovery.md in the manual",
        .lost.len(), .lost.join(", ")
    )]
    DisksLost {
        /// Names of the voters that run without their data.
        lost: Vec<String>,
        /// How many voters the cluster has.
        voters: usize,
    },
    /// All replicas that answer are empty.
    #[error(
        "the cluster is not initialized: run `quoratectl cluster init --fresh`. If there was a cluster and its disks \
         are lost, do not use --fresh, and see `quorate-server restore --help` first"
    )]
    Unborn,
    /// No replica answers.
    #[error(
        "none of the {0} replicas answers, for the reasons above. Check --endpoints, and that the replicas run. Give a \
         longer --timeout if they are slow"
    )]
    Unreachable(usize),
    /// Replicas answer, and refuse to show their status to this certificate.
    #[error(
        "{0} of {1} replicas refuse your certificate, for the reasons above. Give the certificate of an admin or a \
         viewer as --tls-cert and --tls-key"
    )]
    Refused(usize, usize),
    /// An answer lacks a field that it must have.
    #[error(
        "the answer of the replica has no {0}. It may run another version: compare `quoratectl version` with \
         `quoratectl cluster version`"
    )]
    Incomplete(&'static str),
    /// The leader ignored a part of the request.
    #[error("the leader's release is too old to {0}: upgrade the replicas")]
    LeaderTooOld(&'static str),
    /// A page of a list names itself as the next one.
    #[error(
        "the replica sends the same page of a list again and again. This is a bug: please report it"
    )]
    PageLoop,
    /// The result cannot be written.
    #[error(transparent)]
    Output(#[from] quorate_text::view::Error),
    /// The async runtime cannot start.
    #[error("cannot start: {0}")]
    Runtime(#[source] io::Error),
}

/// What was not done. If it may have been done, the message must not begin with the opposite.
fn outcome(what: &str, error: &CallError) -> String {
    let done = what.replace(" was not ", " was ").replace(" were not ", " were ");
    match error.effect {
        Effect::Unknown if done != what => format!("it is unknown whether {done}"),
        _ => what.to_owned(),
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Output(error.into())
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Error {
        Error::Output(error.into())
    }
}

/// A result of this program.
pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// For `map_err`: the error of a call, with what was not done.
    pub(crate) fn call(what: impl Into<String>) -> impl FnOnce(CallError) -> Error {
        let what = what.into();
        |source| Error::Call { what, source, remedy: None }
    }

    /// The same for a call that may be a dry run, which changes nothing even if it gets no answer.
    pub(crate) fn call_or_dry_run(what: &str, dry_run: bool) -> impl FnOnce(CallError) -> Error {
        move |mut source| {
            if dry_run && source.effect == Effect::Unknown {
                source.effect = Effect::NotProposed;
            }
            Error::call(what)(source)
        }
    }

    /// The error that a command has a type of its own for.
    pub(crate) fn command(error: impl std::error::Error + Send + Sync + 'static) -> Error {
        Error::Command(Box::new(error))
    }

    /// Whether the cluster could not be reached, or did not answer in time.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.exit_code() == 3
    }

    /// The exit code that `quoratectl --help` documents.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Error::NoEndpoint
            | Error::TwoClusters
            | Error::Usage(_)
            | Error::Options(_)
            | Error::NoSecurity
            | Error::BothSecurities
            | Error::NoTerminal
            | Error::TlsMissing(_)
            | Error::Tls(_)
            | Error::NoCidr(_)
            | Error::NothingToChange
            | Error::BadLine { .. }
            | Error::UnnamedMember(_) => 2,
            Error::Certs(error) => error.exit_code(),
            #[cfg(feature = "kubernetes")]
            Error::Kubernetes(error) => error.exit_code(),
            #[cfg(feature = "kubernetes")]
            Error::Hook(_) => 1,
            Error::Call { source, .. } => match (source.effect, source.code) {
                (Effect::NotProposed, Code::Unauthenticated) => 1,
                (Effect::NotProposed | Effect::Unknown, _)
                | (Effect::Refused, Code::Unavailable | Code::DeadlineExceeded) => 3,
                (Effect::Refused, _) => 1,
            },
            Error::NoLeaderInTime(_)
            | Error::Unreachable(_)
            | Error::Refused(..)
            | Error::CutOff(_) => 3,
            Error::Member(_)
            | Error::Command(_)
            | Error::OtherMembers { .. }
            | Error::OutOfTime(_)
            | Error::NotConfirmed
            | Error::FileExists(_)
            | Error::NotAFile(_)
            | Error::File { .. }
            | Error::Backup { .. }
            | Error::UnknownNode(_)
            | Error::NothingToRetire(_)
            | Error::NotItsMachine { .. }
            | Error::NoSuchSpace(_)
            | Error::NoSuchPool { .. }
            | Error::NoLeader(..)
            | Error::Waits(..)
            | Error::DisksLost { .. }
            | Error::Unborn
            | Error::Incomplete(_)
            | Error::LeaderTooOld(_)
            | Error::PageLoop
            | Error::Output(_)
            | Error::Runtime(_) => 1,
        }
    }

    /// The text for stderr: what failed and why, details from the cluster, and what to do.
    pub(crate) fn report(&self) -> String {
        let mut text = format!("error: {}", escape(&self.to_string()));
        let Error::Call { source, remedy, .. } = self else { return text };
        for (key, value) in &source.metadata {
            text.push_str(&format!("\n  {}: {}", escape(key), escape(value)));
            if let ("wall_ms", Ok(ms)) = (key.as_str(), value.parse()) {
                text.push_str(&format!(" ({})", crate::time::local(ms)));
            }
        }
        if let Some(remedy) = remedy.or_else(|| remedy::of(source)) {
            text.push_str("\n  remedy: ");
            text.push_str(remedy);
        }
        text
    }
}
