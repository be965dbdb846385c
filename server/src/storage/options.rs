//! Settings of the storage.

use std::time::Duration;

/// Sizes and times. The defaults suit a replica with a million allocations.
#[derive(Clone, Debug)]
pub struct Options {
    /// Write buffer of the log database in bytes. Larger means fewer tables, and a longer start after a crash. Default
    /// 16 MiB.
    pub log_write_buffer: usize,
    /// Entries to keep in memory for replication and apply, in bytes. Entries that are not written yet are kept in any case.
    /// Default 8 MiB.
    pub log_tail_bytes: usize,
    /// Most bytes of entries that wait for the disk; further appends are delayed. Must be larger than the largest entry.
    /// Default 64 MiB.
    pub log_queue_bytes: usize,
    /// Most bytes of entries in one read for replication, but at least one entry. Must be below gRPC's default limit of
    /// 4 MiB. Default 1 MiB.
    pub log_read_bytes: usize,
    /// Time between checkpoints of the state. Longer means fewer writes, and more log to replay after a crash. Default 1 s.
    pub checkpoint_interval: Duration,
    /// Write buffer of the state database in bytes. Default 64 MiB.
    pub state_write_buffer: usize,
    /// Most events in the log of changes. The oldest are dropped first. Default 1,000,000, which take about 300 MB on the
    /// disk.
    pub history_limit: u64,
    /// Days of cluster time after which events are dropped. Default 90.
    pub history_days: u64,
    /// The highest cluster version that this replica supports. Default: that of this build.
    pub supports: u32,
    /// Largest snapshot to accept from another replica, in bytes. Default 16 GiB.
    pub snapshot_limit_bytes: u64,
    /// Allows gaps between applied entries, which openraft's conformance suite leaves.
    #[cfg(test)]
    pub applies_in_any_order: bool,
}

impl Default for Options {
    fn default() -> Options {
        const MIB: usize = 1 << 20;
        Options {
            log_write_buffer: 16 * MIB,
            log_tail_bytes: 8 * MIB,
            log_queue_bytes: 64 * MIB,
            log_read_bytes: MIB,
            checkpoint_interval: Duration::from_secs(1),
            state_write_buffer: 64 * MIB,
            history_limit: 1_000_000,
            history_days: 90,
            supports: quorate_state::VERSION,
            snapshot_limit_bytes: 16 << 30,
            #[cfg(test)]
            applies_in_any_order: false,
        }
    }
}
