//! A simulated node: a node file, a state folder, and runs of the plugin.

use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use quorate_testbed::ports;
use serde_json::{Value, json};

use super::mounts::Mounts;
use super::server::Server;

pub(crate) struct Node {
    folder: tempfile::TempDir,
    env: Vec<(String, String)>,
    /// Command prefix of every run.
    prefix: Vec<String>,
}

/// The result of a run.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) elapsed: Duration,
}

impl Node {
    /// A node with this address as only endpoint.
    pub(crate) fn with_endpoint(address: &str) -> Node {
        // In memory if possible: a slow sync would use up the short time limits of many tests.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let env = [
            ("CNI_CONTAINERID", "c1"),
            ("CNI_NETNS", "/var/run/netns/none"),
            ("CNI_IFNAME", "eth0"),
            ("CNI_PATH", "/opt/cni/bin"),
            (
                "CNI_ARGS",
                "IgnoreUnknown=1;K8S_POD_NAMESPACE=ns;K8S_POD_NAME=pod;K8S_POD_UID=uid;X=1",
            ),
        ];
        let env = env.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        let node = Node { folder, env, prefix: Vec::new() };
        node.point_at(address);
        node
    }

    /// Runs the plugin in its own PID namespace from now on.
    pub(crate) fn among_own_processes(&mut self) {
        let words = ["/usr/bin/unshare", "--map-root-user", "--pid", "--fork", "--mount-proc"];
        self.prefix = words.map(ToOwned::to_owned).to_vec();
    }

    /// Replaces `/etc/machine-id` for later runs; `None` removes it. Needs root.
    pub(crate) fn on_machine(&mut self, id: Option<&str>) -> &mut Node {
        let write =
            id.map_or(String::new(), |id| format!("printf '%s' '{id}' >/etc/machine-id &&"));
        let script = format!("mount -t tmpfs none /etc && {write} exec \"$@\"");
        let words = ["/usr/bin/unshare", "--mount", "--propagation", "private", "/bin/sh", "-c"];
        self.prefix = words.iter().map(|&word| word.to_owned()).collect();
        self.prefix.extend([script, "sh".to_owned()]);
        self
    }

    pub(crate) fn of(server: &Server) -> Node {
        Node::with_endpoint(&server.address)
    }

    /// A node whose endpoint refuses connections.
    pub(crate) fn without_server() -> Node {
        Node::with_endpoint(&ports::reserve().unwrap().to_string())
    }

    /// A node whose endpoint refuses connections, after a DEL: one spool entry, and an open breaker.
    pub(crate) fn with_spooled_del() -> Node {
        let node = Node::without_server();
        node.short_del().assert_silent();
        node
    }

    pub(crate) fn point_at(&self, address: &str) {
        self.write_node_file(json!({
            "cluster": "prod", "node": "worker-7", "machineId": "machine", "incarnation": "birth-1",
            "endpoints": [{"name": "quorate-1", "address": address}],
            "insecure": true, "stateDir": self.state(),
        }));
    }

    /// Sets these keys of the node file.
    pub(crate) fn change_node_file(&self, change: Value) {
        let file = serde_json::from_slice(&std::fs::read(self.node_file()).unwrap()).unwrap();
        self.write_node_file(with_keys(file, change));
    }

    pub(crate) fn write_node_file(&self, content: Value) {
        std::fs::write(self.node_file(), content.to_string()).unwrap();
    }

    pub(crate) fn node_file(&self) -> PathBuf {
        self.folder.path().join("node.json")
    }

    pub(crate) fn state(&self) -> PathBuf {
        self.folder.path().join("state")
    }

    /// Sets an environment variable; an empty value removes it.
    pub(crate) fn env(&mut self, key: &str, value: &str) -> &mut Node {
        self.env.retain(|(name, _)| name != key);
        if !value.is_empty() {
            self.env.push((key.to_owned(), value.to_owned()));
        }
        self
    }

    /// Mounts a file system of this size on the state folder.
    pub(crate) fn on_a_small_disk(&mut self, size: &str) -> Mounts {
        let mounts = Mounts::small(&self.state(), size);
        self.prefix = mounts.prefix();
        mounts
    }

    /// Traces these system calls to a file with strace, which can make some of them fail.
    pub(crate) fn traced(&mut self, calls: &str, failing: &str) -> PathBuf {
        let path = self.folder.path().join("trace");
        let mut words = vec!["/usr/bin/strace".to_owned(), "-f".to_owned(), "-qq".to_owned()];
        words.extend(["-o".to_owned(), path.display().to_string()]);
        words.extend(["-e".to_owned(), format!("trace={calls}")]);
        if !failing.is_empty() {
            words.extend(["-e".to_owned(), format!("inject={failing}")]);
        }
        words.push("--".to_owned());
        self.prefix = words;
        path
    }

    /// Removes the command prefix.
    pub(crate) fn untraced(&mut self) {
        self.prefix.clear();
    }

    /// A configuration with this version, the node file, and more `ipam` keys.
    pub(crate) fn config(&self, version: &str, ipam: Value) -> Value {
        let section = with_keys(json!({"type": "quorate", "nodeFile": self.node_file()}), ipam);
        json!({"cniVersion": version, "name": "net", "type": "macvlan", "ipam": section})
    }

    pub(crate) fn run(&self, verb: &str, config: &Value) -> Outcome {
        self.run_bytes(verb, config.to_string().as_bytes())
    }

    /// The same for that container.
    pub(crate) fn run_as(&self, container: &str, verb: &str, config: &Value) -> Outcome {
        let started = Instant::now();
        let container = Some(("CNI_CONTAINERID", container)).filter(|(_, id)| !id.is_empty());
        outcome(started, self.output(verb, config.to_string().as_bytes(), container))
    }

    pub(crate) fn run_bytes(&self, verb: &str, stdin: &[u8]) -> Outcome {
        let started = Instant::now();
        outcome(started, self.output(verb, stdin, None))
    }

    /// Whether a signal ended the run.
    pub(crate) fn is_killed(&self, verb: &str, config: &Value) -> bool {
        self.output(verb, config.to_string().as_bytes(), None).status.signal().is_some()
    }

    fn output(&self, verb: &str, stdin: &[u8], besides: Option<(&str, &str)>) -> Output {
        let plugin = env!("CARGO_BIN_EXE_quorate").to_owned();
        let words: Vec<&String> = self.prefix.iter().chain([&plugin]).collect();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).env_clear().envs(self.env.iter().cloned()).envs(besides);
        if !verb.is_empty() {
            command.env("CNI_COMMAND", verb);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // A run that does not read all of stdin closes it: that is its right.
        drop(child.stdin.take().unwrap().write_all(stdin));
        child.wait_with_output().unwrap()
    }

    pub(crate) fn add(&self, ipam: Value) -> Outcome {
        self.run("ADD", &self.config("1.0.0", ipam))
    }

    /// ADD with one range.
    pub(crate) fn add_one(&self) -> Outcome {
        self.add(json!({"range": "10.0.0.0/24"}))
    }

    pub(crate) fn del(&self) -> Outcome {
        self.run("DEL", &self.config("1.0.0", json!({"range": "10.0.0.0/24"})))
    }

    /// A DEL that gives up on the servers after 300 ms.
    pub(crate) fn short_del(&self) -> Outcome {
        self.run("DEL", &self.config("1.0.0", json!({"delTimeoutMs": 300})))
    }

    pub(crate) fn status(&self) -> Outcome {
        self.run("STATUS", &self.config("1.1.0", json!({"range": "10.0.0.0/24"})))
    }

    /// Sorted names of visible files in a folder of the state.
    pub(crate) fn names(&self, folder: &str) -> Vec<String> {
        let Ok(listing) = std::fs::read_dir(self.state().join(folder)) else { return Vec::new() };
        let names = listing.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.filter(|name| !name.starts_with('.')).collect();
        names.sort();
        names
    }

    /// The content of a durable file in the state folder.
    pub(crate) fn body(&self, file: &str) -> Value {
        let text = std::fs::read_to_string(self.state().join(file)).unwrap();
        serde_json::from_str(text.split_once('\n').unwrap().1).unwrap()
    }

    /// Writes a durable file in the state folder as the plugin does.
    pub(crate) fn write_body(&self, kind: &str, file: &str, body: &Value) {
        let body = body.to_string();
        let crc = crc32fast::hash(body.as_bytes());
        let text = format!("quorate-{kind} 1 {} {crc:08x}\n{body}\n", body.len());
        self.write_file(file, &text);
    }

    /// Writes any text to a file in the state folder.
    pub(crate) fn write_file(&self, file: &str, text: &str) {
        let path = self.state().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// Creates a named pipe without reader and writer.
    pub(crate) fn pipe(&self, file: &str) -> PathBuf {
        let path = self.folder.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
        path
    }

    /// The content of all spool entries, oldest first.
    pub(crate) fn spooled(&self) -> Vec<Value> {
        let names = self.names("spool");
        names.iter().map(|name| self.body(&format!("spool/{name}"))).collect()
    }
}

