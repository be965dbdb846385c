//! `quorate-server-planted`: a replica with a planted bug, for tests. `QUORATE_PLANTED_BUG` names the bug.

use std::process::ExitCode;

use quorate_bugs::Bug;

/// Exit code for wrong usage.
const MISUSED: u8 = 2;

#[expect(clippy::print_stderr, reason = "logging is not set up yet")]
fn main() -> ExitCode {
    let name = std::env::var("QUORATE_PLANTED_BUG").unwrap_or_default();
    let Ok(bug) = name.parse::<Bug>() else {
        let names: Vec<&str> = Bug::ALL.iter().copied().map(Bug::name).collect();
        eprintln!("QUORATE_PLANTED_BUG={name:?} is unknown; use one of {}", names.join(", "));
        return ExitCode::from(MISUSED);
    };
    eprintln!("THIS REPLICA HAS A PLANTED BUG: {}", bug.name());
    bug.plant();
    quorate_server::program::main()
}
