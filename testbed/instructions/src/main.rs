//! `make instructions`: counts what `apply` and the codec need for the ADD and the DEL of a pod, with valgrind. Unlike a
//! time, the count does not depend on what else the machine does, so a check can rely on it.

use std::hint::black_box;
use std::process::{Command as Program, ExitCode};

use anyhow::{Context, Result};
use prost::Message as _;
use quorate_proto::storage::v1::{self as storage, command::Command as Message};
use quorate_proto::v1;
use quorate_server::codec::{batch, record, view};
use quorate_state::types::{ClusterTime, Revision};
use quorate_state::{At, Changes, Command, Done, Outcome, State};
use quorate_testbed::process::output_of;
use quorate_testbed::program::{Output, print};
use quorate_testbed::requests;

const PODS: u64 = 15_000;
const NODES: u64 = 500;
const POOL: &str = "blue";
/// The functions below that are counted, with their instructions for a pod in a release build for x86-64.
const EXPECTED: [(&str, u64); 3] = [("apply", 96_500), ("log_entry", 23_000), ("results", 19_000)];
/// How many percent a count may differ, since compilers and libraries do. A count that is much too low fails too: its
/// function was not found, or the next loss would go unnoticed.
const TOLERANCE: u64 = 15;
/// The argument of the process that valgrind runs.
const WORK: &str = "work";

fn main() -> Result<ExitCode> {
    if std::env::args().any(|argument| argument == WORK) {
        return work().map(|()| ExitCode::SUCCESS);
    }
    let mut code = ExitCode::SUCCESS;
    for (function, expected) in EXPECTED {
        let counted = count(function)? / PODS;
        let mut line =
            format!("{function}: {counted} instructions for a pod, {expected} expected\n");
        if cfg!(target_arch = "x86_64") && 100 * counted.abs_diff(expected) > TOLERANCE * expected {
            line += &format!(
                "FAULT: they differ by more than {TOLERANCE} %. Find the cause, or change {}\n",
                file!()
            );
            code = ExitCode::FAILURE;
        }
        print(Output::Table, &(), &line)?;
    }
    Ok(code)
}

fn count(function: &str) -> Result<u64> {
    let (file, mut valgrind) = (tempfile::NamedTempFile::new()?, Program::new("valgrind"));
    valgrind
        .args(["--tool=callgrind", &format!("--toggle-collect={}::{function}", module_path!())]);
    valgrind.arg(format!("--callgrind-out-file={}", file.path().display()));
    output_of(valgrind.arg(std::env::current_exe()?).arg(WORK))?;
    let text = std::fs::read_to_string(&file)?;
    Ok(text
        .lines()
        .find_map(|line| line.strip_prefix("totals: "))
        .context("valgrind wrote no total")?
        .parse()?)
}

/// Creates all pods, and then deletes them.
fn work() -> Result<()> {
    let (mut state, id) = (State::new(), || "5d41402abc4b2a76b9719d911017c592".to_owned());
    let first = Command::Initialize {
        cluster_id: id(),
        incarnation: id(),
        version: quorate_state::VERSION,
        recovering: false,
    };
    state.apply(&first, At::default()).0?;
    let spec = v1::PoolSpec { name: POOL.into(), cidr: "10.0.0.0/16".into(), ..Default::default() };
    let adds = Vec::from_iter((0..PODS).map(|pod| requests::of_numbered_pod(pod, NODES, POOL)));
    let dels =
        adds.iter().flat_map(|add| &add.attachment).map(requests::release).map(Message::Release);
    let pool = [Message::CreatePool(spec)];
    for (index, message) in
        (1..).zip(pool.into_iter().chain(adds.iter().cloned().map(Message::Allocate)).chain(dels))
    {
        let at = At {
            revision: Revision { index, position: 0 },
            clock: ClusterTime(0).plus_ms(index),
            wall_ms: index,
        };
        let (outcome, changes) = apply(&mut state, &log_entry(message, at)?, at);
        results(&outcome?, &changes);
    }
    Ok(())
}

#[inline(never)]
fn apply(state: &mut State, command: &Command, at: At) -> (Outcome, Changes) {
    black_box(state.apply(command, at))
}

/// Encodes a request as a log entry, and parses that.
#[inline(never)]
fn log_entry(message: Message, at: At) -> Result<Command> {
    let commands = vec![storage::Command { command: Some(message), ..Default::default() }];
    let entry = batch::encode(at.clock, at.wall_ms, commands);
    batch::decode(&entry, quorate_state::VERSION)?.commands.pop().context("the entry is empty")
}

/// Encodes the answer, the events and the records.
#[inline(never)]
fn results(done: &Done, changes: &Changes) {
    if let Done::Allocated { allocation, .. } = done {
        black_box(view::allocation(allocation).encode_to_vec());
    }
    for event in &changes.events {
        black_box(view::event(event).encode_to_vec());
    }
    for changed in changes.records.iter().flat_map(|(_, record)| record) {
        black_box(record::encode(changed));
    }
}