/// An object with further or other keys.
pub(crate) fn with_keys(mut object: Value, mut keys: Value) -> Value {
    object.as_object_mut().unwrap().append(keys.as_object_mut().unwrap());
    object
}

fn outcome(started: Instant, output: Output) -> Outcome {
    Outcome {
        code: output.status.code().expect("the plugin was killed by a signal"),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
        elapsed: started.elapsed(),
    }
}

impl Outcome {
    /// Parses stdout as one JSON document.
    pub(crate) fn json(&self) -> Value {
        let parsed = serde_json::from_str(&self.stdout);
        parsed.unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub(crate) fn assert_ok(&self) -> Value {
        assert_eq!(self.code, 0, "{self:?}");
        self.json()
    }

    /// Checks that the run succeeded and printed nothing.
    pub(crate) fn assert_silent(&self) {
        assert_eq!((self.code, self.stdout.as_str()), (0, ""), "{self:?}");
    }

    /// Checks that the run failed with this code, and returns the message.
    pub(crate) fn assert_error(&self, code: u64) -> String {
        assert_eq!(self.code, 1, "{self:?}");
        let document = self.json();
        assert_eq!(document["code"], code, "{self:?}");
        assert!(document["cniVersion"].is_string(), "{self:?}");
        document["msg"].as_str().unwrap().to_owned()
    }

    pub(crate) fn assert_within(&self, bound: Duration) -> &Outcome {
        assert!(self.elapsed < bound, "took {:?}: {self:?}", self.elapsed);
        self
    }
}
