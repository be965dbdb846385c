//! `quoratectl console`

use std::io;
use std::process::Stdio;

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::view::Message;
use quorate_ctl_kube::connect;

use crate::verb::Verb;

/// Look at pools, addresses and nodes in your browser
///
/// Serves pages on this machine's loopback interface until you press Ctrl-C. It reads the cluster with your
/// certificate, and changes nothing.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl console")]
pub(crate) struct Console {
    /// Port to listen on [default: a free one]
    #[arg(long)]
    port: Option<u16>,
    /// Only print the address
    #[arg(long)]
    no_browser: bool,
}

impl Verb for Console {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let console = quorate_ctl_console::Console::listen(options, self.port.unwrap_or(0)).await?;
        output::write(session.output, &Message(console.url.clone()))?;
        print_note("The console is at this address until you press Ctrl-C.");
        if !self.no_browser
            && let Err(error) = open_browser(&console.ticket_url)
        {
            print_note(&format!(
                "note: cannot start a browser ({error}): open the address yourself"
            ));
        }
        console.run(session).await;
        Ok(())
    }
}

fn open_browser(url: &str) -> io::Result<()> {
    let usual = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let program = std::env::var_os("BROWSER").filter(|name| !name.is_empty());
    let mut browser = tokio::process::Command::new(program.unwrap_or(usual.into()));
    // A group of its own, so that Ctrl-C does not end the browser.
    browser
        .arg(url)
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    browser.spawn().map(drop)
}
