//! Where the reader of a page works: a folder beside a checkout, and the programs on the path.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::checker::Checker;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::cri::Runtime;
use quorate_testbed::worker::Worker;
use quorate_testbed::{agent, http, ports};

use super::manifests::Manifests;

/// Records how it is called, one argument a line and an empty line after the last. `get` prints what the page expects.
const KUBECTL: &str = r#"#!/bin/sh
printf '%s\n' "${0##*/}" "$@" '' >>"$DESK/calls"
case " $* " in
  *" get pods "*) cat "$DESK/pods" ;;
  *" get secret quorate-ca "*) cat "$DESK/ca.$(echo "$*" | grep -oE 'crt|key')" ;;
  *" get "*) cat "$DESK/printed" 2>/dev/null || true ;;
esac
"#;

/// A pod with an address of whereabouts.
const PODS: &str = r#"{"items": [{"status": {"phase": "Running"}, "metadata": {"namespace": "default", "name": "web-0",
"annotations": {"k8s.v1.cni.cncf.io/networks": "blue",
"k8s.v1.cni.cncf.io/network-status": "[{\"name\": \"default/blue\", \"ips\": [\"10.52.0.2\"]}]"}}}]}"#;

/// Made for one page.
pub(crate) struct Desk {
    pub(crate) cluster: Option<Cluster>,
    agent: Option<Worker>,
    pub(crate) checker: Option<Checker>,
    /// The container runtime of the node, if a page needs one.
    pub(crate) runtime: Option<Runtime>,
    pub(crate) binaries: Binaries,
    manifests: Manifests,
    folder: tempfile::TempDir,
}

impl Desk {
    pub(crate) fn new() -> Result<Desk> {
        let folder = tempfile::Builder::new().prefix("quorate-page-").tempdir()?;
        let desk = Desk {
            cluster: None,
            agent: None,
            checker: None,
            runtime: None,
            binaries: Binaries::find()?,
            manifests: Manifests::read(Path::new("../deploy/kustomize"))?,
            folder,
        };
        fs::create_dir_all(desk.here())?;
        fs::create_dir_all(desk.folder.path().join("bin"))?;
        symlink(fs::canonicalize("..")?, desk.folder.path().join("quorate"))?;
        fs::write(desk.folder.path().join("pods"), PODS)?;
        fs::write(desk.folder.path().join("machine-id"), "9f8c2d1e5b7a4c3f8e6d0a1b2c3d4e5f\n")?;
        for program in ["kubectl", "helm"] {
            desk.install(program, KUBECTL)?;
        }
        desk.install_programs()?;
        desk.set_environment()?;
        Ok(desk)
    }

