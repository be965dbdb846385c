//! `quorate validate`: shows what the plugin would do with a network configuration, without a cluster.
//!
//! In reading order: this file (arguments and exit codes); [`source`] and `objects`: find the networks in a file;
//! `profiles`: those for DRANET;
//! `syntax`: explains syntax errors; [`report`]: checks one network; [`plan`]: what its ADD would do; `shared`:
//! problems that only several networks together have; [`pod`]: the identity of one pod; `vm`: the addresses of
//! a virtual machine; [`text`]: the
//! output for people.
//!
//! It reads a configuration with the same code as an ADD. Deliberately absent: whether named pools exist and have
//! free addresses, which only the cluster knows (`quoratectl explain`). It also cannot know whether a pool keeps
//! out what the network excludes, so it warns of that.

mod link;
mod objects;
pub mod plan;
pub mod pod;
mod profiles;
pub mod report;
mod shared;
pub mod source;
mod syntax;
#[cfg(test)]
mod tests;
pub mod text;
mod vm;

use std::ffi::OsString;
use std::io;
use std::path::Path;

use quorate_text::file;
use serde_json::{Value, json};

use pod::PodName;
use report::NetworkReport;
use source::Source;

/// Largest file in MiB: enough for all network definitions of a large cluster.
const MAX_MIB: u64 = 8;
const HELP: &str = "\
Shows what the plugin would do with a network configuration, without a cluster.

Usage: quorate validate FILE|- [-o text|json] [--strict] [--pod NAMESPACE/NAME]
       quorate validate --vm FILE|-

FILE (or standard input, at most 8 MiB) contains one or more documents in JSON or YAML. Each can be a
network configuration, a list of plugins (conflist), a NetworkAttachmentDefinition, an object of the
SR-IOV or NVIDIA network operator, OpenShift's Network, or a list of these. To check a whole cluster:
  kubectl get net-attach-def -A -o yaml | quorate validate -
The chart's values, or its ConfigMap quorate-dra, have the profiles for DRANET:
  helm get values quorate -n quorate -o yaml | quorate validate -
Networks of whereabouts and host-local are checked as if their ipam.type were quorate.
The flat file of whereabouts and the file in resolvConf are read from this machine.

Options:
  -o, --output text|json   text for people (default), or one JSON object
      --strict             exit with 1 if there are warnings
      --pod NAMESPACE/NAME show the identity of this pod, and if it keeps its addresses
      --vm                 the file has VirtualMachines: check the addresses that they choose
  -h, --help               this text

Exit codes:
  0  no errors; there may be warnings, for example about misspelled keys
  1  warnings, with --strict
  2  errors: an ADD would fail, the file cannot be read, or it contains no network for quorate
";

/// The output of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// For standard output.
    pub stdout: String,
    /// For standard error.
    pub stderr: String,
    /// Exit code: 0, 1 or 2.
    pub code: u8,
}

/// Runs the command if the arguments (without the program's name) begin with `validate`.
pub fn answer(arguments: impl IntoIterator<Item = OsString>) -> Option<Answer> {
    let mut arguments = arguments.into_iter();
    arguments.next().filter(|first| first == "validate")?;
    let arguments: Vec<String> =
        arguments.map(|argument| argument.to_string_lossy().into_owned()).collect();
    Some(match Options::parse(&arguments) {
        Ok(None) => Answer { stdout: HELP.to_owned(), stderr: String::new(), code: 0 },
        Ok(Some(options)) => options.run(),
        Err(problem) => failed(&format!("{problem}; see quorate validate --help")),
    })
}

fn failed(problem: &str) -> Answer {
    Answer { stdout: String::new(), stderr: format!("quorate validate: {problem}\n"), code: 2 }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Options {
    file: String,
    json: bool,
    strict: bool,
    has_vms: bool,
    pod: Option<PodName>,
}

/// Why the arguments are invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum UsageError {
    #[error("name a file, or - for standard input")]
    NoFile,
    #[error("only one file can be given, and {0:?} is the second one")]
    SecondFile(String),
    #[error("unknown option {0:?}")]
    Unknown(String),
    #[error("the output format {0:?} is unknown: use text or json")]
    Output(String),
    #[error("--pod {0:?} is not a pod: write NAMESPACE/NAME in lower case, such as shop/db-0")]
    Pod(String),
}

