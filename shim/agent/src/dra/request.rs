//! The requests of DRANET. Its release 1.4.0 names a claim by `claim_uid`; later ones send the whole ResourceClaim as `claim`.
//!
//! Other fields are ignored. Go writes null for what is unset, so each field is optional.

use ipnet::IpNet;
use quorate_netconf::cni::device::ifname;
use quorate_netconf::cni::env::is_identifier;
use quorate_netconf::config::error::cut;
use quorate_proto::limits::{MAX_NAME_BYTES, MAX_SLOTS};
use quorate_proto::v1;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::CallFailure;

#[derive(Default, Deserialize)]
struct Body {
    device: Option<Named>,
    config: Option<Config>,
    claim_uid: Option<String>,
    claim: Option<ResourceClaim>,
}

/// A device, the metadata of a claim, or its consumer.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Named {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource: Option<String>,
    api_group: Option<String>,
}

#[derive(Default, Deserialize)]
struct Config {
    profile: Option<String>,
    interface: Option<Interface>,
}

/// Its `name` is not read: DRANET fills that in between the request and the release.
#[derive(Default, Deserialize)]
struct Interface {
    addresses: Option<Vec<String>>,
    dhcp: Option<bool>,
    /// `Static`, `DHCP` or `Unnumbered`. It replaces `dhcp` after DRANET 1.4.0.
    addressing: Option<String>,
    vrf: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
struct ResourceClaim {
    metadata: Option<Named>,
    status: Option<ClaimStatus>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClaimStatus {
    reserved_for: Option<Vec<Named>>,
}

/// A device of a claim, by the names that its attachment has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Device {
    /// The container id.
    pub(super) claim_uid: String,
    pub(super) ifname: String,
}

/// A request for addresses.
#[derive(Debug)]
pub(super) struct Preparation {
    pub(super) device: Device,
    pub(super) profile: String,
    /// Empty with `claim_uid`.
    pub(super) claim_name: String,
    /// `None` with `claim_uid`.
    pub(super) pod: Option<v1::Pod>,
    /// The addresses in the claim's configuration, each also as it is written there.
    pub(super) requested: Vec<(IpNet, String)>,
    /// Whether the interface joins a VRF.
    pub(super) has_vrf: bool,
}

/// A release.
#[derive(Debug)]
pub(super) struct Unpreparation {
    pub(super) device: Device,
    /// `None` if the request names no profile that could have given addresses.
    pub(super) profile: Option<String>,
}

impl Preparation {
    pub(super) fn parse(bytes: &[u8]) -> Result<Preparation, CallFailure> {
        let body = Body::parse(bytes)?;
        let device = body.device()?;
        let Config { profile, interface } = body.config.unwrap_or_default();
        let profile = required("config.profile", profile.as_ref())?.to_owned();
        let Interface { addresses, dhcp, addressing, vrf } = interface.unwrap_or_default();
        if dhcp == Some(true) {
            let message = "DHCP would replace the address of the profile: remove interface.dhcp or profile from the claim";
            return Err(CallFailure::bad_request(message));
        }
        if let Some(mode) =
            addressing.filter(|it| !it.is_empty() && !it.eq_ignore_ascii_case("static"))
        {
            return Err(CallFailure::bad_request(format!(
                "interface.addressing {:?} does not use the address of a profile: remove it or profile from the claim",
                cut(&mode)
            )));
        }
        let (claim_name, pod) = body.claim.map(ResourceClaim::names).transpose()?.unzip();
        Ok(Preparation {
            device,
            profile,
            claim_name: claim_name.unwrap_or_default(),
            pod,
            requested: requested(addresses.unwrap_or_default())?,
            has_vrf: vrf.is_some(),
        })
    }
}

impl Unpreparation {
    pub(super) fn parse(bytes: &[u8]) -> Result<Unpreparation, CallFailure> {
        let body = Body::parse(bytes)?;
        let device = body.device()?;
        let profile = body.config.and_then(|config| config.profile);
        Ok(Unpreparation { device, profile: name("config.profile", profile.as_ref()).ok() })
    }
}

impl Body {
    fn parse(bytes: &[u8]) -> Result<Body, CallFailure> {
        serde_json::from_slice(bytes).map_err(|error| {
            // The error may quote a value of any length.
            let error: String = error.to_string().chars().take(200).collect();
            CallFailure::bad_request(format!(
                "the request is not the JSON that DRANET sends: {error}"
            ))
        })
    }

