//! Tests a plugin before pods depend on it: asks for its version, as a container runtime does.

use std::io::{self, Read};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

use super::program::{self, ProgramDefect};

/// A plugin answers within milliseconds; a node that has just booted may be slow.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// Upper limit for output that is read. A real answer is much shorter.
const MAX_OUTPUT: u64 = 1 << 16;
/// How many characters of the output an error quotes.
const MAX_QUOTE: usize = 200;
const POLL: Duration = Duration::from_millis(5);

/// Why a plugin failed its test.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    /// The file can never run on this node.
    #[error(transparent)]
    ProgramDefect(#[from] ProgramDefect),
    /// The system cannot start it.
    #[error("it cannot be started: {0}")]
    Refused(#[source] io::Error),
    /// It did not exit in time.
    #[error("it did not answer VERSION within {} s", .0.as_secs())]
    Slow(Duration),
    /// It exited with an error, for example because a library is missing.
    #[error("it failed when asked for its VERSION ({status}): {output}")]
    Failed {
        /// Its exit status.
        status: ExitStatus,
        /// The beginning of its output.
        output: String,
    },
    /// It is not a CNI plugin.
    #[error("it is not a CNI plugin: it answered VERSION with {0}")]
    NotCni(String),
}

impl TrialError {
    /// True if the same file will always fail.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, TrialError::ProgramDefect(_) | TrialError::NotCni(_))
    }
}

/// Runs the program with the CNI command VERSION.
///
/// # Errors
/// If it does not answer like a CNI plugin.
pub(super) fn run(program: &Path) -> Result<(), TrialError> {
    run_within(program, TIME_LIMIT)
}

/// The release that the program prints for `--version`, such as `0.2.0`.
pub(super) fn release(program: &Path) -> Option<String> {
    let deadline = Instant::now() + TIME_LIMIT;
    let mut child = start(program, &["--version"], deadline).ok()?;
    let stdout = read(child.stdout.take());
    wait(&mut child, deadline).ok()??;
    let text = String::from_utf8(stdout.recv().ok()?).ok()?;
    Some(text.strip_prefix("quorate ")?.split_whitespace().next()?.to_owned())
}

fn run_within(program: &Path, limit: Duration) -> Result<(), TrialError> {
    let deadline = Instant::now() + limit;
    // A defect in the file explains more than the error of the system or the output of the program.
    let because = |fault| program::defect(program).map_or(fault, TrialError::ProgramDefect);
    let mut child =
        start(program, &[], deadline).map_err(|error| because(TrialError::Refused(error)))?;
    let (stdout, stderr) = (read(child.stdout.take()), read(child.stderr.take()));
    let status = wait(&mut child, deadline).map_err(TrialError::Refused)?;
    let Some(status) = status else { return Err(TrialError::Slow(limit)) };
    // All its processes have ended, so the pipes are closed.
    let output = |receiver: Receiver<Vec<u8>>| receiver.recv().unwrap_or_default();
    let (stdout, stderr) = (output(stdout), output(stderr));
    if !status.success() {
        let output = quote(if stderr.is_empty() { &stdout } else { &stderr });
        return Err(because(TrialError::Failed { status, output }));
    }
    let answer: Value = serde_json::from_slice(&stdout).unwrap_or_default();
    match answer["supportedVersions"].as_array() {
        Some(versions) if !versions.is_empty() => Ok(()),
        _ => Err(TrialError::NotCni(quote(&stdout))),
    }
}

fn start(program: &Path, arguments: &[&str], deadline: Instant) -> io::Result<Child> {
    let mut command = Command::new(program);
    command.args(arguments).env_clear().env("CNI_COMMAND", "VERSION");
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // So that its child processes can be killed with it.
    command.process_group(0);
    loop {
        match command.spawn() {
            // Another thread has just forked, and its child had the file open for a moment.
            Err(error)
                if error.kind() == io::ErrorKind::ExecutableFileBusy
                    && Instant::now() < deadline =>
            {
                thread::sleep(POLL);
            }
            other => return other,
        }
    }
}

/// Reads a pipe in the background, since a program blocks when its output is not read.
fn read(pipe: Option<impl Read + Send + 'static>) -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    if let Some(pipe) = pipe {
        thread::spawn(move || {
            let mut bytes = Vec::new();
            // On an error, use what was read before it.
            drop(pipe.take(MAX_OUTPUT).read_to_end(&mut bytes));
            drop(sender.send(bytes));
        });
    }
    receiver
}

/// Waits until the program exits, then kills its remaining processes. `None` if it took too long.
fn wait(child: &mut Child, deadline: Instant) -> io::Result<Option<ExitStatus>> {
    let status = loop {
        match child.try_wait() {
            Ok(None) if Instant::now() < deadline => thread::sleep(POLL),
            other => break other,
        }
    };
    if let Err(error) = kill_process_group(Pid::from_child(child), Signal::KILL) {
        tracing::trace!(%error, "no process of the plugin is left");
    }
    if !matches!(status, Ok(Some(_))) {
        child.wait()?;
    }
    status
}

fn quote(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let text = text.trim();
    if text.is_empty() {
        return "no output".to_owned();
    }
    let short: String = text.chars().take(MAX_QUOTE).collect();
    format!("{short:?}")
}

#[cfg(test)]
mod tests {
    use super::{TrialError, run_within};
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;
    use std::time::{Duration, Instant};

    fn run(content: impl AsRef<[u8]>, limit: Duration) -> Result<(), TrialError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plugin");
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        run_within(&path, limit)
    }

    const PATIENCE: Duration = Duration::from_secs(60);

    #[test]
    fn only_a_program_that_answers_version_is_accepted() {
        run("#!/bin/sh\necho '{\"supportedVersions\": [\"1.0.0\"]}'\n", PATIENCE).unwrap();
        for (script, cause) in [
            ("#!/bin/sh\n", "no output"),
            ("#!/bin/sh\necho hello\n", "hello"),
            ("#!/bin/sh\necho '{\"supportedVersions\": []}'\n", "supportedVersions"),
            ("#!/bin/sh\necho no such library >&2; exit 127\n", "no such library"),
            ("#!/bin/sh\nkill -SEGV $$\n", "signal: 11"),
            ("#!/no/such/shell\n", "/no/such/shell"),
            ("#! /usr/bin/env no-such-program\n", "no-such-program"),
            ("", "empty"),
            ("plain text", "not a program"),
        ] {
            let error = run(script, PATIENCE).unwrap_err().to_string();
            assert!(error.contains(cause), "{script:?}: {error}");
        }
    }

    #[test]
    fn a_program_that_hangs_or_prints_too_much_is_killed_with_its_children() {
        let hangs = run("#!/bin/sh\nsleep 600\n", Duration::from_millis(200)).unwrap_err();
        assert!(matches!(hangs, TrialError::Slow(_)), "{hangs}");
        let begun = Instant::now();
        let leaves = "#!/bin/sh\nsleep 600 &\necho '{\"supportedVersions\": [\"1.0.0\"]}'\n";
        run(leaves, PATIENCE).unwrap();
        let endless = run("#!/bin/sh\nwhile echo more; do :; done\n", PATIENCE).unwrap_err();
        assert!(endless.to_string().len() < 1_000, "{endless}");
        assert!(begun.elapsed() < PATIENCE);
    }
}
