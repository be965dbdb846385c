//! Disks that are full or slow, or return errors.

use super::fault::Kind;

mod full;
mod slow;
mod sync;

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind = |name, about, lasts_ms, new| Kind { name, groups: &["disk"], about, lasts_ms, new };
    vec![
        kind("disk-full", "The disks of a minority are full.", (1_000, 5_000), || {
            Box::new(full::Full::default())
        }),
        kind("fsync-error", "Every sync of a replica fails (EIO).", (1_000, 3_000), || {
            Box::new(sync::Sync::failing())
        }),
        kind("fsync-slow", "Every sync of a minority is slow.", (1_000, 6_000), || {
            Box::new(sync::Sync::slow())
        }),
        kind(
            "disk-slow",
            "The disks of a minority allow only a few writes a second.",
            (2_000, 6_000),
            || Box::new(slow::Slow::default()),
        ),
    ]
}
