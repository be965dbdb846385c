//! The targets of `make fuzz` (docs/develop/testing.md#fuzzing).
//!
//! Each passes bytes to a parser, and uses the result as the program would. A target only has to return.

mod backup;

use std::hint::black_box;
use std::io::Write as _;

use futures::FutureExt as _;
use quorate_ctl_core::declared;
use quorate_netconf::cni::Verb;
use quorate_netconf::cni::args::Args;
use quorate_netconf::config::{Addressing, Network};
use quorate_netconf::validate;
use quorate_proto::v1;
use quorate_server::codec::command;
use quorate_shim::durable::{self, Kind};
use quorate_shim::ledger::Record;
use quorate_shim::probe::frames;
use quorate_shim::relay::wire::{self, Answer, Call, Outcome, Request};
use quorate_shim::spool::Entry;
use tempfile::NamedTempFile;

/// Returns whether the parser has accepted the input.
pub type Target = fn(&[u8]) -> bool;

/// Each target, with the name of its folder in `inputs`.
pub const TARGETS: [(&str, Target); 7] = [
    ("backup", backup::restore),
    ("declaration", declaration),
    ("frame", frame),
    ("ledger", ledger),
    ("network", network),
    ("relay", relay),
    ("validate", networks_in_a_file),
];

/// Errors quote parts of the input, which can fail too.
fn shown<T>(result: Result<T, impl ToString>) -> Option<T> {
    result.inspect_err(|error| drop(black_box(error.to_string()))).ok()
}

fn file_with(input: &[u8]) -> NamedTempFile {
    let mut file = NamedTempFile::new().expect("the temporary folder takes a file");
    file.write_all(input).expect("the temporary folder has room");
    file
}

/// The plugin's standard input, and after a zero byte its `CNI_ARGS`.
fn network(input: &[u8]) -> bool {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let (config, args) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let args = Args::parse(&String::from_utf8_lossy(args)).unwrap_or_default();
    for verb in [Verb::Del, Verb::Check, Verb::Gc] {
        shown(Network::parse(verb, config));
    }
    let Some(mut network) = shown(Network::parse(Verb::Add, config)) else { return false };
    let addressing = shown(Addressing::parse_for_add(&mut network, &args));
    black_box(Vec::from_iter(network.remarks.iter().map(ToString::to_string)));
    black_box(addressing.map(|it| it.request(args))).is_some()
}

/// The file of `quorate validate`.
fn networks_in_a_file(input: &[u8]) -> bool {
    let file = file_with(input);
    validate::answer(["validate".into(), file.path().into()]).is_some_and(|it| it.code == 0)
}

/// The spreadsheet or YAML of `quoratectl apply`.
fn declaration(input: &[u8]) -> bool {
    let file = file_with(input);
    shown(declared::file::read(&[file.path().to_owned()], false)).is_some()
}

/// What a probe hears on the wire.
fn frame(input: &[u8]) -> bool {
    frames::read(input).is_some()
}

/// A file of the ledger or the spool. A fuzzer cannot guess a checksum, so the body is also tried with the right one.
fn ledger(input: &[u8]) -> bool {
    let body = input.splitn(2, |byte| *byte == b'\n').last().unwrap_or_default();
    let body = serde_json::from_slice::<serde_json::Value>(body).unwrap_or_default();
    let sealed = |kind| durable::encode(kind, &body).expect("JSON can be written");
    shown(durable::decode::<Record>(Kind::Ledger, input));
    let record = shown(durable::decode::<Record>(Kind::Ledger, &sealed(Kind::Ledger)));
    let used = record.map(|it| (it.attachment.file_name(), it.network_namespace(), it.pod()));
    let entry = shown(durable::decode::<Entry>(Kind::Spool, &sealed(Kind::Spool)));
    black_box(used).is_some() || entry.is_some()
}

/// What agent or plugin read from the relay's socket. An ADD goes on to the parser of the replica.
fn relay(input: &[u8]) -> bool {
    let socket = || tokio::io::join(input, tokio::io::sink());
    let call = wire::receive::<Call>(&mut socket()).now_or_never().and_then(shown);
    let answer = wire::receive::<Answer>(&mut socket()).now_or_never().and_then(shown);
    let is_decided = match answer.map(Answer::outcome::<v1::AllocateResponse>) {
        Some(Outcome::Decided(result)) => {
            shown(result);
            true
        }
        Some(Outcome::Failed { .. }) | None => false,
    };
    match call.and_then(|it| it.request) {
        Some(Request::Allocate(add)) => shown(command::allocate(&add)).is_some(),
        other => other.is_some() || is_decided,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::TARGETS;

    /// A fuzzer that starts from a refused input would only try the first lines of the parser.
    #[test]
    fn each_target_accepts_its_examples_and_survives_its_finds() {
        let inputs = Path::new("inputs");
        assert_eq!(fs::read_dir(inputs).unwrap().count(), TARGETS.len());
        for (name, target) in TARGETS {
            assert!(!target(b"\xff"), "{name}");
            let mut examples = 0;
            for file in fs::read_dir(inputs.join(name)).unwrap().map(Result::unwrap) {
                let is_accepted = target(&fs::read(file.path()).unwrap());
                if file.file_name().to_string_lossy().starts_with("example") {
                    assert!(is_accepted, "{file:?}");
                    examples += 1;
                }
            }
            assert!(examples > 0, "{name}");
        }
    }
}
