//! The calls and the `quoratectl` commands that many tests make, as the administrator. Each fails if the cluster
//! refuses it or does not answer within [`PATIENCE`].

use std::process::Command;

use anyhow::Result;
use quorate_client::{CallError, Client, Options};
use quorate_proto::v1;

use super::{Cluster, PATIENCE};
use crate::process::output_of;
use crate::requests;

impl Cluster {
    /// A client that knows only one replica.
    pub fn client_of(&self, i: usize) -> Result<Client> {
        let tls = self.options()?.tls;
        Ok(Client::new(Options { tls, ..Options::new(vec![self.endpoint(i).clone()]) })?)
    }

    /// Creates a pool in the default space.
    pub async fn create_pool(&self, name: &str, cidr: &str) -> Result<()> {
        let spec =
            Some(v1::PoolSpec { name: name.into(), cidr: cidr.into(), ..Default::default() });
        self.client.create_pool(v1::CreatePoolRequest { spec }, PATIENCE).await?;
        Ok(())
    }

    /// Requests an address of a pool for a container, whose network has the name of the pool.
    pub async fn allocate(
        &self,
        node: &str,
        pool: &str,
        container: &str,
    ) -> Result<v1::AllocateResponse, CallError> {
        let attachment = requests::attachment(node, pool, container);
        self.client.allocate(requests::allocate(&attachment, pool), PATIENCE).await
    }

    /// `quoratectl` for this cluster, in its folder.
    pub fn ctl_command(&self) -> Command {
        let mut command = Command::new(self.binaries.ctl());
        command.args(self.endpoints().iter().map(|endpoint| format!("--endpoints={endpoint}")));
        let admin = self.security.as_ref().map(|security| security.admin.arguments());
        command.args(admin.unwrap_or(vec!["--insecure".to_owned()])).current_dir(self.folder());
        command
    }

    /// Runs `quoratectl`, and returns what it prints. If it fails, the error has its message.
    pub fn ctl(&self, arguments: &[&str]) -> Result<String> {
        output_of(self.ctl_command().arg("--timeout=30s").args(arguments))
    }

    /// The same with arguments that are separated by blanks.
    pub fn ctl_line(&self, line: &str) -> Result<String> {
        self.ctl(&Vec::from_iter(line.split_whitespace()))
    }

    /// Makes a backup in the cluster's folder, and returns its path.
    pub fn backup(&self) -> Result<String> {
        let file = self.folder().join("quorate.backup").display().to_string();
        self.ctl(&["backup", &file])?;
        Ok(file)
    }
}
