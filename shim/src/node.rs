//! The node file: the name of this node, and the endpoints and certificates for the cluster. The agent writes it.
//!
//! What every call needs is here and not in the network configuration, because that may be nearly empty: Multus sends
//! such a DEL.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use quorate_client::{Endpoint, ParseError};
use quorate_netconf::config::servers;
use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_proto::v1;
use quorate_text::bounded;
use quorate_tls::Pem;
use serde::{Deserialize, Serialize};

use crate::statedir::{self, StateDir};
use crate::{durable, machine, node_copy};

/// Enough for a large bundle of CA certificates. A usual node file has a few kilobytes.
const MAX_BYTES: usize = 256 << 10;

/// The node file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeFile {
    /// Name of the Kubernetes cluster.
    pub cluster: String,
    /// Kubernetes name of the node, which may differ from the host name.
    pub node: String,
    /// Machine id. If empty, `/etc/machine-id` is used.
    #[serde(default)]
    pub machine_id: String,
    /// Earlier names of this node, under which it may still hold addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_names: Vec<Name>,
    /// The incarnation of the Quorate cluster that this node accepts; empty if it has not met one yet.
    #[serde(default)]
    pub incarnation: String,
    /// The replicas.
    pub endpoints: Vec<Endpoint>,
    /// Certificates of this node. Either these or `insecure` must be set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// Connect without TLS, which is allowed on loopback only.
    #[serde(default)]
    pub insecure: bool,
    /// The plugin's state folder: see [`crate::statedir`].
    #[serde(default = "default_state_dir")]
    pub state_dir: PathBuf,
    /// Time limit of an ADD. The network configuration may set another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_timeout_ms: Option<u64>,
    /// Time limit of a DEL. The network configuration may set another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub del_timeout_ms: Option<u64>,
}

/// The full name of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Name {
    /// Name of the Kubernetes cluster.
    pub cluster: String,
    /// Name of the node in that cluster.
    pub node: String,
}

impl Name {
    /// As a protobuf message.
    pub fn to_wire(&self) -> v1::Node {
        v1::Node { cluster: self.cluster.clone(), name: self.node.clone() }
    }
}

/// Certificates as PEM text. They are part of the node file, so that all are replaced at once, and because paths
/// would differ between mount namespaces.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tls {
    /// CA certificates that sign those of the replicas.
    pub ca: String,
    /// The node's certificate, followed by intermediate ones.
    pub certificate: String,
    /// The node's private key.
    pub key: String,
}

impl Tls {
    /// A TLS client with these certificates.
    ///
    /// # Errors
    /// If one of them is malformed or has expired.
    pub fn client(&self) -> Result<quorate_tls::Client, quorate_tls::Error> {
        let Tls { ca, certificate, key } = self;
        let pem = Pem::inline(Path::new("the node file"), ca, certificate, key);
        quorate_tls::Client::new(&pem)
    }
}

/// Leaves out the private key.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

fn default_state_dir() -> PathBuf {
    PathBuf::from(statedir::DEFAULT)
}

/// What is wrong with a node file.
#[derive(Debug, thiserror::Error)]
#[error("node file {}: {problem}", path.display())]
pub struct Error {
    /// Its path, in the mount namespace of this process.
    pub path: PathBuf,
    /// What is wrong.
    #[source]
    pub problem: Problem,
}

