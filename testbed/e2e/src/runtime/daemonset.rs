//! The agent in a pod that is made from the DaemonSet's manifest, by the same CRI calls that kubelet makes.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use quorate_client::Endpoint;
use quorate_cri::v1::security_profile::ProfileType;
use quorate_cri::v1::{
    Capability, ContainerConfig, ContainerMetadata, ImageSpec, Int64Value, KeyValue,
    LinuxContainerConfig, LinuxContainerSecurityContext, LinuxSandboxSecurityContext, Mount,
    MountPropagation, NamespaceMode, NamespaceOption, PodSandboxConfig, SecurityProfile,
};
use quorate_testbed::certificates::Files;
use serde_json::Value;

use super::agent;
use super::images::BUSYBOX;
use super::machine::Machine;
use super::pod::Pod;

const MANIFEST: &str = include_str!("../../../../deploy/kustomize/base/agent.yaml");
/// The log of the agent's container, in the machine's folder of logs.
pub(crate) const LOG: &str = "agent-pod.log";
/// The folder of the binaries in the image.
const BIN: &str = "/usr/local/bin";

/// The manifest.
pub(crate) struct DaemonSet {
    pod: Value,
}

impl DaemonSet {
    /// Reads the manifest of this repository.
    ///
    /// # Errors
    /// It does not describe a pod with one container.
    pub(crate) fn read() -> Result<DaemonSet> {
        let manifest: Value = serde_saphyr::from_str(MANIFEST)?;
        let pod = manifest["spec"]["template"]["spec"].clone();
        ensure!(
            pod["containers"].as_array().is_some_and(|all| all.len() == 1),
            "the pod must have one container"
        );
        Ok(DaemonSet { pod })
    }

    fn container(&self) -> &Value {
        &self.pod["containers"][0]
    }

    /// The configuration of the pod's sandbox on a machine.
    ///
    /// # Errors
    /// The pod is not in the node's network.
    pub(crate) fn sandbox(&self, machine: &Machine, pod: &Pod) -> Result<PodSandboxConfig> {
        ensure!(self.pod["hostNetwork"] == true, "the agent has to be in the node's network");
        let mut config = pod.config();
        config.log_directory = machine.folder().join("log").display().to_string();
        // It has the host name of the node.
        config.hostname.clear();
        let linux = config.linux.get_or_insert_default();
        linux.security_context = Some(LinuxSandboxSecurityContext {
            namespace_options: Some(on_the_node()),
            ..LinuxSandboxSecurityContext::default()
        });
        Ok(config)
    }

    /// The configuration of the agent's container on a machine, with the certificate as its secret, the binaries in the
    /// folder `binaries`, and short intervals.
    ///
    /// # Errors
    /// This code does not support something in the manifest, or the file system refuses.
    pub(crate) fn container_on(
        &self,
        machine: &Machine,
        binaries: &Path,
        endpoints: &[Endpoint],
        certificate: &Files,
        attempt: u32,
    ) -> Result<ContainerConfig> {
        let mut mounts = self.mounts(machine, &secret(machine, certificate)?)?;
        // In place of the image: the libraries of this system, and the binaries.
        for (container, host) in [
            ("/usr/lib", Path::new("/usr/lib")),
            ("/usr/lib64", Path::new("/usr/lib64")),
            (BIN, binaries),
        ] {
            if host.exists() {
                mounts.push(read_only(container, host));
            }
        }
        let args = strings(&self.container()["args"]);
        Ok(ContainerConfig {
            metadata: Some(ContainerMetadata { name: "agent".to_owned(), attempt }),
            image: Some(ImageSpec { image: BUSYBOX.to_owned(), ..ImageSpec::default() }),
            command: vec![format!("{BIN}/quorate-agent")],
            args: [args, agent::short_intervals()].concat(),
            envs: self.environment(machine, endpoints)?,
            mounts,
            log_path: LOG.to_owned(),
            linux: Some(LinuxContainerConfig {
                security_context: Some(self.security()?),
                ..LinuxContainerConfig::default()
            }),
            ..ContainerConfig::default()
        })
    }

