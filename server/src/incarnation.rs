//! Makes incarnations, and orders them (docs/develop/semantics.md#going-back-in-time).
//!
//! An incarnation is `SERIAL-ORIGIN-RANDOM`. The serial is the wall clock in milliseconds, or one more than
//! that of an earlier incarnation if that is higher. So a wrong clock costs at most one more recovery. The origin is the same for all
//! incarnations that go back to one `cluster init`. Old data has a random id, whose first letters count as its origin.

use std::cmp::Ordering;

use quorate_bugs::planted;
use quorate_proto::sources::origin;
use quorate_state::record::Cluster;
use quorate_state::types::Revision;

use crate::raft::membership::bootstrap::random_id;
use crate::runtime::Runtime;

/// How far a serial may be ahead of the clock: a century. A made-up one must not use up all serials.
const MAX_AHEAD_MS: u64 = 100 * 366 * 86_400_000;

/// A new incarnation, later than all the `earlier` ones. It has the origin of the first of them.
pub(crate) fn after<RT: Runtime>(earlier: &[&str]) -> String {
    let (now_ms, random) = (RT::wall_ms(), random_id::<RT>());
    let highest = earlier.iter().filter_map(|it| serial(it, now_ms)).max();
    let serial = highest.map_or(now_ms, |highest| now_ms.max(highest.saturating_add(1)));
    let origin = origin(earlier.first().copied().unwrap_or(&random));
    format!("{serial}-{origin}-{:016x}", RT::draw_id())
}

/// Whether a node that has seen this revision of this incarnation knows a later time than the cluster. A node that comes from another
/// installation does not.
pub(crate) fn is_later(
    (incarnation, revision): (&str, Revision),
    cluster: &Cluster,
    now_ms: u64,
) -> bool {
    if incarnation == cluster.incarnation {
        return revision > cluster.revision;
    }
    planted!(IgnoresLaterIncarnation => return false);
    let (theirs, ours) = (serial(incarnation, now_ms), serial(&cluster.incarnation, now_ms));
    theirs.is_some()
        && origin(incarnation) == origin(&cluster.incarnation)
        && (theirs, incarnation) > (ours, &cluster.incarnation)
}

/// Whether an incarnation of any origin began before or after the cluster's. `None` if the cluster's has no serial.
pub(crate) fn order(incarnation: &str, cluster: &Cluster, now_ms: u64) -> Option<Ordering> {
    planted!(IgnoresLaterIncarnation => return None);
    let ours = serial(&cluster.incarnation, now_ms)?;
    Some((serial(incarnation, now_ms), incarnation).cmp(&(Some(ours), &cluster.incarnation)))
}

fn serial(incarnation: &str, now_ms: u64) -> Option<u64> {
    quorate_proto::sources::serial(incarnation)
        .filter(|serial| *serial <= now_ms.saturating_add(MAX_AHEAD_MS))
}

#[cfg(test)]
mod tests {
    use openraft_rt_tokio::TokioRuntime;

    use super::*;

    fn at(index: u64) -> Revision {
        Revision { index, position: 0 }
    }

    fn is_behind(own: &str, seen: &str, index: u64) -> bool {
        let cluster = Cluster { incarnation: own.into(), revision: at(5), ..Cluster::default() };
        is_later((seen, at(index)), &cluster, TokioRuntime::wall_ms())
    }

    #[test]
    fn a_cluster_is_behind_a_later_revision_or_incarnation() {
        for (own, seen, index, expected) in [
            ("9-o-a", "9-o-a", 5, false),
            ("9-o-a", "9-o-a", 6, true),
            ("9-o-a", "10-o-a", 0, true),
            ("9-o-a", "10-another-a", 0, false),
            ("10-o-a", "9-o-a", 99, false),
            ("9-o-a", "9-o-b", 0, true),
            ("9-o-b", "9-o-a", 0, false),
            ("abc", "abc", 6, true),
            ("0123456789", "1-01234567-a", 0, true),
            ("abc", "1-another-a", 0, false),
            ("abc", "def", 99, false),
            ("1-def-a", "def", 99, false),
            ("1-o-a", "", 99, false),
            ("1-o-a", "18446744073709551615-o-a", 0, false),
        ] {
            assert_eq!(is_behind(own, seen, index), expected, "{own} and {seen} at {index}");
        }
    }

    #[test]
    fn a_new_incarnation_is_later_even_if_the_clock_is_behind() {
        let ahead = format!("{}-abc-f", TokioRuntime::wall_ms() + 86_400_000);
        assert!(is_behind(&ahead, &after::<TokioRuntime>(&["abc", &ahead]), 0));
        assert!(is_behind("abc", &after::<TokioRuntime>(&["abc"]), 0));
    }
}