/// See [`Error`].
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// It cannot be read.
    #[error("{0} (as seen from the plugin's mount namespace)")]
    Unreadable(#[from] io::Error),
    /// It cannot be written.
    #[error("it cannot be written ({0}): make its folder writable")]
    Unwritable(#[source] io::Error),
    /// It is not valid JSON, or has a field of the wrong type.
    #[error("{0}")]
    Malformed(#[from] serde_json::Error),
    /// A certificate file that the network configuration names is unusable.
    #[error(transparent)]
    Certificates(#[from] quorate_tls::Error),
    /// A name is empty, too long or contains spaces.
    #[error("{0} must have 1 to {MAX_NAME_BYTES} characters and no spaces")]
    Name(&'static str),
    /// There are no endpoints.
    #[error("endpoints is empty: name at least one replica")]
    NoEndpoint,
    /// An endpoint is malformed.
    #[error(transparent)]
    Endpoint(#[from] ParseError),
    /// An endpoint has a host name. An ADD must not depend on a name service, and the plugin is a static
    /// binary, which cannot load the system's resolver.
    #[error("endpoint {0} has a host name, and the plugin does not use DNS: give the IP address")]
    HostName(String),
    /// Two endpoints have one name.
    #[error("two endpoints are named {0}: give each replica its own name")]
    DuplicateEndpoint(String),
    /// A remote endpoint without TLS.
    #[error(
        "endpoint {0} is not on loopback, so it needs TLS: set \"tls\" instead of \"insecure\""
    )]
    NotLoopback(String),
    /// Neither `tls` nor `insecure` is set.
    #[error(
        "tls is missing: set its ca, certificate and key. For replicas on loopback, \"insecure\": true is enough"
    )]
    NoTls,
    /// Both `tls` and `insecure` are set.
    #[error("both tls and \"insecure\": true are set: remove one of them")]
    Both,
    /// A certificate or key is not PEM text.
    #[error("tls.{0} is not PEM text: write the content of the file, not its path")]
    NotPem(&'static str),
    /// A relative path would depend on where the plugin is started.
    #[error("stateDir {0:?} is not an absolute path")]
    StateDir(PathBuf),
    /// A time limit is out of range.
    #[error("{field} is {value}: set 100 to 120000 milliseconds")]
    Timeout {
        /// Name of the field.
        field: &'static str,
        /// Its value.
        value: u64,
    },
}

/// What to do about an invalid node file.
pub(crate) const REWRITE: &str =
    "correct the node file, or restart the quorate agent to rewrite it";

impl Problem {
    /// What to do about it.
    pub fn remedy(&self) -> &'static str {
        match self {
            Problem::Unreadable(_) => "is the quorate agent running on this node?",
            Problem::Unwritable(_) => "make its folder writable",
            Problem::NotLoopback(_) | Problem::NoTls | Problem::Both => {
                "set \"tls\" in the node file, or for loopback \"insecure\""
            }
            Problem::Certificates(_) => "create the certificate file, or remove ipam.tls",
            Problem::HostName(_) => "write IP addresses instead of host names",
            Problem::Malformed(_)
            | Problem::Name(_)
            | Problem::NoEndpoint
            | Problem::Endpoint(_)
            | Problem::DuplicateEndpoint(_)
            | Problem::NotPem(_)
            | Problem::StateDir(_)
            | Problem::Timeout { .. } => REWRITE,
        }
    }
}

impl NodeFile {
    /// Reads and checks the file at that path.
    ///
    /// # Errors
    /// If it is missing, unreadable or invalid.
    pub fn read(path: &Path) -> Result<NodeFile, Error> {
        NodeFile::load(path).map_err(|problem| Error { path: path.to_owned(), problem })
    }

    fn load(path: &Path) -> Result<NodeFile, Problem> {
        let mut node = NodeFile::load_as_written(path)?;
        if node.machine_id.is_empty() && !node_copy::is_copy(&node, path) {
            // Without any machine id it stays empty, and matches no other machine.
            node.machine_id = machine::id::read().unwrap_or_default();
        }
        Ok(node)
    }

    /// Reads the file without adding a missing machine id.
    fn load_as_written(path: &Path) -> Result<NodeFile, Problem> {
        let mut node: NodeFile = serde_json::from_slice(&bounded::read(path, MAX_BYTES)?)?;
        node.check()?;
        node.machine_id = machine::id::known(&node.machine_id).unwrap_or_default().to_owned();
        Ok(node)
    }

    /// The machine id in the file itself; `None` if there is none, or the file cannot be read.
    pub fn written_machine_id(path: &Path) -> Option<String> {
        let node = NodeFile::load_as_written(path).ok()?;
        Some(node.machine_id).filter(|id| !id.is_empty())
    }

    /// Checks that all fields are valid and fit together.
    ///
    /// # Errors
    /// The first problem: names first, then endpoints, then the rest.
    pub fn check(&self) -> Result<(), Problem> {
        for (field, text) in [("cluster", &self.cluster), ("node", &self.node)] {
            if text.is_empty()
                || text.len() > MAX_NAME_BYTES
                || text.chars().any(|c| c.is_control() || c.is_whitespace())
            {
                return Err(Problem::Name(field));
            }
        }
        if self.endpoints.is_empty() {
            return Err(Problem::NoEndpoint);
        }
        for (position, endpoint) in self.endpoints.iter().enumerate() {
            endpoint.check()?;
            if servers::ip(endpoint).is_none() {
                return Err(Problem::HostName(endpoint.to_string()));
            }
            if self.endpoints[..position].iter().any(|other| other.name == endpoint.name) {
                return Err(Problem::DuplicateEndpoint(endpoint.name.clone()));
            }
        }
        self.check_tls()?;
        if !self.state_dir.is_absolute() {
            return Err(Problem::StateDir(self.state_dir.clone()));
        }
        let timeouts =
            [("addTimeoutMs", self.add_timeout_ms), ("delTimeoutMs", self.del_timeout_ms)];
        for (field, value) in timeouts {
            if let Some(value) = value
                && !(100..=120_000).contains(&value)
            {
                return Err(Problem::Timeout { field, value });
            }
        }
        Ok(())
    }

    /// Whether its certificate is the node's own, from an enrolment.
    pub fn is_enrolled(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.client().is_ok_and(|own| own.is_enrolled()))
    }

    fn check_tls(&self) -> Result<(), Problem> {
        match (&self.tls, self.insecure) {
            (None, false) => Err(Problem::NoTls),
            (Some(_), true) => Err(Problem::Both),
            (None, true) => match self.endpoints.iter().find(|endpoint| !endpoint.is_loopback()) {
                Some(endpoint) => Err(Problem::NotLoopback(endpoint.to_string())),
                None => Ok(()),
            },
            (Some(tls), false) => {
                let parts = [("ca", &tls.ca), ("certificate", &tls.certificate), ("key", &tls.key)];
                match parts.into_iter().find(|(_, text)| !text.contains("-----BEGIN ")) {
                    Some((part, _)) => Err(Problem::NotPem(part)),
                    None => Ok(()),
                }
            }
        }
    }

    /// Writes the file durably and replaces an earlier one. Only its owner can read it, because it contains a key.
    /// Runs that read it meanwhile see either the old or the new content.
    ///
    /// # Errors
    /// If it is invalid, or may not survive a power cut.
    pub fn write(&self, path: &Path) -> Result<(), Error> {
        self.save(path).map_err(|problem| Error { path: path.to_owned(), problem })
    }

    fn save(&self, path: &Path) -> Result<(), Problem> {
        self.check()?;
        let mut bytes = serde_json::to_vec_pretty(self)?;
        bytes.push(b'\n');
        let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(Problem::Unwritable(io::ErrorKind::InvalidInput.into()));
        };
        let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
        durable::write_bytes(folder, name, &bytes).map_err(Problem::Unwritable)
    }

    /// The node's full name as a protobuf message.
    pub fn identity(&self) -> v1::Node {
        v1::Node { cluster: self.cluster.clone(), name: self.node.clone() }
    }

    /// The plugin's state folder.
    pub fn state(&self) -> StateDir {
        StateDir::new(&self.state_dir)
    }

    /// Time limit of an ADD, if set.
    pub fn add_timeout(&self) -> Option<Duration> {
        self.add_timeout_ms.map(Duration::from_millis)
    }

    /// Time limit of a DEL, if set.
    pub fn del_timeout(&self) -> Option<Duration> {
        self.del_timeout_ms.map(Duration::from_millis)
    }
}

