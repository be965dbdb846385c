//! What replicas and agents have in common for monitoring: their [`log`], `build_info`, and the `process_*` metrics that
//! Prometheus users know from other programs.

pub mod log;

use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};
use std::{fmt, fs};

use prometheus_client::encoding::text::{encode, encode_registry};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};

/// The content type of a [`page`].
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Computed once, because a value that changes would look like a restart.
static STARTED: LazyLock<Option<u64>> = LazyLock::new(start_time);

/// Adds `build_info` to a registry, under its prefix.
pub fn register_build_info(registry: &mut Registry) {
    let version = ("version".into(), env!("CARGO_PKG_VERSION").into());
    let labelled = registry.sub_registry_with_label(version);
    labelled.register("build_info", "Version of this program; always 1", ConstGauge::new(1_i64));
}

/// The metrics of a registry and of this process, as OpenMetrics text.
///
/// # Errors
/// If a collector of the registry fails.
pub fn page(registry: &Registry) -> Result<String, fmt::Error> {
    let mut text = String::new();
    encode_registry(&mut text, registry)?;
    encode(&mut text, &process())?;
    Ok(text)
}

/// The present values. Those that cannot be read are left out.
fn process() -> Registry {
    let mut registry = Registry::with_prefix("process");
    let cpu = ConstCounter::new(clock(ClockId::ProcessCPUTime).as_secs_f64());
    registry.register("cpu_seconds", "Processor time used", cpu);
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let number = |key: &str| {
        let rest = status.lines().find_map(|line| line.strip_prefix(key))?;
        rest.split_whitespace().next()?.parse::<u64>().ok()
    };
    let bytes = |key| number(key)?.checked_mul(1024);
    let open = fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as u64);
    for (name, help, value) in [
        ("resident_memory_bytes", "Memory in RAM", bytes("VmRSS:")),
        ("virtual_memory_bytes", "Mapped address space", bytes("VmSize:")),
        ("threads", "Running and waiting threads", number("Threads:")),
        ("open_fds", "Open files and sockets", open),
        ("max_fds", "Limit of open files and sockets", getrlimit(Resource::Nofile).current),
        ("start_time_seconds", "When the process started, in seconds since 1970", *STARTED),
    ] {
        if let Some(value) = value {
            registry.register(name, help, ConstGauge::new(value));
        }
    }
    registry
}

fn clock(id: ClockId) -> Duration {
    clock_gettime(id).try_into().unwrap_or_default()
}

fn start_time() -> Option<u64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // Field 22, in hundredths of a second since the boot. Field 2 is a name in parentheses, which may contain anything.
    let ticks: u64 = stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
    let boot = UNIX_EPOCH.elapsed().ok()?.checked_sub(clock(ClockId::Boottime))?;
    Some(boot.checked_add(Duration::from_millis(ticks.checked_mul(10)?))?.as_secs())
}
