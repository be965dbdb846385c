//! Random sequences of commands, compared with a naive model and checked against each guarantee.
//!
//! `PROPTEST_CASES` sets the number of sequences for each property, as `make test-long` does. Seeds that
//! have failed once are in `../regressions.txt`, and as explicit tests.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{FileFailurePersistence, TestRunner};
use quorate_state::command::{Allocate, Command, NodeReport, ReportedAddress, ReportedAttachment};
use quorate_state::record::{Assigned, Key};
use quorate_state::{At, Changes, Done, Record, State};
use strum::VariantNames;

use crate::model::{EVERY_NAME, Expected, Kind, Model, assert_agrees};
use crate::sequence::names::{SPACES, UNIVERSE};
use crate::sequence::{Step, World, judged, placed, probed, sequences};

/// Number of commands after which the whole state is compared, as at the end.
const LOOK_EVERY: usize = 12;

pub(crate) fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(
            "tests/regressions.txt",
        ))),
        max_shrink_iters: 4_000,
        ..ProptestConfig::default()
    }
}

/// Stores the changed records, as a checkpoint does.
#[derive(Default)]
struct Checkpoint(BTreeMap<Key, Record>);

impl Checkpoint {
    fn write(&mut self, changes: Changes) {
        for (key, record) in changes.records {
            match record {
                Some(record) => self.0.insert(key, record),
                None => self.0.remove(&key),
            };
        }
    }

    fn load(&self) -> State {
        State::from_records(self.0.clone()).expect("what was written can be read")
    }
}

/// Applies the steps to the state and to the model, and compares them after each one.
fn agree(steps: &[Step]) {
    let mut state = State::new();
    let mut model = Model::default();
    let mut world = World::new();
    let mut checkpoint = Checkpoint::default();
    for (index, step) in steps.iter().enumerate() {
        if let Some((command, at)) = world.next(step, &state) {
            if let Command::Allocate(ask) = &command {
                same_room(&state, &model, ask, at);
            }
            let expected = model.apply(&command, at);
            let (outcome, changes) = state.apply(&command, at);
            assert_eq!(Expected::from(&outcome), expected, "step {index}: {command:?} {at:?}");
            if let Ok(Done::Allocated { allocation, .. }) = &outcome {
                assert_eq!(state.allocation(&allocation.attachment), Some(allocation.clone()));
            }
            checkpoint.write(changes);
        }
        if index % LOOK_EVERY == 0 || index + 1 == steps.len() {
            state.check_invariants().expect("what is kept is what the records say");
            assert_agrees(&state, &model, &SPACES, &UNIVERSE);
            assert_same(&state, &checkpoint.load());
            let reloaded = State::from_records(state.records()).expect("its own records");
            assert_same(&state, &reloaded);
            // Continue with the reloaded state, which must be complete.
            state = reloaded;
        }
    }
}

/// Checks that state and model report the same slots as full.
fn same_room(state: &State, model: &Model, ask: &Allocate, at: At) {
    // A request need not name a node.
    let node = (!at.revision.index.is_multiple_of(4)).then_some(&ask.attachment.node);
    let reported = state.full(node, &ask.space, &ask.slots, at.clock).into_iter();
    let reported = Vec::from_iter(reported.map(|full| (full.slot, full.pools)));
    assert_eq!(reported, model.full(node, &ask.space, &ask.slots, at), "{ask:?}");
}

fn assert_same(one: &State, other: &State) {
    assert!(one.records().eq(other.records()), "records differ");
    assert_eq!(one.digest(), other.digest(), "digests differ");
}

/// An agent may keep an answer for as long as the fingerprint is the same, also if the state goes back.
fn fingerprints_hide_nothing(steps: &[Step]) {
    let (mut state, mut world) = (State::new(), World::new());
    let (mut states, mut reports, mut nodes) = (Vec::new(), Vec::new(), BTreeSet::new());
    for step in steps {
        let Some((command, at)) = world.next(step, &state) else { continue };
        if let (Ok(Done::Allocated { allocation, .. }), _) = state.apply(&command, at) {
            let reported = |held: &Assigned| ReportedAddress {
                space: held.pool.space.clone(),
                address: held.address,
            };
            let record = ReportedAttachment {
                attachment: allocation.attachment.clone(),
                addresses: allocation.own().map(reported).collect(),
                ..ReportedAttachment::default()
            };
            let report = NodeReport {
                node: record.attachment.node.clone(),
                records: vec![record],
                ..NodeReport::default()
            };
            // The first report after a retirement is needed in full.
            let is_awaited = state.node(&report.node).is_some_and(|node| node.awaits_retired);
            assert!(state.agreement(&report).is_some() || is_awaited);
            reports.push(report);
        }
        if let Command::Report(report) = command {
            reports.push(report);
        }
        nodes.extend(state.active_nodes(None));
        states.push(state.clone());
    }
    for node in &nodes {
        let mut lists = BTreeMap::new();
        for state in &states {
            let list = Vec::from_iter(state.allocations_of_node(node, None));
            assert_eq!(*lists.entry(state.fingerprint(node)).or_insert(list.clone()), list);
        }
    }
    for report in &reports {
        let agreed = BTreeSet::from_iter(states.iter().filter_map(|state| state.agreement(report)));
        for state in states.iter().filter(|state| agreed.contains(&state.fingerprint(&report.node)))
        {
            assert!(state.differences(&report.records).is_empty(), "{report:?}");
            assert!(!report.records.iter().any(|record| state.has_forgotten(record)), "{report:?}");
        }
    }
}

proptest! {
    #![proptest_config(config(400))]

    #[test]
    fn the_state_agrees_with_the_model(steps in sequences(20..60_usize)) {
        judged(|| agree(&steps))?;
    }

    #[test]
    fn limits_and_subnets_agree_with_the_model(steps in placed(20..60_usize)) {
        judged(|| agree(&steps))?;
    }

    #[test]
    fn answers_to_probes_agree_with_the_model(steps in probed(20..40_usize)) {
        judged(|| agree(&steps))?;
    }

    #[test]
    fn equal_fingerprints_mean_equal_answers(steps in sequences(20..60_usize)) {
        judged(|| fingerprints_hide_nothing(&steps))?;
    }
}

/// Checks that the random sequences reach every outcome. Otherwise the properties would prove
/// nothing.
#[test]
fn the_sequences_reach_every_answer() {
    let mut runner = TestRunner::deterministic();
    let strategy = sequences(20..60_usize);
    let mut missing = [EVERY_NAME, Kind::VARIANTS].concat();
    for _ in 0..2_000 {
        let mut reached = BTreeSet::new();
        let steps = strategy.new_tree(&mut runner).expect("nothing is rejected").current();
        let (mut state, mut model, mut world) = (State::new(), Model::default(), World::new());
        for step in steps.iter() {
            let Some((command, at)) = world.next(step, &state) else { continue };
            let rested = model.clone();
            if let Command::Allocate(ask) = &command
                && !model.full(None, &ask.space, &ask.slots, at).is_empty()
            {
                reached.insert("full for others");
            }
            let expected = model.apply(&command, at);
            let (outcome, _) = state.apply(&command, at);
            reached.insert(Expected::from(&outcome).name());
            reached.extend(model.how(&rested, &command, &expected));
            reached.extend(model.side_effects(&rested, &command));
        }
        missing.retain(|name| !reached.contains(name));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}
