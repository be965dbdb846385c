//! `make console`: a demonstration cluster with its console, which gets the arguments of this program.

use std::io::{Write as _, stderr, stdout};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use quorate_testbed::console::Console;
use quorate_testbed::demo::Demo;
use quorate_testbed::program::until_interrupted;

#[tokio::main]
async fn main() -> Result<ExitCode> {
    until_interrupted(Box::pin(run())).await
}

async fn run() -> Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|it| it == "--help" || it == "-h") {
        writeln!(
            stdout(),
            "Shows the console of a local cluster with 5,000 pods. Takes the options of `quoratectl console`."
        )?;
        return Ok(ExitCode::SUCCESS);
    }
    writeln!(stderr(), "Starting three replicas, and playing eight days of 5,000 pods.")?;
    let mut demo = Demo::start().await?;
    let console =
        Console::start(&demo.cluster, &arguments.iter().map(String::as_str).collect::<Vec<_>>())
            .await?;
    let endpoints: Vec<String> = demo.cluster.endpoints().iter().map(ToString::to_string).collect();
    writeln!(
        stderr(),
        "For its commands: alias quoratectl='{} --endpoints {}'",
        demo.cluster.binaries().ctl().display(),
        endpoints.join(",")
    )?;
    writeln!(stdout(), "The console is at {} until you press Ctrl-C.", console.url(""))?;
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        // Somebody may have tried a command, such as one that disables a pool.
        if let Err(error) = demo.churn().await {
            writeln!(stderr(), "{error:#}")?;
        }
    }
}
