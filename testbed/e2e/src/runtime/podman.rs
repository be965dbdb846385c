//! podman on a machine, with its CNI backend. It has no daemon, passes no pod names to CNI plugins, and gives a
//! container a new network namespace at every start.

use anyhow::{Context, Result};

use super::cgroups;
use super::images::{BUSYBOX, Images};
use super::machine::Machine;

const CONTAINERS: &str = r#"
[containers]
apparmor_profile = ""
# Without CAP_SYS_RESOURCE, root may not raise the limits.
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
oom_score_adj = 0
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "cni"
cni_plugin_dirs = ["/opt/cni/bin"]
network_config_dir = "/etc/cni/net.d"
"#;
const STORAGE: &str = r#"
[storage]
driver = "vfs"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
"#;
const POLICY: &str = r#"{"default": [{"type": "insecureAcceptAnything"}]}"#;

/// podman on a machine.
pub(crate) struct Podman<'a>(&'a Machine);

impl<'a> Podman<'a> {
    /// podman on a machine where [`Podman::set_up`] was called.
    pub(crate) fn new(machine: &'a Machine) -> Podman<'a> {
        Podman(machine)
    }

    /// Configures podman, and loads the image of busybox. It uses the networks of the machine.
    ///
    /// # Errors
    /// podman is not installed, or refuses the configuration.
    pub(crate) fn set_up(machine: &'a Machine, images: &Images) -> Result<Podman<'a>> {
        let folder = machine.outside("/etc/containers")?;
        std::fs::create_dir_all(&folder)?;
        for (name, text) in [
            ("containers.conf", CONTAINERS),
            ("storage.conf", STORAGE),
            ("policy.json", POLICY),
            ("registries.conf", ""),
        ] {
            std::fs::write(folder.join(name), text)?;
        }
        let podman = Podman(machine);
        podman.podman(&["load", "-q", "-i", &images.busybox.display().to_string()])?;
        Ok(podman)
    }

    /// Starts a container with that name on that network.
    ///
    /// # Errors
    /// The error of podman.
    pub(crate) fn run(&self, name: &str, network: &str) -> Result<()> {
        let cgroup = cgroups::parent();
        let how = ["run", "-d", "--name", name, "--network", network, "--cgroup-parent", &cgroup];
        self.podman(&[how.as_slice(), &["--pull", "never", BUSYBOX]].concat()).map(drop)
    }

    /// Restarts a container.
    ///
    /// # Errors
    /// The error of podman.
    pub(crate) fn restart(&self, name: &str) -> Result<()> {
        self.podman(&["restart", "-t", "0", name]).map(drop)
    }

    /// Removes a container, running or not.
    ///
    /// # Errors
    /// The error of podman.
    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        self.podman(&["rm", "-f", "-t", "0", name]).map(drop)
    }

    fn podman(&self, arguments: &[&str]) -> Result<String> {
        self.0.output("podman", arguments).context("podman")
    }
}
