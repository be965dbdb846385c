//! The reference plugin host-local, which only writes files of one node, and calls no service.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use quorate_testbed::plugin::{Plugin, files_in};
use serde_json::json;

/// Its path in Debian's package containernetworking-plugins.
pub(crate) const HOST_LOCAL: &str = "/usr/lib/cni/host-local";
/// The network of both plugins.
pub(crate) const NETWORK: &str = "bench";
/// The range of both plugins.
pub(crate) const RANGE: &str = "10.20.0.0/16";

/// Copies a plugin into a folder, as the agent does on a node. Both plugins run from such a copy, since it matters how
/// a file got into the page cache: the one that the linker wrote takes a tenth longer for an ADD.
pub(crate) fn install(plugin: &Path, folder: &Path) -> Result<PathBuf> {
    let copy = folder.join("bin").join(plugin.file_name().unwrap_or_default());
    std::fs::create_dir_all(folder.join("bin"))?;
    std::fs::copy(plugin, &copy).with_context(|| format!("cannot copy {}", plugin.display()))?;
    Ok(copy)
}

/// host-local with its own data folder.
pub(crate) struct HostLocal {
    pub(crate) plugin: Plugin,
    data: PathBuf,
}

impl HostLocal {
    /// `None` if it is not installed.
    pub(crate) fn find(folder: &Path) -> Result<Option<HostLocal>> {
        if !Path::new(HOST_LOCAL).is_file() {
            return Ok(None);
        }
        let data = folder.join("host-local");
        let config = json!({
            "cniVersion": "1.0.0", "name": NETWORK, "type": "bridge",
            "ipam": {"type": "host-local", "dataDir": data, "ranges": [[{"subnet": RANGE}]]},
        });
        let plugin = Plugin::new(
            install(HOST_LOCAL.as_ref(), folder)?,
            folder.join("host-local.json"),
            &config,
        )?;
        Ok(Some(HostLocal { plugin, data: data.join(NETWORK) }))
    }

    /// Creates the files that host-local writes for allocated addresses.
    pub(crate) fn fill(&self, from: usize, to: usize) -> Result<()> {
        std::fs::create_dir_all(&self.data)?;
        let base = u32::from(Ipv4Addr::new(10, 20, 0, 2));
        for number in from..to {
            let address = Ipv4Addr::from(base + u32::try_from(number)?);
            std::fs::write(self.data.join(address.to_string()), format!("fill-{number}\r\neth0"))?;
            if number + 1 == to {
                std::fs::write(self.data.join("last_reserved_ip.0"), address.to_string())?;
            }
        }
        Ok(())
    }

    /// The number of allocated addresses. Their files are named after them; others are a lock, and the last address.
    pub(crate) fn allocated(&self) -> Result<usize> {
        let is_address = |file: &&PathBuf| {
            file.file_name().unwrap_or_default().to_string_lossy().parse::<IpAddr>().is_ok()
        };
        Ok(files_in(&self.data)?.iter().filter(is_address).count())
    }
}
