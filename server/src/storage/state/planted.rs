//! A planted bug. With `Bug::AppliesByOwnClock`, about every third replica applies some entries with a wrong wall clock. This
//! does not show in any response for a long time.

use quorate_state::At;

use super::Shared;

/// One in this many entries is wrong.
const EVERY: u64 = 50;

/// The time with which a command is applied.
pub(super) fn by_own_clock(shared: &Shared, at: At) -> At {
    let folder = shared.folders.root().as_os_str().as_encoded_bytes();
    let is_affected = folder.iter().map(|byte| u32::from(*byte)).sum::<u32>().is_multiple_of(3);
    let is_wrong = is_affected && at.revision.index.is_multiple_of(EVERY);
    At { wall_ms: at.wall_ms + u64::from(is_wrong), ..at }
}
