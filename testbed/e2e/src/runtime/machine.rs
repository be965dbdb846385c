//! A machine made of process, mount, network and time namespaces, with a folder as its disk. Each boot has its own boot
//! id and clock, and the machine can lose power.
//!
//! It shares the kernel, its control groups and `/usr` with this system. Its first process exits when the pipe to it is
//! closed. So, however the test ends, the kernel ends everything that runs on the machine.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use quorate_client::Endpoint;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::process::output_of;
use serde_json::json;

use super::forward::Forward;
use super::inside::Inside;

const BOOT: &str = include_str!("boot.sh");
/// The plugin's default path of the node file.
pub(crate) const NODE_FILE: &str = "/etc/cni/net.d/quorate.d/node.json";
/// The plugin's default state folder.
pub(crate) const STATE: &str = "/var/lib/cni/quorate";

/// The folder of the stock CNI plugins on Debian.
const STOCK_PLUGINS: &str = "/usr/lib/cni";
/// The files of `/etc` that programs on the machine need. Those that this system lacks are skipped.
const OF_ETC: [&str; 9] = [
    "passwd",
    "group",
    "nsswitch.conf",
    "ld.so.cache",
    "ld.so.conf",
    "hosts",
    "localtime",
    "alternatives",
    "iproute2",
];
/// The boot clocks start with these values. The clock of the first boot is ahead of those of later ones, as it is
/// when a machine reboots after a long time.
const FIRST_BOOT_S: u64 = 10_000_000;
const LATER_BOOT_S: u64 = 1_000_000;

/// A machine, on or off.
pub(crate) struct Machine {
    name: String,
    folder: PathBuf,
    plugin: PathBuf,
    endpoints: Vec<Endpoint>,
    boots: u64,
    on: Option<On>,
}

/// The processes and connections of a machine that is on.
struct On {
    // Forwards connections to the replicas.
    _forwards: Vec<Forward>,
    holder: Child,
    pipe: Option<ChildStdin>,
}

impl Machine {
    /// Creates the disk of a machine in a folder under `parent`, with the stock plugins and `plugin` in `/opt/cni/bin`,
    /// and boots it. The machine reaches the replicas at `endpoints`.
    ///
    /// # Errors
    /// This program may not create namespaces (it needs root), or the file system refuses.
    pub(crate) fn start(
        parent: &Path,
        name: &str,
        plugin: &Path,
        endpoints: Vec<Endpoint>,
    ) -> Result<Machine> {
        let mut machine = Machine {
            name: name.to_owned(),
            folder: parent.join(name),
            plugin: plugin.to_owned(),
            endpoints,
            boots: 0,
            on: None,
        };
        machine.lay_out().context("creating the disk of a machine")?;
        machine.boot()?;
        Ok(machine)
    }

    fn lay_out(&self) -> Result<()> {
        for folder in ["etc/cni/net.d/quorate.d", "bin", "var-lib/cni", "log"] {
            std::fs::create_dir_all(self.folder.join(folder))?;
        }
        for name in OF_ETC {
            let from = Path::new("/etc").join(name);
            if from.exists() {
                copy(&from, &self.folder.join("etc"))?;
            }
        }
        // Runtimes copy this file. It is empty, since no program on the machine resolves names.
        std::fs::write(self.folder.join("etc/resolv.conf"), "")?;
        std::fs::write(self.folder.join("etc/machine-id"), format!("{}\n", self.machine_id()))?;
        for plugin in std::fs::read_dir(STOCK_PLUGINS)
            .with_context(|| format!("{STOCK_PLUGINS}: install containernetworking-plugins"))?
        {
            let plugin = plugin?;
            symlink(plugin.path(), self.bin().join(plugin.file_name()))?;
        }
        std::fs::copy(&self.plugin, self.bin().join("quorate"))?;
        Ok(())
    }

    /// Writes a node file for replicas without TLS, for machines without an agent.
    ///
    /// # Errors
    /// The file system refuses.
    pub(crate) fn write_node_file(&self) -> Result<()> {
        let file = json!({
            "cluster": CLUSTER,
            "node": self.name,
            "machineId": self.machine_id(),
            "incarnation": "",
            "endpoints": self.endpoints,
            "insecure": true,
        });
        Ok(std::fs::write(self.outside(NODE_FILE)?, file.to_string())?)
    }

