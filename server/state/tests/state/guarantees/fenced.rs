//! G5: after a DEL or an abort is committed, an ADD that was issued before it on that node has no
//! effect.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_state::command::Command;
use quorate_state::types::{AttachmentKey, ClusterTime, Stamp};
use quorate_state::{Done, State};

use super::{CASES, Scene, add_elsewhere, watch};
use crate::properties::config;
use crate::sequence::world::boot;
use crate::sequence::{in_order, judged, sequences};

/// The highest stamp that ended each attachment.
type Ends = BTreeMap<AttachmentKey, Stamp>;

fn remember(ends: &mut Ends, key: &AttachmentKey, stamp: Stamp) {
    let end = ends.entry(key.clone()).or_default();
    if in_order(stamp) > in_order(*end) {
        *end = stamp;
    }
}

fn judge(ends: &mut Ends, scene: &Scene<'_>) {
    match (scene.command, scene.outcome) {
        (Command::Allocate(ask), Ok(_)) => {
            if let Some(end) = ends.get(&ask.attachment) {
                assert!(
                    in_order(ask.stamp) > in_order(*end),
                    "an ADD of {} after the end {end}",
                    ask.stamp
                );
            }
            // The older sandbox was ended by the newer one.
            scene.ended().for_each(|(key, _)| remember(ends, &key, ask.stamp));
        }
        (Command::Release(ask), Ok(_)) => {
            remember(ends, &ask.attachment, ask.stamp);
            scene.ended().for_each(|(key, _)| remember(ends, &key, ask.stamp));
        }
        (Command::Abort(ask), Ok(_)) => remember(ends, &ask.attachment, ask.stamp),
        (Command::Collect(ask), Ok(Done::Collected(gone))) => {
            gone.iter().for_each(|key| remember(ends, key, ask.stamp));
        }
        _ => {}
    }
}

/// Sends a late ADD for each ended attachment, after `later_ns` nanoseconds.
fn probe(state: &State, ends: &Ends, later_ns: u64) {
    for (key, end) in ends {
        let mut state = state.clone();
        let at = crate::at(1_000_000, ClusterTime(state.clock().0 + later_ns));
        // Only the fence can refuse it.
        let (outcome, _) = state.apply(&add_elsewhere(key.clone(), *end, boot(*end)), at);
        assert!(outcome.is_err(), "an ADD of {end} after that end of {key}: {outcome:?}");
    }
}

const MINUTE_NS: u64 = 60_000_000_000;

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g5_fenced_no_add_takes_effect_that_is_not_newer_than_an_end(steps in sequences(20..60_usize)) {
        judged(|| {
            let mut ends = Ends::new();
            let state = watch(&steps, |scene| judge(&mut ends, scene));
            // While the fence exists, when it is merged into the floor, and long after that.
            for later_ns in [0, 10 * MINUTE_NS - 1, 10 * MINUTE_NS, 600 * MINUTE_NS] {
                probe(&state, &ends, later_ns);
            }
        })?;
    }
}
