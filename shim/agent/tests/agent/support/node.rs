//! A folder that stands for a node's file system, and agents that run on it.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use quorate_proto::v1;
use quorate_shim::attachment::{Attachment, Stamp};
use quorate_shim::kernel;
use quorate_shim::ledger::{self, Held, Record};
use quorate_shim::spool::{self, Entry, PendingCall};
use quorate_shim::statedir::StateDir;
use quorate_testbed::agent;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde_json::Value;

use super::{Server, until, wait_for};

pub(crate) struct Node {
    folder: tempfile::TempDir,
}

impl Node {
    pub(crate) fn new() -> Node {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("built"), plugin("the plugin")).unwrap();
        std::fs::write(folder.path().join("machine-id"), "machine-1\n").unwrap();
        Node { folder }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn dir(&self) -> StateDir {
        StateDir::new(self.path("state"))
    }

    pub(crate) fn plugin(&self) -> PathBuf {
        self.path("bin/quorate")
    }

    pub(crate) fn node_file(&self) -> Value {
        let text = std::fs::read_to_string(self.path("node.json")).unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    }

    /// A command line of `quorate-agent` for this node.
    pub(crate) fn command(&self, subcommand: &str) -> Command {
        let mut command = agent::command(&binary(), self.folder.path()).unwrap();
        command.env_remove("QUORATE_LOG").arg(subcommand);
        command
    }

    /// `run` with short intervals and these endpoints, without TLS or container runtime.
    pub(crate) fn run_command(&self, endpoints: &[&str]) -> Command {
        let mut command = self.identified("run");
        command.args(["--http-listen", "127.0.0.1:0", "--no-reconcile"]);
        command.args(["--refresh-interval", "50ms", "--insecure"]);
        command.env("QUORATE_AGENT_DELIVER_INTERVAL", "200ms");
        command.env("QUORATE_AGENT_RECONCILE_INTERVAL", "200ms");
        for endpoint in endpoints {
            command.args(["--endpoint", endpoint]);
        }
        command
    }

    /// A subcommand with the settings for the node file, except for servers and certificates.
    pub(crate) fn identified(&self, subcommand: &str) -> Command {
        let mut command = self.command(subcommand);
        command.args(["--cluster", "prod", "--node-name", "worker-7"]);
        command.arg("--plugin").arg(self.path("built"));
        command.arg("--machine-id-file").arg(self.path("machine-id"));
        command
    }

    pub(crate) fn run(&self, endpoints: &[&str]) -> Agent {
        self.start(self.run_command(endpoints))
    }

    /// Starts an agent of this server with further arguments.
    pub(crate) fn run_with(&self, server: &Server, more: &[&str]) -> Agent {
        let mut command = self.run_command(&[&server.endpoint()]);
        command.args(more);
        self.start(command)
    }

    /// Installs the plugin and a node file that names this server.
    pub(crate) fn install(&self, server: &Server) {
        let mut install = self.identified("install");
        install.args(["--insecure", "--endpoint", &server.endpoint()]);
        assert!(install.status().unwrap().success());
    }

    /// Starts an agent, and returns once it logs that it runs.
    pub(crate) fn start(&self, command: Command) -> Agent {
        let mut agent = Agent::spawn(command, &self.path("agent.log"));
        agent.http = until("the agent to run", || {
            assert!(agent.child.try_wait().unwrap().is_none(), "{}", agent.log());
            let log = agent.log();
            let line = log.lines().find(|line| line.contains("agent runs"))?;
            let http = line.split("http=").nth(1)?.split_whitespace().next()?;
            Some(http.to_owned())
        });
        agent
    }

    /// Writes a release into the spool. Entries have increasing stamps.
    pub(crate) fn spool(&self, container: &str) {
        self.spool_in(&self.dir(), container);
    }

    /// The same in the folder of another cluster.
    pub(crate) fn spool_in(&self, dir: &StateDir, container: &str) {
        let stamp = Stamp { epoch: 1, boot_ns: kernel::boot_ns() };
        let entry = Entry {
            call: PendingCall::Release,
            attachment: self.attachment(container),
            stamp,
            boot_id: kernel::boot_id().unwrap(),
            previous: Vec::new(),
        };
        spool::put(dir, &entry).unwrap();
    }

    pub(crate) fn attachment(&self, container: &str) -> Attachment {
        Attachment {
            cluster: "prod".into(),
            node: "worker-7".into(),
            network: "net".into(),
            container_id: container.into(),
            ifname: "eth0".into(),
        }
    }