    fn device(&self) -> Result<Device, CallFailure> {
        let beside = self.claim_uid.as_ref().filter(|uid| !uid.is_empty());
        let claim_uid = match &self.claim {
            Some(claim) => {
                name("claim.metadata.uid", claim.metadata.as_ref().and_then(|it| it.uid.as_ref()))?
            }
            None => name("claim_uid", beside)?,
        };
        if beside.is_some_and(|uid| *uid != claim_uid) {
            return Err(CallFailure::bad_request(
                "claim_uid and claim.metadata.uid differ: send only one",
            ));
        }
        let device = required("device.name", self.device.as_ref().and_then(|it| it.name.as_ref()))?;
        Ok(Device { claim_uid, ifname: ifname(device) })
    }
}

impl ResourceClaim {
    /// Its name, and its pod.
    fn names(self) -> Result<(String, v1::Pod), CallFailure> {
        let metadata = self.metadata.unwrap_or_default();
        let consumers = self.status.unwrap_or_default().reserved_for.unwrap_or_default();
        let [consumer] = &consumers[..] else {
            let count = consumers.len();
            return Err(CallFailure::bad_request(format!(
                "the claim is reserved for {count} pods, and an address belongs to one: give each pod its own claim"
            )));
        };
        let is_pod = consumer.resource.as_deref().is_none_or(|resource| resource == "pods")
            && consumer.api_group.as_deref().is_none_or(str::is_empty);
        if !is_pod {
            return Err(CallFailure::bad_request(
                "the claim is not reserved for a pod: give each pod its own claim",
            ));
        }
        let pod = v1::Pod {
            namespace: name("claim.metadata.namespace", metadata.namespace.as_ref())?,
            name: name("claim.status.reservedFor[0].name", consumer.name.as_ref())?,
            uid: name("claim.status.reservedFor[0].uid", consumer.uid.as_ref())?,
            identity: None,
        };
        let own = metadata.name.filter(|own| !own.is_empty());
        let own = own.map(|own| name("claim.metadata.name", Some(&own))).transpose()?;
        Ok((own.unwrap_or_default(), pod))
    }
}

fn required<'a>(field: &str, value: Option<&'a String>) -> Result<&'a str, CallFailure> {
    let value = value.map(String::as_str).filter(|value| !value.is_empty());
    value.ok_or_else(|| CallFailure::bad_request(format!("the request has no {field}")))
}

/// A name that can go into the plugin's environment. All names and uids of Kubernetes can.
fn name(field: &str, value: Option<&String>) -> Result<String, CallFailure> {
    let value = required(field, value)?;
    if is_identifier(value) && value.len() <= MAX_NAME_BYTES {
        return Ok(value.to_owned());
    }
    Err(CallFailure::bad_request(format!(
        "{field} {:?} is not a name of at most {MAX_NAME_BYTES} letters, digits, '_', '.' and '-'",
        cut(value)
    )))
}

fn requested(addresses: Vec<String>) -> Result<Vec<(IpNet, String)>, CallFailure> {
    if addresses.len() > MAX_SLOTS {
        let count = addresses.len();
        return Err(CallFailure::bad_request(format!(
            "interface.addresses has {count} addresses: write at most {MAX_SLOTS}"
        )));
    }
    let parse = |text: String| match text.parse() {
        Ok(address) => Ok((address, text)),
        Err(_invalid) => Err(CallFailure::bad_request(format!(
            "interface.addresses {:?} is not an address with a prefix length: write one such as 10.0.0.5/24",
            cut(&text)
        ))),
    };
    addresses.into_iter().map(parse).collect()
}
