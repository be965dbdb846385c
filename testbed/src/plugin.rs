//! Running a CNI plugin as a container runtime does: by its environment, standard input and standard output.
//!
//! Calls block. A benchmark that makes many at a time has a thread for each: that takes less processor time than an
//! event loop, and the benchmark shares the processors with what it measures.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_client::Endpoint;
use serde_json::{Value, json};

use crate::certificates::{Files, Issued};

/// The CNI cluster name in every node file written here.
pub const CLUSTER: &str = "local";

/// A plugin with its network configuration.
#[derive(Clone, Debug)]
pub struct Plugin {
    binary: PathBuf,
    config: PathBuf,
    cni_path: PathBuf,
}

/// A call of a plugin.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// `ADD`, `DEL`, `CHECK` …
    pub command: &'a str,
    /// Container id.
    pub container: &'a str,
    /// Interface name in the container.
    pub ifname: &'a str,
    /// Network namespace. Runtimes may leave it empty when they repeat a DEL.
    pub netns: &'a str,
    /// `CNI_ARGS`, such as `K8S_POD_NAME=web-0`; may be empty.
    pub args: &'a str,
}

impl<'a> Call<'a> {
    /// A call for `eth0` of a container, with a network namespace that does not exist.
    pub fn new(command: &'a str, container: &'a str) -> Call<'a> {
        Call { command, container, ifname: "eth0", netns: "/run/netns/of-a-test", args: "" }
    }

    /// The environment of the plugin.
    pub fn variables(self, cni_path: &'a str) -> [(&'a str, &'a str); 7] {
        [
            ("CNI_COMMAND", self.command),
            ("CNI_CONTAINERID", self.container),
            ("CNI_IFNAME", self.ifname),
            ("CNI_NETNS", self.netns),
            ("CNI_ARGS", self.args),
            ("CNI_PATH", cni_path),
            ("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"),
        ]
    }
}

/// The outcome of a call.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Whether the exit code is 0.
    pub success: bool,
    /// Standard output: empty, or the JSON object of the CNI protocol.
    pub stdout: String,
    /// Standard error: messages for people.
    pub stderr: String,
    /// The time that the call took, including the start of the process.
    pub elapsed: Duration,
}

impl Plugin {
    /// A plugin with this network configuration, which is written to the file `config`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn new(binary: PathBuf, config: PathBuf, network: &Value) -> Result<Plugin> {
        std::fs::write(&config, network.to_string())
            .with_context(|| config.display().to_string())?;
        let cni_path = binary.parent().context("the path of the plugin has no folder")?.to_owned();
        Ok(Plugin { binary, config, cni_path })
    }

    /// The same plugin with the result of an ADD in its configuration (`prevResult`), as for CHECK and DEL.
    ///
    /// # Errors
    /// The configuration cannot be read or written, or the result is not JSON.
    pub fn with_previous(&self, result: &str) -> Result<Plugin> {
        let mut network: Value = serde_json::from_slice(&std::fs::read(&self.config)?)?;
        network["prevResult"] = serde_json::from_str(result)?;
        Plugin::new(self.binary.clone(), self.config.with_extension("previous.json"), &network)
    }

    /// Runs the plugin once.
    ///
    /// # Errors
    /// It could not be run. A CNI error is an [`Outcome`].
    pub fn run(&self, call: Call<'_>) -> Result<Outcome> {
        self.run_as(Command::new(&self.binary), call)
    }

    /// Runs an ADD, and returns its only address.
    ///
    /// # Errors
    /// The ADD failed, or has more addresses.
    pub fn add(&self, container: &str) -> Result<String> {
        match &self.run(Call::new("ADD", container))?.addresses()?[..] {
            [address] => Ok(address.clone()),
            addresses => bail!("{container} got {addresses:?}"),
        }
    }

    /// Runs a DEL.
    ///
    /// # Errors
    /// The DEL failed.
    pub fn delete(&self, container: &str) -> Result<()> {
        self.run(Call::new("DEL", container))?.succeeded()
    }

    /// Runs the plugin once by means of another program, which gets the plugin's path as its last argument.
    ///
    /// # Errors
    /// As [`Plugin::run`].
    pub fn run_under(&self, mut wrapper: Command, call: Call<'_>) -> Result<Outcome> {
        wrapper.arg(&self.binary);
        self.run_as(wrapper, call)
    }

    fn run_as(&self, command: Command, call: Call<'_>) -> Result<Outcome> {
        execute(
            command,
            File::open(&self.config)?,
            call.variables(&self.cni_path.to_string_lossy()),
        )
    }
}

/// Runs a plugin once with exactly this environment. Its standard input is a file and not a pipe, so that nothing has
/// to be written while it runs.
///
/// # Errors
/// It could not be run, or its output is not UTF-8. A CNI error is an [`Outcome`].
pub fn execute<'a>(
    mut command: Command,
    stdin: File,
    environment: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<Outcome> {
    let start = Instant::now();
    let output = command
        .env_clear()
        .envs(environment)
        .stdin(Stdio::from(stdin))
        .output()
        .with_context(|| format!("running {}", command.get_program().display()))?;
    Ok(Outcome {
        success: output.status.success(),
        stdout: String::from_utf8(output.stdout)?,
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        elapsed: start.elapsed(),
    })
}

