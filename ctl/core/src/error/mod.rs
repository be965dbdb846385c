//! Errors: what happened, why, what to do, and the exit code for scripts. [`Error`] has those that many verbs share.
//! Each other part has a type of its own, which is a [`PartError`].

mod remedy;

use std::io;
use std::path::PathBuf;

use quorate_client::{CallError, Effect, OptionsError, Reason};
use quorate_text::words::escape;
use tonic::Code;

use crate::time;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A verb or another part has failed with its own error.
    #[error("{source}")]
    Part {
        /// That error.
        source: Box<dyn std::error::Error + Send + Sync>,
        /// Its [`PartError::exit_code`].
        exit_code: u8,
    },
    /// Both endpoints and a Kubernetes cluster, which may be different ones.
    #[error(
        "--kubeconfig and --kube-context cannot be combined with endpoints: drop them, or drop --endpoints and unset \
         QUORATE_ENDPOINTS"
    )]
    TwoClusters,
    /// Options that do not go together.
    #[error("{0}")]
    Usage(&'static str),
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
    /// The backup would overwrite a file.
    #[error("{} exists: choose another name, or replace the file with --force", .0.display())]
    FileExists(PathBuf),
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A space without pools.
    #[error("no such space: {0:?} has no pool. `quoratectl pool list` shows all spaces")]
    NoSuchSpace(String),
    /// No probe has made a reservation for this device, or on this node.
    #[error(
        "no probe has reserved an address for {0}. `quoratectl doctor` lists the devices and nodes"
    )]
    NoSuchResponder(String),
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
        /// What to do about it, if this command knows better than `remedy::of`.
        remedy: Option<&'static str>,
    },
    /// An answer lacks a field that it must have.
    #[error(
        "the answer of the replica has no {0}. It may run another version: compare `quoratectl version` with \
         `quoratectl cluster version`"
    )]
    Incomplete(&'static str),
    /// A page of a list names itself as the next one.
    #[error(
        "the replica sends the same page of a list again and again. This is a bug: please report it"
    )]
    PageLoop,
    /// The result cannot be written.
    #[error(transparent)]
    Output(#[from] quorate_text::view::Error),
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

/// The error type of a verb, or of another part of the program. `?` turns it into an [`Error`].
pub trait PartError: std::error::Error + Send + Sync + 'static {
    /// One of the exit codes that `quoratectl --help` documents.
    fn exit_code(&self) -> u8 {
        1
    }
}

impl<E: PartError> From<E> for Error {
    fn from(error: E) -> Error {
        Error::Part { exit_code: error.exit_code(), source: Box::new(error) }
    }
}

/// A result of this program.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// For `map_err`: the error of a call, with what was not done.
    pub fn call(what: impl Into<String>) -> impl FnOnce(CallError) -> Error {
        let what = what.into();
        |source| Error::Call { what, source, remedy: None }
    }

    /// The same for a call that may be a dry run, which changes nothing even if it gets no answer.
    pub fn call_or_dry_run(what: &str, dry_run: bool) -> impl FnOnce(CallError) -> Error {
        move |mut source| {
            if dry_run && source.effect == Effect::Unknown {
                source.effect = Effect::NotProposed;
            }
            Error::call(what)(source)
        }
    }

    /// The error of a part, if it has this type.
    pub fn of_part<E: PartError>(&self) -> Option<&E> {
        let Error::Part { source, .. } = self else { return None };
        source.downcast_ref()
    }

    /// The reason that a replica has given.
    pub fn reason(&self) -> Option<Reason> {
        if let Error::Call { source, .. } = self { source.reason } else { None }
    }

    /// Whether the cluster could not be reached, or did not answer in time.
    pub fn is_unreachable(&self) -> bool {
        self.exit_code() == 3
    }

    /// The exit code that `quoratectl --help` documents.
    pub fn exit_code(&self) -> u8 {
        match self {
            Error::Part { exit_code, .. } => *exit_code,
            Error::TwoClusters
            | Error::Usage(_)
            | Error::Options(_)
            | Error::NoSecurity
            | Error::BothSecurities
            | Error::NoTerminal
            | Error::TlsMissing(_)
            | Error::Tls(_) => 2,
            Error::Call { source, .. } => match (source.effect, source.code) {
                (Effect::NotProposed, Code::Unauthenticated) => 1,
                (Effect::NotProposed | Effect::Unknown, _)
                | (Effect::Refused, Code::Unavailable | Code::DeadlineExceeded) => 3,
                (Effect::Refused, _) => 1,
            },
            Error::NotConfirmed
            | Error::FileExists(_)
            | Error::File { .. }
            | Error::UnknownNode(_)
            | Error::NoSuchSpace(_)
            | Error::NoSuchResponder(_)
            | Error::NoSuchPool { .. }
            | Error::Incomplete(_)
            | Error::PageLoop
            | Error::Output(_) => 1,
        }
    }

    /// The text for stderr: what failed and why, details from the cluster, and what to do.
    pub fn report(&self) -> String {
        let mut text = format!("error: {}", escape(&self.to_string()));
        let Error::Call { source, remedy, .. } = self else { return text };
        for (key, value) in &source.metadata {
            text.push_str(&format!("\n  {}: {}", escape(key), escape(value)));
            if let ("wall_ms", Ok(ms)) = (key.as_str(), value.parse()) {
                text.push_str(&format!(" ({})", time::local(ms)));
            }
        }
        if let Some(remedy) = remedy.or_else(|| remedy::of(source)) {
            text.push_str("\n  remedy: ");
            text.push_str(remedy);
        }
        text
    }
}
