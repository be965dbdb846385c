//! Parses what `kubectl get -o json` prints. Each object is reduced to a few fields while it is read,
//! so memory grows with the number of pods and not with their size.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead as _, BufReader, Read};

use quorate_proto::identity::{Identity, Origin};
use quorate_shim::config::address::{parse_cidr, parse_ip};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::pool::StoredEntry;
use super::stream::Decoder;
use super::{Definition, IpPool, IpReservation, Phase, Pod, pod};

/// Longest name of an object in Kubernetes.
const MAX_NAME: usize = 253;

/// The name and version of an object. It is displayed as `NAMESPACE/NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Meta {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) resource_version: String,
}

impl fmt::Display for Meta {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

/// An object of Kubernetes.
#[derive(Deserialize)]
#[serde(try_from = "RawObject")]
pub(super) enum Object {
    List(Vec<Object>),
    Definition(Box<Definition>),
    Pool(Box<IpPool>),
    Reservation(Box<IpReservation>),
    Pod(Box<Pod>),
    Other,
}

/// Parses one or more JSON documents.
pub(super) fn parse(source: impl Read) -> io::Result<Vec<Object>> {
    let refuse = |problem: &str| {
        io::Error::other(format!("{problem}. Give what `kubectl get KINDS -A -o json` prints"))
    };
    let mut text = BufReader::new(Decoder::new(source)?);
    match text.fill_buf()?.trim_ascii_start() {
        [b'{', ..] => {}
        [] => return Err(refuse("it is empty")),
        [0x1f, 0x8b, ..] => return Err(refuse("it is compressed")),
        _ => return Err(refuse("it does not begin with a JSON object, and YAML is not read")),
    }
    let objects = serde_json::Deserializer::from_reader(text).into_iter();
    objects.collect::<Result<_, _>>().map_err(|error| match error {
        error if error.is_io() => error.into(),
        error if error.is_eof() => refuse(&format!("it is cut off in line {}", error.line())),
        error => refuse(&error.to_string()),
    })
}

/// Reads `null` as an empty value, as Go does.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    source: D,
) -> Result<T, D::Error> {
    Option::deserialize(source).map(Option::unwrap_or_default)
}

/// The fields of all kinds together, because `kind` may come last.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "an object of Kubernetes")]
struct RawObject {
    api_version: String,
    kind: String,
    items: Option<Vec<Object>>,
    metadata: RawMetadata,
    #[serde(deserialize_with = "or_default")]
    spec: RawSpec,
    #[serde(deserialize_with = "or_default")]
    status: RawStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "metadata")]
struct RawMetadata {
    namespace: Option<String>,
    name: String,
    uid: String,
    resource_version: String,
    deletion_timestamp: Option<IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    annotations: Annotations,
}

#[derive(Default, Deserialize)]
#[serde(expecting = "annotations")]
struct Annotations {
    #[serde(rename = "k8s.v1.cni.cncf.io/network-status")]
    status: Option<String>,
    #[serde(rename = "k8s.v1.cni.cncf.io/networks-status")]
    old_status: Option<String>,
    #[serde(rename = "kubevirt.io/domain")]
    machine: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", expecting = "a spec")]
struct RawSpec {
    /// Other kinds have an object here.
    config: Value,
    range: String,
    #[serde(deserialize_with = "or_default")]
    allocations: BTreeMap<String, StoredEntry>,
    podref: String,
    #[serde(deserialize_with = "or_default")]
    node_name: String,
    #[serde(deserialize_with = "or_default")]
    host_network: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, expecting = "a status")]
struct RawStatus {
    phase: String,
    #[serde(rename = "podIPs", deserialize_with = "or_default")]
    ips: Vec<Value>,
}

impl TryFrom<RawObject> for Object {
    type Error = String;

    fn try_from(raw: RawObject) -> Result<Object, String> {
        if let Some(items) = raw.items {
            return Ok(Object::List(items));
        }
        if raw.metadata.name.len() > MAX_NAME {
            return Err(format!("an object has a name of more than {MAX_NAME} bytes"));
        }
        let meta = Meta {
            namespace: raw.metadata.namespace.as_deref().unwrap_or("default").to_owned(),
            name: raw.metadata.name.clone(),
            resource_version: raw.metadata.resource_version.clone(),
        };
        // Calico and others have a kind IPPool too.
        let of_whereabouts =
            raw.api_version.is_empty() || raw.api_version.starts_with("whereabouts.cni.cncf.io/");
        Ok(match raw.kind.as_str() {
            "" => return Err("an object has no `kind`".to_owned()),
            "NetworkAttachmentDefinition" => {
                let config = raw.spec.config.as_str().unwrap_or_default().to_owned();
                Object::Definition(Box::new(Definition::new(meta, config)))
            }
            "IPPool" if of_whereabouts => {
                let range = parse_cidr(&raw.spec.range)
                    .ok_or_else(|| format!("spec.range of IPPool {meta} is not a CIDR"))?;
                Object::Pool(Box::new(IpPool::new(meta, range, raw.spec.allocations)))
            }
            "OverlappingRangeIPReservation" => Object::Reservation(Box::new(IpReservation {
                meta,
                // The inventory sets these two, since it knows the networks.
                network_name: String::new(),
                address: None,
                pod: raw.spec.podref,
            })),
            "Pod" => Object::Pod(Box::new(raw.into_pod(meta))),
            _ => Object::Other,
        })
    }
}

impl RawObject {
    fn into_pod(self, meta: Meta) -> Pod {
        let Annotations { status, old_status, machine } = self.metadata.annotations;
        let identity = Identity::of(&meta.name, None);
        let status = status.or(old_status).unwrap_or_default();
        Pod {
            uid: self.metadata.uid,
            node: self.spec.node_name,
            phase: match self.status.phase.as_str() {
                "Pending" => Phase::Starting,
                "Succeeded" | "Failed" => Phase::Finished,
                _ => Phase::Running,
            },
            terminating: self.metadata.deletion_timestamp.is_some(),
            host_network: self.spec.host_network,
            machine: match identity.origin {
                Origin::VirtualMachine => Some(identity.name.to_owned()),
                Origin::CutName => machine,
                _ => None,
            },
            interfaces: pod::interfaces(&meta.namespace, &status),
            ips: self.status.ips.iter().filter_map(|one| parse_ip(one["ip"].as_str()?)).collect(),
            meta,
        }
    }
}
