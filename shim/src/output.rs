//! Writes to stdout, which carries the CNI result. Only [`write`] does so.

use std::io::{self, Write as _};
use std::panic;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use quorate_netconf::cni::error::{Code, Failure};
use quorate_netconf::cni::version::Version;

static WRITTEN: AtomicBool = AtomicBool::new(false);
static VERSION: OnceLock<Version> = OnceLock::new();

/// Sets the CNI version for errors. Only the first call has an effect.
pub fn use_version(version: Version) {
    VERSION.get_or_init(|| version);
}

/// Prints the result of a verb.
///
/// # Errors
/// If stdout cannot be written.
pub fn result(document: &Value) -> io::Result<()> {
    write(format!("{document}\n").as_bytes())
}

/// Prints a failure.
///
/// # Errors
/// If stdout cannot be written.
pub fn failure(failure: &Failure) -> io::Result<()> {
    let version = VERSION.get().copied().unwrap_or(Version::NEWEST);
    write(format!("{}\n", failure.to_json(version)).as_bytes())
}

/// Writes one document. Later calls write nothing, because a panic after the result would otherwise add a second one.
fn write(bytes: &[u8]) -> io::Result<()> {
    if WRITTEN.swap(true, Ordering::SeqCst) {
        return Ok(());
    }
    let mut stdout = io::stdout().lock();
    stdout.write_all(bytes)?;
    stdout.flush()
}

/// Prints text for a person who runs the plugin by hand.
///
/// # Errors
/// If stdout cannot be written.
pub fn text(text: &str) -> io::Result<()> {
    write(text.as_bytes())
}

/// Prints a CNI error if the plugin panics, because the runtime shows that to people. The panic message goes to the
/// details and to stderr. Release builds abort on a panic, but only after this hook.
pub fn report_panics() {
    panic::set_hook(Box::new(|info| {
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        let what = info
            .payload_as_str()
            .map_or_else(|| "a panic without text".to_owned(), ToOwned::to_owned);
        let msg = "INTERNAL: the plugin crashed: please report this with the details";
        let printed =
            failure(&Failure::new(Code::Internal, msg).with_details(format!("{what}, at {place}")));
        // Unlike `eprintln!`, this does not panic again if stderr is closed.
        let logged = writeln!(io::stderr(), "quorate: panic at {place}: {what}");
        drop((printed, logged));
        #[expect(clippy::exit, reason = "nothing may run after the error is printed")]
        std::process::exit(1);
    }));
}
