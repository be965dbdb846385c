//! A node's folder, with a folder in place of `/run/netns`. Links to the namespace of this process
//! stand for live namespaces; missing files stand for gone ones.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate_agent::reconcile::{Line, Outcome, PassSettings, Reconciler, Sockets, Verdict};
use quorate_proto::v1;
use quorate_shim::kernel;
use quorate_shim::ledger::{self, Record};
use quorate_shim::node::NodeFile;
use quorate_shim::session::{CallContext, Session};
use quorate_testbed::agent;
pub(crate) use quorate_testbed::cri::{Runtime, Sandbox, ready, stopped};
use serde_json::json;

use crate::reconcile::rules::attachment;
use crate::support::Server;
use crate::support::node::record;

/// The folder in place of `/run/netns`.
pub(crate) struct NetnsFolder(pub(crate) PathBuf);

impl NetnsFolder {
    pub(crate) fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().unwrap().to_owned()
    }

    /// Creates a live namespace.
    pub(crate) fn alive(&self, name: &str) -> v1::Netns {
        symlink(format!("/proc/{}/ns/net", std::process::id()), self.path(name)).unwrap();
        self.gone(name)
    }

    /// A namespace that the plugin recorded and that no longer exists.
    pub(crate) fn gone(&self, name: &str) -> v1::Netns {
        let own = fs::metadata("/proc/self/ns/net").unwrap();
        v1::Netns { path: self.path(name), device: own.dev(), inode: own.ino() }
    }

    /// Removes a live namespace.
    pub(crate) fn end(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
    }
}

/// A node in a fake cluster.
pub(crate) struct Node {
    pub(crate) folder: tempfile::TempDir,
    pub(crate) cluster: Server,
    pub(crate) netns: NetnsFolder,
}

impl Node {
    pub(crate) fn new() -> Node {
        let folder = tempfile::tempdir().unwrap();
        let netns = NetnsFolder(folder.path().join("netns"));
        fs::create_dir(&netns.0).unwrap();
        let cluster = Server::start();
        cluster.state().incarnation = "second".into();
        Node { cluster, netns, folder }
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The folder of cached CNI results.
    pub(crate) fn cache(&self) -> PathBuf {
        self.path().join("results")
    }

    /// The command `quorate-agent reconcile` for this node and this socket.
    pub(crate) fn reconcile_command(&self, socket: &Path) -> Command {
        let program = Path::new(env!("CARGO_BIN_EXE_quorate-agent"));
        let mut command = agent::command(program, self.path()).unwrap();
        command.arg("reconcile").arg("--runtime-socket").arg(socket);
        command
    }

    /// A new session.
    pub(crate) fn session(&self) -> Session {
        let file = self.path().join("node.json");
        let node = json!({
            "cluster": "c", "node": "n", "machineId": "machine", "insecure": true,
            "endpoints": [{"name": "q-1", "address": self.cluster.address}],
            "stateDir": self.path().join("state"),
        });
        fs::write(&file, node.to_string()).unwrap();
        let frame = CallContext::begin(Duration::from_secs(30));
        Session::open(NodeFile::read(&file).unwrap(), frame).unwrap()
    }

    /// A running sandbox with a live namespace, which proves that the agent sees the host's mounts.
    pub(crate) fn witness(&self) -> Sandbox {
        ready("witness", &self.netns.alive("witness").path)
    }

    /// Starts a runtime that lists these sandboxes.
    pub(crate) fn runtime(&self, sandboxes: &[Sandbox]) -> Runtime {
        self.runtime_at("runtime.sock", sandboxes)
    }

    pub(crate) fn runtime_at(&self, socket: &str, sandboxes: &[Sandbox]) -> Runtime {
        let runtime = Runtime::serve(self.path().join(socket)).unwrap();
        runtime.list(sandboxes);
        runtime
    }

    pub(crate) fn reconciler(&self, sockets: Sockets) -> Reconciler {
        Reconciler::new(self.settings(sockets))
    }

    pub(crate) fn reconciler_of(&self, runtime: &Runtime) -> Reconciler {
        self.guarded(runtime, Duration::ZERO)
    }

    /// A reconciler whose guard waits for this time.
    pub(crate) fn guarded(&self, runtime: &Runtime, agree: Duration) -> Reconciler {
        let sockets = Sockets::Given(vec![runtime.socket().to_owned()]);
        Reconciler::new(PassSettings { agree, ..self.settings(sockets) })
    }

    pub(crate) fn settings(&self, sockets: Sockets) -> PassSettings {
        let (min_age, apart, agree) = (Duration::from_secs(1), Duration::ZERO, Duration::ZERO);
        let kubelet = self.path().join(agent::KUBELET_SOCKET);
        PassSettings { sockets, kubelet, min_age, apart, agree, cache_dirs: vec![self.cache()] }
    }

    /// An allocation from the start of this boot.
    pub(crate) fn allocation(&self, container: &str, netns: v1::Netns) -> v1::Allocation {
        let stamp = Some(v1::Stamp { epoch: 1, boot_ns: 1 });
        v1::Allocation {
            attachment: Some(attachment(container).to_wire()),
            netns: Some(netns),
            boot_id: kernel::boot_id().unwrap(),
            machine_id: "machine".into(),
            made: stamp,
            latest: stamp,
            revision: Some(v1::Revision { index: 7, position: 1 }),
            addresses: vec![v1::Address { cidr: "10.0.0.5/24".into(), ..Default::default() }],
            ..Default::default()
        }
    }

    pub(crate) fn hold(&self, container: &str, netns: v1::Netns) {
        self.cluster.hold(self.allocation(container, netns));
    }

    /// A ledger record from the start of this boot.
    pub(crate) fn record(&self, container: &str, netns: &v1::Netns) -> Record {
        let (pod_name, pod_uid) = (container.into(), format!("uid of {container}"));
        Record { pod_name, pod_uid, ..record(attachment(container), netns) }
    }

    pub(crate) fn write(&self, record: &Record) {
        ledger::write(&self.session().dir, record).unwrap();
    }

    /// Containers with a ledger record.
    pub(crate) fn recorded(&self) -> Vec<String> {
        let ledger = quorate_agent::reconcile::records::read(&self.session().dir).unwrap();
        ledger.records.into_iter().map(|record| record.attachment.container_id).collect()
    }

    pub(crate) async fn pass(&self, reconciler: &mut Reconciler) -> Outcome {
        reconciler.pass(&mut self.session(), false).await.unwrap()
    }
}

/// Container id and reason of each attachment.
pub(crate) fn reasons(outcome: &Outcome) -> Vec<(&str, &'static str)> {
    let reason = |line| {
        let Line { attachment, verdict, done, reason, .. }: &Line = line;
        assert_eq!(*done, matches!(verdict, Verdict::Release(_)), "{attachment:?}");
        (attachment.container_id.as_str(), *reason)
    };
    outcome.attachments.iter().map(reason).collect()
}
