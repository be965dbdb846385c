//! A running `quoratectl console`.

use anyhow::{Context, Result};

use crate::cluster::{Cluster, PATIENCE};
use crate::http;
use crate::process::Process;
use crate::wait::until;

/// The console of a cluster. Dropping it ends it.
pub struct Console {
    /// `HOST:PORT`.
    pub address: String,
    /// The path of its first screen.
    pub root: String,
    _process: Process,
}

impl Console {
    /// Starts it with these arguments.
    ///
    /// # Errors
    /// It prints no address.
    pub async fn start(cluster: &Cluster, arguments: &[&str]) -> Result<Console> {
        let mut command = std::process::Command::new(cluster.binaries().ctl());
        let endpoints: Vec<String> = cluster.endpoints().iter().map(ToString::to_string).collect();
        command.env("QUORATE_ENDPOINTS", endpoints.join(","));
        let admin = cluster.authority().map(|authority| authority.files("admin").arguments());
        command.args(admin.unwrap_or(vec!["--insecure".to_owned()])).arg("console").args(arguments);
        Console::of_command(command, &cluster.folder().join("console.log")).await
    }

    /// Starts it with a whole command.
    ///
    /// # Errors
    /// It prints no address.
    pub async fn of_command(
        command: std::process::Command,
        log: &std::path::Path,
    ) -> Result<Console> {
        let process = Process::start(command, log)?;
        let (address, root) = until("the address of the console", PATIENCE, async || {
            let printed = process.tail(5);
            let url =
                printed.lines().find_map(|line| line.strip_prefix("http://")?.split_once('/'));
            url.map(|(address, root)| (address.to_owned(), format!("/{root}"))).context(printed)
        })
        .await?;
        Ok(Console { address, root, _process: process })
    }

    /// The URL of a screen, such as `nodes`.
    pub fn url(&self, screen: &str) -> String {
        format!("http://{}{}{screen}", self.address, self.root)
    }

    /// Status code and HTML of a screen.
    ///
    /// # Errors
    /// There is no answer.
    pub async fn get(&self, screen: &str) -> Result<(u16, String)> {
        let path = format!("{}{screen}", self.root);
        http::send(http::request("GET", &self.address, &path)?.timeout(PATIENCE)).await
    }
}
