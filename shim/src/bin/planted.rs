//! `quorate-planted`: the plugin with a deliberate bug, which `QUORATE_PLANTED_BUG` turns on.

use std::process::ExitCode;

use quorate_bugs::Bug;

fn main() -> ExitCode {
    if let Ok(Ok(bug)) = std::env::var("QUORATE_PLANTED_BUG").map(|name| name.parse::<Bug>()) {
        bug.plant();
    }
    quorate_shim::program::main()
}
