//! The program `quorate`. Each run handles one verb.

use std::io::{self, Write as _};
use std::process::ExitCode;

use quorate_netconf::cni::{Env, Failure};
use quorate_netconf::validate;

use crate::clock::Instant;
use crate::{about, output, verbs};

/// Exit code for invalid arguments.
const USAGE_ERROR: u8 = 2;

/// Runs the program.
pub fn main() -> ExitCode {
    let started = Instant::now();
    if let Some(answer) = validate::answer(std::env::args_os().skip(1)) {
        let written = io::stderr().write_all(answer.stderr.as_bytes());
        return exit(written.and(output::text(&answer.stdout)), ExitCode::from(answer.code));
    }
    if let Some(text) = about::answer(std::env::args_os().skip(1)) {
        return exit(output::text(&text), ExitCode::SUCCESS);
    }
    output::report_panics();
    let env = match Env::read(|name| std::env::var_os(name)) {
        Ok(Some(env)) => env,
        Ok(None) => {
            if let Some(problem) = about::usage_error(std::env::args_os().skip(1)) {
                return exit(
                    io::stderr().write_all(problem.as_bytes()),
                    ExitCode::from(USAGE_ERROR),
                );
            }
            return exit(io::stderr().write_all(about::help().as_bytes()), ExitCode::SUCCESS);
        }
        Err(error) => return fail(&error.into()),
    };
    match verbs::run(env, started) {
        Ok(Some(document)) => exit(output::result(&document), ExitCode::SUCCESS),
        Ok(None) => ExitCode::SUCCESS,
        Err(failure) => fail(&failure),
    }
}

fn fail(failure: &Failure) -> ExitCode {
    exit(output::failure(failure), ExitCode::FAILURE)
}

/// The exit code, or a failure if the output could not be written.
fn exit(written: io::Result<()>, code: ExitCode) -> ExitCode {
    if written.is_ok() { code } else { ExitCode::FAILURE }
}
