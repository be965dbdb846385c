//! Parses objects of Kubernetes, from JSON or YAML. Each object is reduced to a few fields while it is read,
//! so memory grows with the number of pods and not with their size.

use std::fmt;
use std::io::{self, BufReader, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;
use quorate_netconf::config::address::{parse_cidr, parse_ip};
use quorate_proto::identity::{Identity, Origin};
use quorate_text::words::excerpt;
use quorate_text::{encoding, yaml};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::lenient::{Fields, Text};
use super::object_limit::{ObjectLimit, end_object};
use super::pool::StoredEntries;
use super::{Definition, IpPool, IpReservation, Meta, Phase, Pod, pod};

/// Largest file in MiB.
pub(crate) const MAX_MIB: u64 = 4 << 10;
/// Most objects of a file. A Kubernetes cluster has at most 150,000 pods.
const MAX_OBJECTS: usize = 2_000_000;
/// Longest name of an object in Kubernetes.
const MAX_NAME: usize = 253;
/// The API group of whereabouts.
const WHEREABOUTS: &str = "whereabouts.cni.cncf.io";
const NO_KIND: &str = "an object has no `kind`";

/// An object of Kubernetes.
pub(crate) enum Object {
    Definition(Box<Definition>),
    Pool(Box<IpPool>),
    Reservation(Box<IpReservation>),
    Pod(Box<Pod>),
    /// The end of a list of which the API server has further pages.
    PageEnd,
}

/// Parses what kubectl prints with `-o json`.
pub(super) fn parse_json(source: impl Read) -> io::Result<Vec<Object>> {
    let documents =
        serde_json::Deserializer::from_reader(BufReader::new(ObjectLimit::new(source))).into_iter();
    collect(documents.map(|document| {
        document.map_err(|error| match error {
            error if error.is_io() => error.into(),
            error if error.is_eof() => refusal(&format!("it is cut off in line {}", error.line())),
            error => refusal(&error.to_string()),
        })
    }))
}

/// Parses one or more documents of JSON or YAML.
pub(super) fn parse(source: impl Read) -> io::Result<Vec<Object>> {
    let mut decoded =
        DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source);
    let mut start = Vec::new();
    decoded.by_ref().take(64 << 10).read_to_end(&mut start)?;
    let text = BufReader::with_capacity(64 << 10, start.chain(decoded));
    if let Err(error @ (encoding::Error::Compressed | encoding::Error::NotText)) =
        encoding::text(&start)
    {
        return Err(io::Error::other(error));
    }
    match start.trim_ascii_start() {
        [] => Err(refusal("it is empty")),
        [b'{' | b'[', ..] => parse_json(text),
        _ => collect(
            yaml::stream(&mut ObjectLimit::new(text))
                .map(|it| it.map_err(|it| refusal(&it.to_string()))),
        ),
    }
}

fn refusal(problem: &str) -> io::Error {
    let problem = excerpt(problem, 300);
    io::Error::other(format!("{problem}. Give what `kubectl get KINDS -A -o json` prints"))
}

fn collect(documents: impl Iterator<Item = io::Result<Found>>) -> io::Result<Vec<Object>> {
    let mut all = Found::default();
    for document in documents {
        all.append(document?).map_err(io::Error::other)?;
        if !all.kindless.is_empty() {
            return Err(refusal(NO_KIND));
        }
    }
    Ok(all.objects)
}

/// What an object, or a list of objects, contains.
#[derive(Default)]
struct Found {
    objects: Vec<Object>,
    /// The API server leaves the kind out of the items of a list. That of the list may follow them.
    kindless: Vec<RawObject>,
}

impl Found {
    fn append(&mut self, mut other: Found) -> Result<(), String> {
        self.objects.append(&mut other.objects);
        self.kindless.append(&mut other.kindless);
        if self.objects.len() + self.kindless.len() > MAX_OBJECTS {
            return Err(format!("it has more than {MAX_OBJECTS} objects"));
        }
        Ok(())
    }

    fn add(&mut self, mut raw: RawObject) -> Result<(), String> {
        end_object();
        let kind = raw.kind.0.strip_suffix("List").or(raw.kind.0.is_empty().then_some(""));
        if let Some((kind, mut items)) = kind.zip(raw.items.take()) {
            for item in std::mem::take(&mut items.kindless) {
                let api_version = Text(raw.api_version.0.clone());
                items.add(RawObject { kind: Text(kind.to_owned()), api_version, ..item })?;
            }
            let has_more = !raw.metadata.0.r#continue.0.is_empty();
            items.objects.extend(has_more.then_some(Object::PageEnd));
            self.append(items)
        } else if !raw.kind.0.is_empty() {
            self.objects.extend(raw.into_object()?);
            Ok(())
        } else if raw.metadata.0.name.0.is_empty() {
            Err(NO_KIND.to_owned())
        } else {
            self.kindless.push(raw);
            Ok(())
        }
    }
}

impl<'de> Deserialize<'de> for Found {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Found, D::Error> {
        source.deserialize_any(Found::default())
    }
}

