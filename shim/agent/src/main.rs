//! `quorate-agent`: parses arguments, starts the log, runs the subcommand, returns its exit code.

use std::io::Write as _;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser as _};
use quorate_agent::error::Error;
use quorate_agent::settings::{Cli, Command};
use quorate_agent::{command, run};
use quorate_text::view;

/// Two, so that HTTP is served while the main thread is busy.
const THREADS: usize = 2;

fn main() -> ExitCode {
    let cli = Cli::parse();
    quorate_metrics::log::start(cli.log_format, "info");
    match start(cli.command) {
        Ok(()) => ExitCode::SUCCESS,
        // The reader of our output has closed the pipe, as `head` does.
        Err(Error::Output(view::Error::Write(error)))
            if error.kind() == std::io::ErrorKind::BrokenPipe =>
        {
            ExitCode::SUCCESS
        }
        Err(error) => {
            // If stderr is closed, the exit code still reports the failure.
            drop(writeln!(std::io::stderr(), "error: {error}"));
            ExitCode::from(error.exit_code())
        }
    }
}

fn start(command: Command) -> Result<(), Error> {
    match command {
        Command::Run(settings) if settings.print_config => {
            view::print_line(&view::json(&*settings)?)?;
            run::check(&settings)
        }
        Command::Install(settings) if settings.print_config => {
            view::print_line(&view::json(&*settings)?)?;
            command::check(&settings)
        }
        Command::Run(settings) => block_on(run::run(&settings)),
        Command::Install(settings) => command::install(&settings),
        Command::Uninstall(settings) => command::uninstall(&settings),
        Command::Status(settings) => command::status(&settings),
        Command::Reconcile(settings) => block_on(command::reconcile(&settings)),
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "quorate-agent", &mut script);
            Ok(view::print(&String::from_utf8_lossy(&script))?)
        }
    }
}

fn block_on(command: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .enable_all()
        .build()
        .map_err(Error::Start)?;
    let outcome = runtime.block_on(command);
    // Do not wait for blocking tasks: a disk operation may hang.
    runtime.shutdown_background();
    outcome
}
