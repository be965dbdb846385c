//! A host: a network namespace on the bridge that all share.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use quorate_testbed::clock::Clock;
use quorate_testbed::process::in_netns;
use rustix::fd::AsFd;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// A host.
#[derive(Clone, Debug)]
pub struct Host {
    name: String,
    address: Ipv4Addr,
    port: String,
    netns: PathBuf,
    clock: Option<Clock>,
}

impl Host {
    pub(super) fn new(name: String, address: Ipv4Addr, port: String, clock: Option<Clock>) -> Host {
        let netns = Path::new("/run/netns").join(&name);
        Host { name, address, port, netns, clock }
    }

    /// Its name: `quorate-0` for the first replica, `clients-0` for the first host for clients.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its address on the network of all hosts.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// The bridge's interface to it, in the network namespace of this program. Rules about links use it.
    pub fn port(&self) -> String {
        self.port.clone()
    }

    /// Its network namespace.
    pub fn netns(&self) -> &Path {
        &self.netns
    }

    /// A command that runs a program on the host, with the host's clock. Its process id is that of the program.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = in_netns(&self.netns);
        command.arg(program).envs(self.environment());
        command
    }

    /// The environment variables of programs on the host, for callers that clear the environment.
    pub fn environment(&self) -> Vec<(String, String)> {
        self.clock.as_ref().map(Clock::environment).unwrap_or_default()
    }

    /// Runs `work` in a new thread on the host. All sockets that it creates belong to the host, and so do those of the
    /// threads and programs that it starts.
    ///
    /// # Errors
    /// `work` failed, or the host is gone.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let netns = File::open(&self.netns).with_context(|| self.netns.display().to_string())?;
        let (sender, receiver) = tokio::sync::oneshot::channel();
        std::thread::Builder::new().name(self.name.clone()).spawn(move || {
            let run = || {
                move_into_link_name_space(netns.as_fd(), Some(LinkNameSpaceType::Network))
                    .context("entering a host")?;
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                runtime.block_on(work())
            };
            // This fails only if the run was aborted.
            drop(sender.send(run()));
        })?;
        receiver.await.with_context(|| format!("a thread on {} panicked", self.name))?
    }

    /// The file that controls its wall clock, if the run changes clocks. It has the format of libfaketime's
    /// `FAKETIME_TIMESTAMP_FILE`, such as `+0` or `+3600 x1.5`. It must be replaced, and never be written in place.
    pub fn clock_file(&self) -> Option<PathBuf> {
        self.clock.as_ref().map(|clock| clock.file().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_runs_in_the_namespace_of_its_host() {
        let address = Ipv4Addr::new(10, 77, 0, 1);
        let host = Host::new("quorate-0".to_owned(), address, "v-q0".to_owned(), None);
        let command = host.command(Path::new("/bin/true"));
        assert_eq!(command.get_program(), "nsenter");
        let arguments: Vec<_> = command.get_args().collect();
        assert_eq!(arguments, ["--net=/run/netns/quorate-0", "--", "/bin/true"]);
        assert_eq!(host.clock_file(), None);
    }
}
