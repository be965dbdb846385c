//! Where a replica of a test cluster runs: its addresses, files, network namespace and environment.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use quorate_client::Endpoint;

use crate::ports;
use crate::process::in_netns;

/// Where one replica runs.
#[derive(Clone, Debug)]
pub struct Location {
    /// The name of the replica.
    pub name: String,
    /// The address of its gRPC server, as `IP:PORT`.
    pub address: String,
    /// The address of its HTTP server, as `IP:PORT`.
    pub http: String,
    /// The folder of its data.
    pub data: PathBuf,
    /// Its log file, which is appended to.
    pub log: PathBuf,
    /// The network namespace of its process, if it is not that of this program.
    pub netns: Option<PathBuf>,
    /// Environment variables that its process has in addition to those of this program.
    pub environment: Vec<(String, String)>,
}

impl Location {
    /// Locations on free ports of loopback, with data and logs in `folder`.
    ///
    /// # Errors
    /// There are not enough free ports.
    pub fn on_loopback(replicas: usize, folder: &Path) -> Result<Vec<Location>> {
        let location = |i| {
            let name = format!("quorate-{i}");
            Ok(Location {
                address: ports::reserve()?.to_string(),
                http: ports::reserve()?.to_string(),
                data: folder.join(&name),
                log: folder.join(format!("{name}.log")),
                netns: None,
                environment: Vec::new(),
                name,
            })
        };
        (0..replicas).map(location).collect()
    }

    /// The endpoint at which clients and other replicas reach it.
    pub fn endpoint(&self) -> Endpoint {
        Endpoint { name: self.name.clone(), address: self.address.clone() }
    }

    /// A command that runs a program there. Its process id is that of the program.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = match &self.netns {
            None => Command::new(program),
            Some(netns) => {
                let mut command = in_netns(netns);
                command.arg(program);
                command
            }
        };
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }
}