    /// The folder in which the reader types.
    pub(crate) fn here(&self) -> PathBuf {
        self.folder.path().join("my-quorate")
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> Result<()> {
        if name == "kustomization.yaml" {
            self.manifests.check_overlay(text, &self.here())?;
        }
        fs::write(self.here().join(name), text).with_context(|| name.to_owned())
    }

    /// What the next `kubectl get` prints.
    pub(crate) fn kubectl_prints(&self, name: &str) -> Result<()> {
        let text = match name {
            "nodes" => "node/worker-17\nnode/worker-18\n".to_owned(),
            file => fs::read_to_string(self.here().join(file))?,
        };
        // An earlier section of the page may have installed the `kubectl` of a takeover.
        self.install("kubectl", KUBECTL)?;
        Ok(fs::write(self.folder.path().join("printed"), text)?)
    }

    /// From now on, `kubectl get pods` shows none.
    pub(crate) fn pods_end(&self) -> Result<()> {
        Ok(fs::write(self.folder.path().join("pods"), r#"{"items": []}"#)?)
    }

    /// The programs reach this cluster, and its certificates are in `quorate-certs`.
    pub(crate) fn connect(&mut self, cluster: Cluster) -> Result<()> {
        let certificates = self.here().join("quorate-certs");
        fs::create_dir_all(&certificates)?;
        for file in fs::read_dir(cluster.folder().join("certificates"))? {
            let file = file?;
            fs::copy(file.path(), certificates.join(file.file_name()))?;
        }
        self.cluster = Some(cluster);
        self.install_programs()
    }

    /// `quorate-agent` speaks of this agent's node.
    pub(crate) fn set_agent(&mut self, agent: Worker) -> Result<()> {
        self.agent = Some(agent);
        self.set_environment()
    }

    pub(crate) async fn agent_metrics(&self) -> Result<String> {
        let agent = self.agent.as_ref().context("no agent runs")?;
        Ok(http::get(&agent.http, "/metrics").await?.1)
    }

    pub(crate) fn run(&mut self, commands: &str) -> Result<()> {
        self.output_of(commands).map(drop)
    }

    /// Types these commands, and checks what they asked `kubectl` and `helm` for. Returns what the terminal shows.
    pub(crate) fn output_of(&mut self, commands: &str) -> Result<String> {
        let script = format!(
            "set -euo pipefail\nexec 2>&1\n. \"$DESK/environment\"\n{commands}\nwait\nexport -p >\"$DESK/environment\"\n"
        );
        let calls = self.folder.path().join("calls");
        fs::write(&calls, "")?;
        let output = Command::new("bash")
            .args(["-c", &script])
            .current_dir(self.here())
            .env_clear()
            .env("DESK", self.folder.path())
            .output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        ensure!(output.status.success(), "{}: {printed}", output.status);
        let calls = fs::read_to_string(calls)?;
        for call in calls.split("\n\n").filter(|call| !call.trim().is_empty()) {
            let words: Vec<&str> = call.lines().collect();
            let inner = self.manifests.check(&words, &self.here());
            let inner = inner.with_context(|| words.join(" "))?;
            self.check_options(&inner).with_context(|| words.join(" "))?;
        }
        Ok(printed.replace(&format!("{}/", self.here().display()), ""))
    }

    /// A command that runs inside a pod is not run: `--help` behind it refuses options that there are not.
    fn check_options(&self, command: &[String]) -> Result<()> {
        let Some((program, arguments)) = command.split_first() else { return Ok(()) };
        let output = Command::new(self.binaries.folder().join(program))
            .args(arguments)
            .arg("--help")
            .output()
            .with_context(|| format!("{program} is not a program of Quorate"))?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    pub(crate) fn install(&self, program: &str, script: &str) -> Result<()> {
        let path = self.folder.path().join("bin").join(program);
        fs::write(&path, script)?;
        Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o755))?)
    }

    /// The real programs, with what a reader has set elsewhere: addresses, and the settings of `quorate-0`.
    fn install_programs(&self) -> Result<()> {
        let (mut endpoints, mut settings) = (String::new(), String::new());
        if let Some(cluster) = &self.cluster {
            let all: Vec<String> = cluster.endpoints().iter().map(ToString::to_string).collect();
            endpoints = format!("export QUORATE_ENDPOINTS='{}'\n", all.join(","));
            for argument in cluster.arguments(0) {
                write!(settings, " '{argument}'")?;
            }
        }
        let folder = self.binaries.folder().display();
        self.install("quorate", &format!("#!/bin/sh\nexec '{folder}/quorate' \"$@\"\n"))?;
        self.install(
            "quorate-agent",
            &format!("#!/bin/sh\nexec '{folder}/quorate-agent' \"$@\"\n"),
        )?;
        let server = format!("#!/bin/sh\nexec '{folder}/quorate-server' \"$@\"{settings}\n");
        self.install("quorate-server", &server)?;
        let no_wait = "[ \"$1\" != takeover ] || set -- \"$@\" --wait 0s\n";
        // The ports of a page are those of no test, and its machine may be slow.
        let ctl = format!(
            "#!/bin/sh\n{endpoints}{no_wait}exec '{folder}/quoratectl' --timeout 30s \"$@\"\n"
        );
        self.install("quoratectl", &ctl)
    }

    fn set_environment(&self) -> Result<()> {
        let (folder, here) = (self.folder.path(), self.here());
        let mut variables = vec![
            ("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", folder.join("bin").display())),
            ("HOME", folder.display().to_string()),
            ("COLUMNS", "100".to_owned()),
            ("DESK", folder.display().to_string()),
            ("QUORATE_TLS_CA", here.join("quorate-certs/ca.crt").display().to_string()),
            ("QUORATE_TLS_CERT", here.join("quorate-certs/admin.crt").display().to_string()),
            ("QUORATE_TLS_KEY", here.join("quorate-certs/admin.key").display().to_string()),
            ("QUORATE_AGENT_CNI_BIN_DIR", folder.join("cni-bin").display().to_string()),
            ("QUORATE_AGENT_MACHINE_ID_FILE", folder.join("machine-id").display().to_string()),
        ];
        match &self.agent {
            Some(Worker { http, node, .. }) => variables.extend([
                ("QUORATE_AGENT_HTTP_LISTEN", http.clone()),
                ("QUORATE_AGENT_NODE_FILE", node.node_file().display().to_string()),
                ("QUORATE_AGENT_STATE_DIR", node.state().display().to_string()),
            ]),
            None => variables.push(("QUORATE_AGENT_HTTP_LISTEN", ports::reserve()?.to_string())),
        }
        let confined =
            agent::variables(folder)?.map(|(name, path)| (name, path.display().to_string()));
        let mut text = String::new();
        // The last value of a variable counts.
        for (name, value) in confined.into_iter().chain(variables) {
            writeln!(text, "export {name}='{value}'")?;
        }
        Ok(fs::write(folder.join("environment"), text)?)
    }
}
