//! Sequences of commands from the generators, with what a release decided at each cluster version.
//!
//! Replicas of two releases apply one log, and stored logs are replayed, so these decisions must never change. **If a test here fails, mend the code.**
//! A new decision must wait for the next cluster version.
//!
//! The commands are stored as log entries, so they depend neither on the generators nor on the types of the state.
//!
//! Reading order: here, [`replay`], [`leader`], [`answer`]. [`tape`] and [`encode`] run only in `scripts/record.sh`.

mod answer;
mod encode;
mod leader;
mod replay;
mod tape;

use std::process::Command;

use prost::Message;
use quorate_proto::storage::v1 as storage;

pub(crate) use tape::{OnTape, Tape};

/// The file `sequences` has these one after the other, each with its length.
#[derive(Message)]
struct Sequence {
    #[prost(message, repeated, tag = "1")]
    steps: Vec<Step>,
}

/// A command, and what happens to the state before it.
#[derive(Message)]
struct Step {
    /// The state goes back to what it was after that many steps, as with a backup or old volumes.
    #[prost(uint32, optional, tag = "1")]
    back_to: Option<u32>,
    /// The state is then restored, under this cluster id and incarnation.
    #[prost(message, optional, tag = "2")]
    restore: Option<storage::Birth>,
    /// The backup of that restore has only the settings.
    #[prost(bool, tag = "7")]
    settings_only: bool,
    /// Index and clocks are differences to the last step, which compress well.
    #[prost(sint64, tag = "3")]
    index: i64,
    #[prost(sint64, tag = "4")]
    clock_ns: i64,
    #[prost(sint64, tag = "5")]
    wall_ms: i64,
    #[prost(message, required, tag = "6")]
    command: storage::Command,
}

fn read(release: &str, name: &str) -> Vec<u8> {
    let path = format!("tests/recordings/{release}/{name}.xz");
    let output = Command::new("xz").args(["-dc", &path]).output().expect("xz is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

fn assert_decides_as(release: &str, version: u32) {
    let sequences = read(release, "sequences");
    let mut sequences = &sequences[..];
    let lines = String::from_utf8(read(release, &format!("version-{version}"))).expect("text");
    for (number, recorded) in lines.lines().enumerate() {
        let sequence = Sequence::decode_length_delimited(&mut sequences).expect("a sequence");
        let replayed = replay::run(&sequence, version);
        let pairs = replayed.split(' ').zip(recorded.split(' '));
        for (at, ((now, then), step)) in pairs.zip(&sequence.steps).enumerate() {
            assert_eq!(now, then, "sequence {number}, step {at}: {step:?}");
        }
        assert_eq!(replayed, recorded, "sequence {number}");
    }
    assert!(sequences.is_empty(), "some sequences have no outcomes");
    assert!(lines.lines().count() > 2_000 && lines.matches("recovered:").count() > 500);
}

#[test]
fn version_1_decides_as_in_0_3_0() {
    assert_decides_as("0.3.0", 1);
}

#[test]
fn version_2_decides_as_in_0_3_0() {
    assert_decides_as("0.3.0", 2);
}

#[test]
fn version_3_decides_as_in_0_3_0() {
    assert_decides_as("0.3.0", 3);
}

#[test]
fn version_4_decides_as_in_0_4_0() {
    assert_decides_as("0.4.0", 4);
}
