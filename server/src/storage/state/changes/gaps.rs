//! The times that the log says nothing about: from the last event that survived a loss of data to the end of the recovery.

use quorate_proto::storage::v1::ChangesGap;
use quorate_state::record::Cluster;

/// With more, the two oldest become one.
const MAX_GAPS: usize = 32;

/// If the cluster recovers, lets its gap last until `now_ms`. A new gap begins at `last_event_ms`.
pub(super) fn extend(
    gaps: &mut Vec<ChangesGap>,
    cluster: &Cluster,
    last_event_ms: u64,
    now_ms: u64,
) {
    if cluster.recovering.is_none() {
        return;
    }
    match gaps.last_mut() {
        Some(gap) if gap.incarnation == cluster.incarnation => gap.until_wall_ms = now_ms,
        _ => gaps.push(ChangesGap {
            incarnation: cluster.incarnation.clone(),
            from_wall_ms: last_event_ms,
            until_wall_ms: now_ms,
        }),
    }
    if gaps.len() > MAX_GAPS {
        gaps[0].from_wall_ms = gaps.remove(0).from_wall_ms;
    }
}