impl Options {
    /// `Ok(None)` if help was requested.
    fn parse(arguments: &[String]) -> Result<Option<Options>, UsageError> {
        let mut options = Options::default();
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            let (name, value) = match argument.split_once('=') {
                Some((name, value)) if name.starts_with("--") => (name, Some(value.to_owned())),
                _ => (argument.as_str(), None),
            };
            match name {
                "-h" | "--help" => return Ok(None),
                "--strict" => options.strict = true,
                "--vm" => options.has_vms = true,
                "--pod" => {
                    let pod = value.or_else(|| rest.next().cloned()).unwrap_or_default();
                    options.pod = Some(PodName::parse(&pod).ok_or(UsageError::Pod(pod))?);
                }
                "-o" | "--output" => {
                    match value.or_else(|| rest.next().cloned()).unwrap_or_default().as_str() {
                        "text" => options.json = false,
                        "json" => options.json = true,
                        other => return Err(UsageError::Output(other.to_owned())),
                    }
                }
                name if name.starts_with('-') && name != "-" => {
                    return Err(UsageError::Unknown(argument.clone()));
                }
                _ if options.file.is_empty() => options.file.clone_from(argument),
                _ => return Err(UsageError::SecondFile(argument.clone())),
            }
        }
        if options.file.is_empty() { Err(UsageError::NoFile) } else { Ok(Some(options)) }
    }

    fn run(&self) -> Answer {
        let bytes = match read(&self.file) {
            Ok(bytes) => bytes,
            Err(error) => return failed(&format!("{} cannot be read: {error}", self.file)),
        };
        if !self.has_vms {
            return self.judge(&bytes);
        }
        match vm::check(&bytes) {
            Ok(stdout) if self.json => {
                let stdout =
                    format!("{:#}\n", json!({"addresses": Vec::from_iter(stdout.lines())}));
                Answer { stdout, stderr: String::new(), code: 0 }
            }
            Ok(stdout) => Answer { stdout, stderr: String::new(), code: 0 },
            Err(mistake) => failed(&format!("{}: {mistake}", self.file)),
        }
    }

    fn judge(&self, bytes: &[u8]) -> Answer {
        let Source { networks, skipped, .. } = match source::read(bytes) {
            Ok(source) => source,
            Err(error) => return failed(&format!("{}: {error}", self.file)),
        };
        let mut reports: Vec<NetworkReport> =
            networks.into_iter().map(|found| NetworkReport::of(found, self.pod.as_ref())).collect();
        shared::pools(&mut reports);
        if reports.is_empty() {
            let none = format!("{} contains no network for quorate", self.file);
            let others = skipped.join("; ");
            return failed(&if others.is_empty() { none } else { format!("{none}: {others}") });
        }
        let errors: usize = reports.iter().map(|report| report.errors.len()).sum();
        let warnings: usize = reports.iter().map(|report| report.warnings.len()).sum();
        let code = match (errors, warnings) {
            (0, 0) => 0,
            (0, _) => u8::from(self.strict),
            _ => 2,
        };
        if !self.json {
            let stdout = text::of(&reports, &skipped);
            return Answer { stdout, stderr: String::new(), code };
        }
        let networks: Vec<Value> = reports.iter().map(NetworkReport::to_json).collect();
        let document = json!({
            "networks": networks, "skipped": skipped, "errors": errors, "warnings": warnings,
        });
        // A program reads stdout then, so problems also go to stderr for people.
        Answer { stdout: format!("{document:#}\n"), stderr: text::problems(&reports), code }
    }
}

/// Reads a file of networks, or standard input for `-`.
///
/// # Errors
/// If it cannot be read, or is too long.
pub fn read(file: &str) -> io::Result<Vec<u8>> {
    file::open(Path::new(file), MAX_MIB)?.into_bytes()
}