    /// Switches it on, with a new boot id and an empty `/run`.
    ///
    /// # Errors
    /// It is on already, or this program may not create namespaces.
    pub(crate) fn boot(&mut self) -> Result<()> {
        ensure!(self.on.is_none(), "{} is on already", self.name);
        self.boots += 1;
        let boot_id = self.next_boot_id()?;
        std::fs::write(self.folder.join("boot-id"), format!("{boot_id}\n"))?;
        let uptime = if self.boots == 1 { FIRST_BOOT_S } else { LATER_BOOT_S };
        let mut holder = Command::new("unshare")
            .args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--time"])
            .args(["--boottime", &uptime.to_string(), "--monotonic", &uptime.to_string()])
            .args(["sh", "-c", BOOT])
            .env("FOLDER", &self.folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("unshare")?;
        let (pipe, stdout, stderr) =
            (holder.stdin.take(), holder.stdout.take(), holder.stderr.take());
        // From here on, `On` switches the machine off if anything fails.
        let mut on = On { _forwards: Vec::new(), holder, pipe };
        let mut output = String::new();
        BufReader::new(stdout.context("no output")?).read_line(&mut output)?;
        if output.trim() != "ready" {
            stderr.context("no errors")?.read_to_string(&mut output)?;
            bail!("{} does not boot (this needs root): {}", self.name, output.trim());
        }
        let netns = PathBuf::from(format!("/proc/{}/ns/net", on.holder.id()));
        for endpoint in &self.endpoints {
            on._forwards.push(Forward::start(&netns, endpoint.address.parse()?)?);
        }
        self.on = Some(on);
        Ok(())
    }

    /// Cuts its power. All its processes are killed at once, and its disk remains.
    pub(crate) fn power_off(&mut self) {
        self.on = None;
    }

    /// Whether it is on.
    pub(crate) fn is_on(&self) -> bool {
        self.on.is_some()
    }

    /// Its name, which is also that of the node.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The folder of its disk. It has the same path on the machine.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of its `/opt/cni/bin` on this system.
    pub(crate) fn bin(&self) -> PathBuf {
        self.folder.join("bin")
    }

    /// Its machine id.
    pub(crate) fn machine_id(&self) -> String {
        format!("machine-of-{}", self.name)
    }

    /// Containers always see the real boot id, so the first boot has that one. Only reboots have made-up ones.
    fn next_boot_id(&self) -> Result<String> {
        if self.boots == 1 {
            return Ok(std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?
                .trim()
                .to_owned());
        }
        let of_name: u32 = self.name.bytes().map(u32::from).sum();
        Ok(format!("00000000-0000-4000-8000-{of_name:06}{:06}", self.boots))
    }

    /// Converts a path on its disk to one on this system.
    ///
    /// # Errors
    /// The path is not on the disk, and is lost when the power is cut.
    pub(crate) fn outside(&self, path: impl AsRef<Path>) -> Result<PathBuf> {
        let path = path.as_ref();
        for (inside, outside) in [("/etc", "etc"), ("/var/lib", "var-lib"), ("/opt/cni/bin", "bin")]
        {
            if let Ok(rest) = path.strip_prefix(inside) {
                return Ok(self.folder.join(outside).join(rest));
            }
        }
        bail!("{} is not on the disk of {}", path.display(), self.name)
    }

    /// Converts any path on the machine, also in `/run`, to one on this system. It works while the machine is on.
    ///
    /// # Errors
    /// The machine is off.
    pub(crate) fn seen(&self, path: &str) -> Result<PathBuf> {
        let on = self.on.as_ref().with_context(|| format!("{} is off", self.name))?;
        Ok(PathBuf::from(format!("/proc/{}/root{path}", on.holder.id())))
    }

    /// A command that runs a program on the machine.
    ///
    /// # Errors
    /// The machine is off.
    pub(crate) fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Result<Command> {
        let on = self.on.as_ref().with_context(|| format!("{} is off", self.name))?;
        let namespace = |name: &str| format!("/proc/{}/ns/{name}", on.holder.id());
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--mount={}", namespace("mnt")))
            .arg(format!("--net={}", namespace("net")))
            .arg(format!("--pid={}", namespace("pid_for_children")))
            .arg(format!("--time={}", namespace("time_for_children")))
            .arg("--")
            .arg(program)
            .stdin(Stdio::null());
        Ok(command)
    }

    /// Runs a program on the machine, and returns its output.
    ///
    /// # Errors
    /// It failed; the message contains its own.
    pub(crate) fn output(&self, program: &str, arguments: &[&str]) -> Result<String> {
        output_of(self.command(program)?.args(arguments))
            .with_context(|| format!("{program} {arguments:?} on {}", self.name))
    }

    /// Connects its uplink to another machine, where that port gets this name.
    ///
    /// # Errors
    /// One of them is off.
    pub(crate) fn plug_into(&self, other: &Machine, port: &str) -> Result<()> {
        let pid = |machine: &Machine| machine.on.as_ref().map(|on| on.holder.id());
        let (own, others) = pid(self).zip(pid(other)).context("a machine is off")?;
        // From outside, since a machine does not see the processes of another.
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{own}/ns/net")).args(["ip", "link", "set", "uplink1"]);
        output_of(command.args(["netns", &others.to_string(), "name", port]))?;
        other.output("ip", &["link", "set", port, "up"]).map(drop)
    }

    /// Starts a program that keeps running, and logs to a file of that name.
    ///
    /// # Errors
    /// It could not be started.
    pub(crate) fn spawn(&self, program: &str, arguments: &[String], log: &str) -> Result<Inside> {
        Inside::start(self, program, arguments, &self.folder.join("log").join(log))
    }

    /// Whether a process of this system runs on the machine.
    pub(crate) fn holds(&self, pid: u32) -> bool {
        let Some(on) = &self.on else { return false };
        let of = |path: String| std::fs::read_link(path).ok();
        of(format!("/proc/{}/ns/pid_for_children", on.holder.id()))
            .is_some_and(|own| of(format!("/proc/{pid}/ns/pid")).as_ref() == Some(&own))
    }
}

impl Drop for On {
    fn drop(&mut self) {
        // The first process exits when its pipe is closed. The kernel ends the others before `unshare` exits.
        drop(self.pipe.take());
        // This fails only if it was waited for already.
        drop(self.holder.wait());
    }
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    output_of(Command::new("cp").args(["-a", "-L"]).args([from, to])).map(drop)
}
