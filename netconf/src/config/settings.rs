//! Defaults and limits of the plugin's own settings.

use std::time::Duration;

use tracing::level_filters::LevelFilter;

/// Path of the node file.
pub const NODE_FILE: &str = "/etc/cni/net.d/quorate.d/node.json";
/// Time limit of an ADD (`docs/develop/agent.md`).
pub const ADD_BUDGET: Duration = Duration::from_secs(10);
/// Time limit of a DEL.
pub const DEL_BUDGET: Duration = Duration::from_secs(5);
/// Time limit of an ADD for a claim. DRANET gives up after 10 s, and then never releases what it has asked for.
pub const CLAIM_ADD_BUDGET: Duration = Duration::from_secs(8);
/// Time limit of a DEL for a claim. DRANET releases the devices of a pod one after the other.
pub const CLAIM_DEL_BUDGET: Duration = Duration::from_secs(2);
/// Most bytes of a configuration. A GC with a list of 5,000 attachments has half of that.
pub const MAX_BYTES: usize = 1 << 20;

/// A configuration is longer than [`MAX_BYTES`].
#[derive(Debug, thiserror::Error)]
#[error("the network configuration on stdin is longer than {MAX_BYTES} bytes: shorten it")]
pub struct TooLong;

/// Parses a log level, including the names that whereabouts uses.
pub fn log_level(text: &str) -> Option<LevelFilter> {
    match text.to_ascii_lowercase().as_str() {
        "off" => Some(LevelFilter::OFF),
        "panic" | "error" => Some(LevelFilter::ERROR),
        "warn" | "warning" => Some(LevelFilter::WARN),
        "info" | "verbose" => Some(LevelFilter::INFO),
        "debug" => Some(LevelFilter::DEBUG),
        "trace" => Some(LevelFilter::TRACE),
        _ => None,
    }
}