    /// Writes a ledger record of a container with 10.0.0.5 and the network namespace of this process.
    pub(crate) fn hold(&self, container: &str) {
        let netns = kernel::netns(&format!("/proc/{}/ns/net", std::process::id()));
        let stamp = Stamp { epoch: 1, boot_ns: kernel::boot_ns() };
        let record = record(self.attachment(container), &netns);
        ledger::write(&self.dir(), &Record { stamp, machine_id: "machine-1".into(), ..record })
            .unwrap();
    }

    /// The cluster does not know the address of that record.
    pub(crate) fn difference(&self, container: &str) -> v1::Difference {
        let (address, space) = ("10.0.0.5".into(), "default".into());
        let attachment = Some(self.attachment(container).to_wire());
        v1::Difference { attachment, address, space, ..Default::default() }
    }

    /// Waits until the node file has this incarnation.
    pub(crate) fn wait_for_pin(&self, incarnation: &str) {
        wait_for(&format!("the pin of {incarnation}"), || {
            self.node_file()["incarnation"] == incarnation
        });
    }

    pub(crate) fn spooled(&self) -> usize {
        spool::pending(&self.dir()).unwrap().len()
    }
}

/// A ledger record of 10.0.0.5 from the start of this boot.
pub(crate) fn record(attachment: Attachment, netns: &v1::Netns) -> Record {
    Record {
        attachment,
        addresses: vec![Held {
            gateway: String::new(),
            cidr: "10.0.0.5/24".into(),
            space: "default".into(),
            pool: "p".into(),
        }],
        netns: netns.path.clone(),
        netns_device: netns.device,
        netns_inode: netns.inode,
        boot_id: kernel::boot_id().unwrap(),
        machine_id: "machine".into(),
        pod_namespace: "ns".into(),
        pod_name: "pod".into(),
        pod_uid: "uid".into(),
        ..Record::of(v1::Allocation::default(), Stamp { epoch: 1, boot_ns: 1 }, "one".into())
    }
}

/// A fake plugin that passes the agent's test, since it answers VERSION.
pub(crate) fn plugin(comment: &str) -> String {
    format!("#!/bin/sh\n# {comment}\necho '{{\"supportedVersions\": [\"1.1.0\"]}}'\n")
}

/// A running agent. Dropping it kills the process.
pub(crate) struct Agent {
    pub(crate) child: Child,
    pub(crate) http: String,
    log: PathBuf,
}

impl Agent {
    pub(crate) fn spawn(mut command: Command, log: &Path) -> Agent {
        let is_confined = command.get_envs().any(|(name, _)| name == agent::SOCKETS_VARIABLE);
        assert!(is_confined, "this agent would call the machine's runtime: use `agent::under`");
        let file = File::create(log).unwrap();
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(file).spawn();
        Agent { child: child.unwrap(), http: String::new(), log: log.to_owned() }
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Status code and body.
    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.http).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// Waits until `/readyz` fails with a text that has all of these parts.
    pub(crate) fn wait_until_unready(&self, parts: &[&str]) {
        wait_for(&format!("/readyz to fail with {parts:?}"), || {
            let (code, text) = self.get("/readyz");
            code == 503 && parts.iter().all(|part| text.contains(part))
        });
    }

    /// Value of a metric, for example `notices_ignored_total`. 0 if it is missing.
    pub(crate) fn metric(&self, series: &str) -> f64 {
        let (_, text) = self.get("/metrics");
        let prefix = format!("quorate_agent_{series} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.map_or(0.0, |value| value.trim().parse().unwrap())
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Stops the process, and waits for that: its threads run on until one of them has taken the signal.
    pub(crate) fn pause(&self) {
        self.signal(Signal::STOP);
        waitpid(Some(Pid::from_child(&self.child)), WaitOptions::UNTRACED).unwrap();
    }

    /// Waits until the process exits.
    pub(crate) fn end(&mut self) -> ExitStatus {
        until("the agent to end", || self.child.try_wait().unwrap())
    }
}

impl Drop for Agent {
    #[expect(clippy::print_stdout, reason = "a test's output, shown if it fails")]
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
        if std::thread::panicking() {
            println!("--- the agent's log\n{}", self.log());
        }
    }
}

/// The binary to test: from QUORATE_BIN_DIR if it is set, otherwise the one built with the tests.
fn binary() -> PathBuf {
    match std::env::var_os("QUORATE_BIN_DIR") {
        Some(folder) => Path::new(&folder).join("quorate-agent"),
        None => env!("CARGO_BIN_EXE_quorate-agent").into(),
    }
}

/// stderr of a finished command.
pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}
