//! Logging, to the file that the configuration names or to stderr. Never to stdout, which carries the CNI result.
//!
//! There is one level for all modules: parsing filter expressions would take longer than an ADD.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt as _;
use std::sync::Arc;

use quorate_netconf::config::Network;
use quorate_netconf::config::remark::Level;
use quorate_netconf::config::settings::log_level;
use quorate_text::bounded::nonblocking;
use rustix::fs::FileType;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::fmt::MakeWriter;

/// Opens the log. If the configured file cannot be opened, stderr is used.
pub fn open(network: &Network) {
    let known = network.log_level.as_deref().map_or(Some(LevelFilter::WARN), log_level);
    let level = known.unwrap_or(LevelFilter::WARN);
    let opened = network.log_file.as_ref().map(|path| (path, append(path)));
    match &opened {
        Some((_, Ok(file))) => install(level, Arc::clone(file)),
        _ => install(level, io::stderr),
    }
    if let Some((path, Err(error))) = opened {
        tracing::warn!(
            path = %path.display(),
            %error,
            "cannot open the log file; logging to stderr"
        );
    }
    if known.is_none() {
        tracing::warn!(level = network.log_level, "unknown log_level, using \"warn\"");
    }
}

/// Logs the remarks about the configuration.
pub fn warnings(network: &mut Network) {
    for remark in network.remarks.drain(..) {
        match remark.level {
            Level::Note => tracing::info!("{remark}"),
            Level::Warning | Level::Ineffective => tracing::warn!("{remark}"),
        }
    }
}

fn append(path: &std::path::Path) -> io::Result<Arc<File>> {
    let mut options = OpenOptions::new();
    options.append(true).create(true).mode(0o600).custom_flags(nonblocking());
    let file = options.open(path)?;
    // With /dev/stdout, for example, log lines would be part of the CNI result, and break it.
    if is_same(&file, &io::stdout())? {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "this is stdout, which carries the CNI result",
        ));
    }
    Ok(Arc::new(file))
}

fn is_same(one: &impl AsFd, other: &impl AsFd) -> io::Result<bool> {
    let (one, other) = (rustix::fs::fstat(one)?, rustix::fs::fstat(other)?);
    // Two files that are both /dev/null do no harm.
    let is_device = FileType::from_raw_mode(one.st_mode) == FileType::CharacterDevice;
    Ok(!is_device && (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino))
}

fn install<W>(level: LevelFilter, writer: W)
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(level)
        .with_ansi(false)
        .with_target(false)
        .with_writer(writer)
        .finish();
    // This fails only if a subscriber is installed already.
    drop(tracing::subscriber::set_global_default(subscriber));
}