#[cfg(test)]
mod tests {
    use super::{NodeFile, Tls};
    use quorate_netconf::config::servers::{Servers, TlsFiles};
    use serde_json::{Value, json};

    fn load(change: impl FnOnce(&mut Value)) -> Result<NodeFile, String> {
        let mut value = json!({
            "cluster": "c", "node": "n", "insecure": true, "someday": {},
            "endpoints": [{"name": "q-1", "address": "127.0.0.1:7400"},
                          {"name": "q-2", "address": "[::1]:7400"}],
        });
        change(&mut value);
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("node.json");
        std::fs::write(&path, value.to_string()).unwrap();
        NodeFile::read(&path).map_err(|error| error.to_string())
    }

    fn tls(text: &str) -> Value {
        json!({"ca": text, "certificate": text, "key": text})
    }

    #[test]
    fn with_tls_servers_may_be_remote() {
        let node = load(|v| {
            v["endpoints"][0]["address"] = json!("10.0.0.1:7400");
            v["endpoints"][1]["address"] = json!("[fd00::2]:7400");
            v["insecure"] = json!(false);
            v["tls"] = tls("-----BEGIN SECRET-----");
        });
        let node = node.unwrap();
        assert!(!format!("{:?}", node.tls.as_ref().unwrap()).contains("key"));
    }

