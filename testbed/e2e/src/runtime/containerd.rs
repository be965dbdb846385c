//! containerd on a machine, with its own images and networks.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_cri::v1::ListImagesRequest;
use quorate_testbed::wait::until;
use tonic::transport::Channel;

use super::images::{Images, PAUSE};
use super::inside::Inside;
use super::machine::Machine;
use super::network::Network;
use super::pod::Cri;

/// For a start, since the machine may be busy.
const START: Duration = Duration::from_secs(20);

/// Its socket, on the machine.
pub(crate) const SOCKET: &str = "/run/containerd/containerd.sock";

/// A running containerd.
pub(crate) struct Containerd {
    process: Inside,
    channel: Channel,
}

impl Containerd {
    /// Starts it on a machine. It attaches every pod to all these networks, in this order.
    ///
    /// # Errors
    /// It is not installed, or does not start; the message ends with its log.
    pub(crate) async fn start(
        machine: &Machine,
        images: &Images,
        networks: &[Network],
    ) -> Result<Containerd> {
        set_networks(machine, networks)?;
        let folder = machine.folder().join("var-lib/containerd");
        std::fs::create_dir_all(&folder)?;
        let outside = machine.seen(SOCKET)?;
        let config = machine.folder().join("containerd.toml");
        std::fs::write(&config, config_text(networks.len()))?;
        let arguments = ["-c".to_owned(), config.display().to_string()];
        let mut process = machine.spawn("containerd", &arguments, "containerd.log")?;
        let connected = until("containerd", START, async || {
            process.alive()?;
            anyhow::Ok(quorate_cri::connect(&outside).await?)
        })
        .await;
        let channel = connected.with_context(|| process.tail(20))?;
        let mut this = Containerd { process, channel };
        this.come_up(machine, images).await.with_context(|| this.process.tail(20))?;
        Ok(this)
    }

    async fn come_up(&mut self, machine: &Machine, images: &Images) -> Result<()> {
        until("containerd's CRI service", START, async || self.cri().version().await).await?;
        for (_, archive) in images.all() {
            let archive = archive.display().to_string();
            let import = ["-n", "k8s.io", "images", "import", "--snapshotter", "native", &archive];
            machine.output("ctr", &import)?;
        }
        // The CRI service learns of the images by events, a little later.
        until("the images", START, async || {
            let request = ListImagesRequest::default();
            let known = quorate_cri::images(self.channel.clone()).list_images(request).await?;
            let known = known.into_inner().images;
            for (image, _) in images.all() {
                let is_known =
                    known.iter().any(|other| other.repo_tags.iter().any(|tag| tag == image));
                ensure!(is_known, "{image} is not among {known:?}");
            }
            anyhow::Ok(())
        })
        .await
    }

    /// A client of its CRI service.
    pub(crate) fn cri(&self) -> Cri {
        Cri::new(self.channel.clone())
    }

    /// Kills it.
    ///
    /// # Errors
    /// It has exited already.
    pub(crate) async fn kill(mut self) -> Result<()> {
        self.process.end("KILL").await
    }
}

/// Replaces the network configurations on a machine.
///
/// # Errors
/// The file system refuses.
pub(crate) fn set_networks(machine: &Machine, networks: &[Network]) -> Result<()> {
    let folder = machine.outside("/etc/cni/net.d")?;
    let wanted: BTreeMap<String, String> = networks
        .iter()
        .enumerate()
        .map(|(i, network)| (format!("{i:02}-{}.conflist", network.name()), network.to_string()))
        .collect();
    for entry in std::fs::read_dir(&folder)? {
        let entry = entry?;
        let name = entry.file_name();
        if entry.file_type()?.is_file() && !wanted.keys().any(|other| **other == *name) {
            std::fs::remove_file(entry.path())?;
        }
    }
    for (name, text) in wanted {
        // Renamed into place, so that containerd never reads half a file.
        let new = machine.folder().join("new.conflist");
        std::fs::write(&new, text)?;
        std::fs::rename(new, folder.join(name))?;
    }
    Ok(())
}

fn config_text(networks: usize) -> String {
    let unused = [
        "io.containerd.internal.v1.opt",
        "io.containerd.snapshotter.v1.aufs",
        "io.containerd.snapshotter.v1.btrfs",
        "io.containerd.snapshotter.v1.devmapper",
        "io.containerd.snapshotter.v1.overlayfs",
        "io.containerd.snapshotter.v1.zfs",
    ];
    format!(
        r#"version = 2
root = "/var/lib/containerd"
state = "/run/containerd"
disabled_plugins = {unused:?}
[grpc]
  address = "{SOCKET}"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}"
  disable_tcp_service = true
  # Without CAP_SYS_RESOURCE, root may not lower the score.
  restrict_oom_score_adj = true
  disable_apparmor = true
  [plugins."io.containerd.grpc.v1.cri".containerd]
    # Works on every file system, also on an overlay.
    snapshotter = "native"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".cni]
    max_conf_num = {networks}
"#
    )
}
