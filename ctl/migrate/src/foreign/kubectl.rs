//! Runs kubectl, so that every way to log in works that works for the operator.

use std::ffi::OsString;
use std::io::{self, Read, Write as _};
use std::process::{Command, Stdio};

use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::quote;

/// Most bytes of a program's error message that are shown.
const MAX_MESSAGE: u64 = 2_000;

/// Why a program gave no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProgramError {
    #[error("cannot run {0}: {1}. Install it in a folder of PATH")]
    Start(&'static str, io::Error),
    #[error("{0} failed: {1}")]
    Failed(&'static str, String),
    #[error("cannot read the output of {0}: {1}")]
    Output(&'static str, io::Error),
    #[error("{0}. Or give the ids of the running sandboxes with --containers")]
    NoCrictl(Box<ProgramError>),
}

impl PartError for ProgramError {}

/// kubectl, with the kubeconfig and context of the command line.
#[derive(Clone, Debug)]
pub struct Kubectl {
    options: Vec<OsString>,
}

impl Kubectl {
    /// With the kubeconfig and context of the command line.
    pub fn new(options: &Options) -> Kubectl {
        let file = options.kubeconfig.iter().map(|file| ["--kubeconfig".into(), file.into()]);
        let context = options.kube_context.iter().map(|name| ["--context".into(), name.into()]);
        Kubectl { options: file.chain(context).flatten().collect() }
    }

    /// The beginning of a command that the operator can copy.
    pub fn line(&self) -> String {
        let options = self.options.iter().map(|option| quote(&option.to_string_lossy()));
        options.fold("kubectl".to_owned(), |line, option| format!("{line} {option}"))
    }

    /// Runs it and drops its output.
    pub fn run(&self, arguments: &[&str], stdin: &[u8]) -> Result<()> {
        self.read(arguments, stdin, |output| io::copy(output, &mut io::sink()).map(drop))
    }

    /// Runs it and parses its output.
    pub fn read<T>(
        &self,
        arguments: &[&str],
        stdin: &[u8],
        parse: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> Result<T> {
        let all = self.options.iter().cloned().chain(arguments.iter().map(OsString::from));
        run("kubectl", all, stdin, parse).map_err(Error::from)
    }
}

/// Runs a program and parses its output while it arrives. The output of one that fails is not used:
/// kubectl prints a partial list if it may not read one of the kinds.
pub(super) fn run<T>(
    program: &'static str,
    arguments: impl IntoIterator<Item = OsString>,
    stdin: &[u8],
    parse: impl FnOnce(&mut dyn Read) -> io::Result<T>,
) -> Result<T, ProgramError> {
    let cannot_start = |error| ProgramError::Start(program, error);
    let (mut output, stdout) = io::pipe().map_err(cannot_start)?;
    let (mut errors, stderr) = io::pipe().map_err(cannot_start)?;
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(stdout)
        .stderr(stderr)
        .spawn()
        .map_err(cannot_start)?;
    let (input, mut message) = (child.stdin.take(), Vec::new());
    // Any of the three pipes can fill up. If one breaks, the exit status says why.
    let parsed = std::thread::scope(|scope| {
        scope.spawn(|| input.map(|mut input| input.write_all(stdin)));
        scope.spawn(|| {
            Read::by_ref(&mut errors).take(MAX_MESSAGE).read_to_end(&mut message)?;
            io::copy(&mut errors, &mut io::sink())
        });
        let parsed = parse(&mut output);
        drop(output);
        parsed
    });
    let status = child.wait().map_err(|error| ProgramError::Output(program, error))?;
    // After a parse error, the closed pipe ends the program with a signal.
    if status.success() || parsed.is_err() && status.code().is_none() {
        return parsed.map_err(|error| ProgramError::Output(program, error));
    }
    let message = String::from_utf8_lossy(&message);
    let words: Vec<&str> = message.split_whitespace().collect();
    let why = if words.is_empty() { status.to_string() } else { words.join(" ") };
    Err(ProgramError::Failed(program, why))
}