    /// The environment variables from the downward API, and those that Kubernetes sets for the services of the
    /// replicas.
    fn environment(&self, machine: &Machine, endpoints: &[Endpoint]) -> Result<Vec<KeyValue>> {
        let mut all = Vec::new();
        for variable in self.container()["env"].as_array().into_iter().flatten() {
            let field = &variable["valueFrom"]["fieldRef"]["fieldPath"];
            ensure!(field == "spec.nodeName", "variables from {field} are not supported");
            all.push((text(&variable["name"])?, machine.name().to_owned()));
        }
        ensure!(
            self.pod["enableServiceLinks"] == true,
            "the agent needs the variables of services"
        );
        for endpoint in endpoints {
            let service = endpoint.name.to_uppercase().replace('-', "_");
            let (host, port) = endpoint.address.rsplit_once(':').context("no port")?;
            all.push((format!("{service}_SERVICE_HOST"), host.to_owned()));
            all.push((format!("{service}_SERVICE_PORT_GRPC"), port.to_owned()));
        }
        Ok(all.into_iter().map(|(key, value)| KeyValue { key, value }).collect())
    }

    fn mounts(&self, machine: &Machine, secret: &Path) -> Result<Vec<Mount>> {
        let volumes = self.pod["volumes"].as_array().context("no volumes")?;
        let mut mounts = Vec::new();
        for mount in self.container()["volumeMounts"].as_array().context("no mounts")? {
            let name = &mount["name"];
            let volume = volumes.iter().find(|volume| volume["name"] == *name);
            let volume = volume.with_context(|| format!("no volume {name}"))?;
            let host = match (&volume["hostPath"], &volume["secret"]) {
                (Value::Null, Value::Object(_)) => secret.display().to_string(),
                (host, Value::Null) => text(&host["path"])?,
                _ => bail!("volume {name} is neither a host path nor a secret"),
            };
            if volume["hostPath"]["type"] == "DirectoryOrCreate" {
                machine.output("mkdir", &["-p", &host])?;
            }
            let propagation = match mount["mountPropagation"].as_str() {
                None | Some("None") => MountPropagation::PropagationPrivate,
                Some("HostToContainer") => MountPropagation::PropagationHostToContainer,
                Some(other) => bail!("mount propagation {other} is not supported"),
            };
            mounts.push(Mount {
                container_path: text(&mount["mountPath"])?,
                host_path: host,
                readonly: mount["readOnly"] == true,
                propagation: propagation.into(),
                ..Mount::default()
            });
        }
        Ok(mounts)
    }

    fn security(&self) -> Result<LinuxContainerSecurityContext> {
        let (of_pod, of_container) =
            (&self.pod["securityContext"], &self.container()["securityContext"]);
        let id = |value: &Value| value.as_i64().map(|value| Int64Value { value });
        ensure!(
            of_pod["seccompProfile"]["type"] == "RuntimeDefault",
            "the seccomp profile has to be RuntimeDefault"
        );
        let (drop_capabilities, add_capabilities) = (
            strings(&of_container["capabilities"]["drop"]),
            strings(&of_container["capabilities"]["add"]),
        );
        Ok(LinuxContainerSecurityContext {
            capabilities: Some(Capability {
                drop_capabilities,
                add_capabilities,
                ..Capability::default()
            }),
            namespace_options: Some(on_the_node()),
            run_as_user: id(&of_pod["runAsUser"]),
            run_as_group: id(&of_pod["runAsGroup"]),
            readonly_rootfs: of_container["readOnlyRootFilesystem"] == true,
            no_new_privs: of_container["allowPrivilegeEscalation"] == false,
            seccomp: Some(SecurityProfile {
                profile_type: ProfileType::RuntimeDefault.into(),
                ..SecurityProfile::default()
            }),
            ..LinuxContainerSecurityContext::default()
        })
    }
}

/// The node's network namespace, and an own process namespace.
fn on_the_node() -> NamespaceOption {
    NamespaceOption {
        network: NamespaceMode::Node.into(),
        pid: NamespaceMode::Container.into(),
        ..NamespaceOption::default()
    }
}

/// Writes the secret with the node's certificate, as kubelet mounts it.
fn secret(machine: &Machine, certificate: &Files) -> Result<std::path::PathBuf> {
    let folder = machine.folder().join("secret");
    std::fs::create_dir_all(&folder)?;
    for (from, name) in [
        (&certificate.ca, "ca.crt"),
        (&certificate.certificate, "tls.crt"),
        (&certificate.key, "tls.key"),
    ] {
        std::fs::copy(from, folder.join(name))?;
    }
    Ok(folder)
}

fn read_only(container: &str, host: &Path) -> Mount {
    Mount {
        container_path: container.to_owned(),
        host_path: host.display().to_string(),
        readonly: true,
        ..Mount::default()
    }
}

fn text(value: &Value) -> Result<String> {
    Ok(value.as_str().with_context(|| format!("{value} is not a string"))?.to_owned())
}

fn strings(value: &Value) -> Vec<String> {
    let all = value.as_array().into_iter().flatten();
    all.filter_map(|one| one.as_str().map(str::to_owned)).collect()
}
