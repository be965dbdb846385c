//! `quorate-sim`: see [`quorate_sim::program`].

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_sim::program::main(|_| true)
}