impl Outcome {
    /// The addresses of a successful ADD, without prefix.
    ///
    /// # Errors
    /// The call failed, or did not print a result of CNI 1.0.0.
    pub fn addresses(&self) -> Result<Vec<String>> {
        self.succeeded()?;
        let result: Value = serde_json::from_str(&self.stdout)?;
        let ips = result["ips"].as_array().with_context(|| format!("no ips: {}", self.stdout))?;
        ips.iter()
            .map(|ip| {
                let (address, _) = ip["address"]
                    .as_str()
                    .and_then(|cidr| cidr.split_once('/'))
                    .with_context(|| format!("no prefix: {ip}"))?;
                Ok(address.to_owned())
            })
            .collect()
    }

    /// Checks that the call succeeded.
    ///
    /// # Errors
    /// It failed; the message contains all its output.
    pub fn succeeded(&self) -> Result<()> {
        if !self.success {
            bail!("the plugin failed: {} {}", self.stdout.trim(), self.stderr.trim());
        }
        Ok(())
    }

    /// The CNI error code of a failed call.
    ///
    /// # Errors
    /// The call succeeded, or failed without a CNI error object.
    pub fn error_code(&self) -> Result<u64> {
        if self.success {
            bail!("the plugin succeeded: {}", self.stdout);
        }
        let error: Value = serde_json::from_str(&self.stdout)
            .with_context(|| format!("no error object: {} {}", self.stdout, self.stderr))?;
        error["code"].as_u64().with_context(|| format!("no code: {error}"))
    }
}

/// The files of a node that the plugin uses: its node file and its state folder.
#[derive(Clone, Debug)]
pub struct Node {
    folder: PathBuf,
}

impl Node {
    /// Creates the folder of a node under `parent`, with its node file. The node uses plain text.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn create(parent: &Path, name: &str, endpoints: &[Endpoint]) -> Result<Node> {
        Node::create_with(parent, name, endpoints, None)
    }

    /// The same, with a certificate if there is one.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn create_with(
        parent: &Path,
        name: &str,
        endpoints: &[Endpoint],
        tls: Option<&Files>,
    ) -> Result<Node> {
        let folder = parent.join(name);
        std::fs::create_dir_all(&folder)?;
        let mut file = json!({
            "cluster": CLUSTER,
            "node": name,
            "machineId": format!("machine-of-{name}"),
            "incarnation": "",
            "endpoints": endpoints,
            "stateDir": folder.join("state"),
        });
        match tls.map(Files::pem).transpose()? {
            None => file["insecure"] = json!(true),
            Some(pem) => {
                file["tls"] =
                    json!({"ca": pem.ca(), "certificate": pem.certificate(), "key": pem.key()});
            }
        }
        std::fs::write(folder.join("node.json"), file.to_string())?;
        Ok(Node { folder })
    }

    /// The `quorate` plugin on this node for a network of one range.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn plugin(&self, binary: PathBuf, network: &str, range: &str) -> Result<Plugin> {
        self.plugin_with(binary, network, json!({"range": range}))
    }

    /// The `quorate` plugin on this node with these further keys of the `ipam` section.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn plugin_with(&self, binary: PathBuf, network: &str, ipam: Value) -> Result<Plugin> {
        self.plugin_under("bridge", binary, network, ipam)
    }

    /// The same under another main plugin than `bridge`.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn plugin_under(
        &self,
        main: &str,
        binary: PathBuf,
        network: &str,
        mut ipam: Value,
    ) -> Result<Plugin> {
        (ipam["type"], ipam["nodeFile"]) = (json!("quorate"), json!(self.node_file()));
        let config = json!({
            "cniVersion": "1.0.0", "name": network, "type": main, "ipam": ipam,
        });
        Plugin::new(binary, self.folder.join(format!("{network}.json")), &config)
    }

    /// The folder with all files of the node.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of the node file.
    pub fn node_file(&self) -> PathBuf {
        self.folder.join("node.json")
    }

    /// The certificate and the key that the plugin uses.
    ///
    /// # Errors
    /// The node file has none.
    pub fn certificate(&self) -> Result<Issued> {
        let file: Value = serde_json::from_slice(&std::fs::read(self.node_file())?)?;
        let part = |name| file["tls"][name].as_str().map(String::from).context("no certificate");
        Ok(Issued { certificate: part("certificate")?, key: part("key")? })
    }

    /// Waits until the agent has given the plugin another certificate.
    ///
    /// # Errors
    /// That takes too long.
    pub async fn next_certificate(&self) -> Result<()> {
        let (before, what) =
            (self.certificate()?.key, format!("a new certificate in {}", self.folder.display()));
        crate::wait::until_true(&what, async || Ok(self.certificate()?.key != before)).await
    }

    /// The folder of the plugin's ledger, epoch and spool.
    pub fn state(&self) -> PathBuf {
        self.folder.join("state")
    }

    /// The files in a folder of the plugin's state: see [`files_in`].
    ///
    /// # Errors
    /// A folder cannot be read.
    pub fn files(&self, under: &str) -> Result<Vec<PathBuf>> {
        files_in(&self.state().join(under))
    }
}

/// The files in a folder and its subfolders, without hidden ones: those are locks, and files that are being written.
/// Empty if there is no such folder.
///
/// # Errors
/// A folder cannot be read.
pub fn files_in(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut folders = vec![folder.to_owned()];
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        let entries = match std::fs::read_dir(&folder) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            entries => entries.with_context(|| folder.display().to_string())?,
        };
        for entry in entries {
            let entry = entry?;
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            let to = if entry.file_type()?.is_dir() { &mut folders } else { &mut files };
            to.push(entry.path());
        }
    }
    Ok(files)
}