    #[test]
    fn a_configuration_may_name_other_servers_and_certificates() {
        let path = std::path::Path::new("/node.json");
        let endpoints = vec!["q-9=10.0.0.9:7600".parse().unwrap()];
        let far = Servers { endpoints, tls: None };
        let text = load(|_| ()).unwrap().with(&far, path).unwrap_err().to_string();
        assert!(text.contains("not on loopback"), "{text}");
        assert_eq!(
            load(|_| ()).unwrap().with(&Servers::default(), path).unwrap(),
            load(|_| ()).unwrap()
        );
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pem");
        std::fs::write(&file, "-----BEGIN X-----").unwrap();
        let files = |key| TlsFiles { ca: file.clone(), certificate: file.clone(), key };
        let both = Servers { tls: Some(files(file.clone())), ..far.clone() };
        let node = load(|_| ()).unwrap().with(&both, path).unwrap();
        assert_eq!((node.endpoints[0].name.as_str(), node.insecure), ("q-9", false));
        assert_eq!(node.tls.unwrap().key, "-----BEGIN X-----");
        let lost = Servers { tls: Some(files("/no/key".into())), ..far };
        let text = load(|_| ()).unwrap().with(&lost, path).unwrap_err().to_string();
        assert!(text.contains("/no/key"), "{text}");
    }

    #[test]
    fn only_the_owner_can_read_the_written_file() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("quorate.d/node.json");
        let mut node = load(|v| v["addTimeoutMs"] = json!(500)).unwrap();
        node.write(&path).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        node.insecure = false;
        let pem = || "-----BEGIN X-----".to_owned();
        node.tls = Some(Tls { ca: pem(), certificate: pem(), key: pem() });
        node.write(&path).unwrap();
        assert_eq!(NodeFile::read(&path).unwrap(), node);
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let names = std::fs::read_dir(path.parent().unwrap()).unwrap();
        assert_eq!(names.count(), 1);
        node.tls = None;
        assert!(node.write(&path).unwrap_err().to_string().contains("tls is missing"));
        assert!(NodeFile::read(&path).unwrap().tls.is_some(), "the good one stays");
        std::fs::remove_file(&path).unwrap();
        std::fs::create_dir(&path).unwrap();
        node.insecure = true;
        assert!(node.write(&path).unwrap_err().to_string().contains("cannot be written"));
    }

    #[test]
    fn each_error_is_named() {
        let node = load(|_| ()).unwrap();
        assert_eq!(node.state_dir.to_str(), Some("/var/lib/cni/quorate"));
        assert_eq!(node.identity().name, "n");
        type Change = fn(&mut Value);
        let faults: [(&str, Change); 13] = [
            ("cluster must have", |v| v["cluster"] = json!("")),
            ("missing field `node`", |v| drop(v.as_object_mut().unwrap().remove("node"))),
            ("endpoints is empty", |v| v["endpoints"] = json!([])),
            ("has no port", |v| v["endpoints"][0]["address"] = json!("127.0.0.1")),
            ("has a host name", |v| v["endpoints"][1]["address"] = json!("localhost:7400")),
            ("two endpoints are named q-1", |v| v["endpoints"][1]["name"] = json!("q-1")),
            ("not on loopback", |v| v["endpoints"][1]["address"] = json!("10.0.0.1:7400")),
            ("\"insecure\": true", |v| v["insecure"] = json!(false)),
            ("both tls and", |v| v["tls"] = tls("x")),
            ("tls.ca is not PEM", |v| {
                v["insecure"] = json!(false);
                v["tls"] = tls("x");
            }),
            ("missing field `key`", |v| v["tls"] = json!({"ca": "", "certificate": ""})),
            ("is not an absolute path", |v| v["stateDir"] = json!("state")),
            ("addTimeoutMs is 5:", |v| v["addTimeoutMs"] = json!(5)),
        ];
        for (expected, change) in faults {
            let text = load(change).unwrap_err();
            assert!(text.contains(expected), "{expected}: {text}");
            assert!(text.starts_with("node file /"), "{text}");
        }
    }
}