impl<'de> Visitor<'de> for Found {
    type Value = Found;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object of Kubernetes")
    }

    fn visit_str<E: Error>(self, _text: &str) -> Result<Found, E> {
        Err(E::custom("it has a text where an object of Kubernetes should be"))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, fields: A) -> Result<Found, A::Error> {
        let raw = RawObject::deserialize(MapAccessDeserializer::new(fields))?;
        self.add(raw).map_err(Error::custom)?;
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Found, A::Error> {
        while let Some(item) = items.next_element()? {
            self.append(item).map_err(Error::custom)?;
        }
        Ok(self)
    }
}

/// The fields of all kinds together, because `kind` may come last. Other kinds have other types under the same keys.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RawObject {
    api_version: Text,
    kind: Text,
    items: Option<Found>,
    metadata: Fields<RawMetadata>,
    spec: Fields<RawSpec>,
    status: Fields<RawStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RawMetadata {
    namespace: Option<Text>,
    name: Text,
    uid: Text,
    resource_version: Text,
    deletion_timestamp: Text,
    r#continue: Text,
    annotations: Fields<Annotations>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Annotations {
    #[serde(rename = "k8s.v1.cni.cncf.io/networks")]
    wanted: Text,
    #[serde(rename = "k8s.v1.cni.cncf.io/network-status")]
    status: Option<Text>,
    #[serde(rename = "k8s.v1.cni.cncf.io/networks-status")]
    old_status: Option<Text>,
    #[serde(rename = "kubevirt.io/domain")]
    machine: Option<Text>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RawSpec {
    config: Text,
    range: Text,
    allocations: Fields<StoredEntries>,
    podref: Text,
    node_name: Text,
    host_network: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawStatus {
    phase: Text,
    #[serde(rename = "podIPs")]
    ips: Value,
}

impl RawObject {
    /// `None` if it is of another kind.
    fn into_object(self) -> Result<Option<Object>, String> {
        let RawMetadata { namespace, name, resource_version, .. } = &self.metadata.0;
        let is_long = name.0.len() > MAX_NAME;
        let meta = Meta {
            namespace: namespace.as_ref().map_or("default", |it| &it.0).to_owned(),
            name: name.0.clone(),
            resource_version: resource_version.0.clone(),
        };
        // Calico, Spiderpool and others have a kind IPPool too.
        let (version, spec) = (&self.api_version.0, &self.spec.0);
        let is_of = |group: &str| version.is_empty() || version.split('/').next() == Some(group);
        let object = match self.kind.0.as_str() {
            "NetworkAttachmentDefinition" if is_of("k8s.cni.cncf.io") => {
                Object::Definition(Box::new(Definition::new(meta, self.spec.0.config.0)))
            }
            "IPPool" if is_of(WHEREABOUTS) => {
                let range = parse_cidr(&spec.range.0)
                    .ok_or_else(|| format!("spec.range of IPPool {meta} is not a CIDR"))?;
                Object::Pool(Box::new(IpPool::new(meta, range, self.spec.0.allocations.0)))
            }
            "OverlappingRangeIPReservation" if is_of(WHEREABOUTS) => {
                Object::Reservation(Box::new(IpReservation {
                    meta,
                    // The inventory sets these two, since it knows the networks.
                    network_name: String::new(),
                    address: None,
                    pod: self.spec.0.podref.0,
                }))
            }
            "Pod" if is_of("v1") => {
                Object::Pod(Box::new(into_pod(meta, self.metadata.0, self.spec.0, &self.status.0)))
            }
            _ => return Ok(None),
        };
        if is_long {
            return Err(format!("an object has a name of more than {MAX_NAME} bytes"));
        }
        Ok(Some(object))
    }
}

fn into_pod(meta: Meta, metadata: RawMetadata, spec: RawSpec, status: &RawStatus) -> Pod {
    let Annotations { wanted, status: shown, old_status, machine } = metadata.annotations.0;
    let identity = Identity::of(&meta.name, None);
    let interfaces = pod::interfaces(&meta.namespace, &shown.or(old_status).unwrap_or_default().0);
    let ips = status.ips.as_array().into_iter().flatten();
    Pod {
        uid: metadata.uid.0,
        node: spec.node_name.0,
        phase: match status.phase.0.as_str() {
            "Pending" => Phase::Starting,
            "Succeeded" | "Failed" => Phase::Finished,
            _ => Phase::Running,
        },
        terminating: !metadata.deletion_timestamp.0.is_empty(),
        host_network: spec.host_network.0 == "true",
        machine: match identity.origin {
            Origin::VirtualMachine => Some(identity.name.to_owned()),
            Origin::CutName => machine.map(|name| name.0),
            _ => None,
        },
        hidden: pod::hidden(&meta.namespace, &wanted.0, &interfaces),
        interfaces,
        ips: ips.filter_map(|one| parse_ip(one["ip"].as_str()?)).collect(),
        meta,
    }
}
