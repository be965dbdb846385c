//! Who makes a call. A replica that forwards it names the original caller in headers, which are
//! accepted from other replicas only.

use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderMap;
use quorate_proto::v1;
use quorate_tls::{Credential, Enrolled, Fingerprint, Identity};

/// Header of a forwarded call: the URI of the original caller's identity.
pub const CALLER: &str = "quorate-caller";
/// Header of a forwarded call: the fingerprint of the original caller's key.
const CALLER_KEY: &str = "quorate-caller-key";
/// Header of a forwarded call: the second URI of an enrolled node's certificate.
const CALLER_ENROLLED: &str = "quorate-caller-enrolled";
/// Header of a forwarded call: the IP address of the original caller.
pub const CALLER_ADDRESS: &str = "quorate-caller-address";
/// Header of a forwarded call: the name of the replica that forwarded it.
pub const FORWARDED_BY: &str = "quorate-forwarded-by";

/// On whose behalf a call is made: the client of the connection, or the one that a forwarding replica
/// names. With TLS, every request has it as an extension.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// Its certificate; `None` for a node that has come to enrol.
    pub credential: Option<Arc<Credential>>,
    /// The IP address of the connection.
    pub address: Option<IpAddr>,
}

/// The certificate of the original caller, if there is one.
pub fn credential<Q>(request: &tonic::Request<Q>) -> Option<&Arc<Credential>> {
    request.extensions().get::<Caller>()?.credential.as_ref()
}

/// Who makes a call, for the log of changes.
pub fn actor<Q>(request: &tonic::Request<Q>) -> v1::Actor {
    actor_of(credential(request).map(|caller| &caller.identity), address(request))
}

pub(super) fn actor_of(identity: Option<&Identity>, address: Option<IpAddr>) -> v1::Actor {
    let name = identity.map(|identity| format!("{}/{}", identity.role(), identity.name()));
    let address = address.map(|address| address.to_canonical().to_string());
    v1::Actor { name: name.unwrap_or_default(), address: address.unwrap_or_default() }
}

/// The IP address of the original caller, if it is known.
pub fn address<Q>(request: &tonic::Request<Q>) -> Option<IpAddr> {
    // The guard accepts this header from replicas only.
    if request.metadata().contains_key(FORWARDED_BY) {
        return request.metadata().get(CALLER_ADDRESS)?.to_str().ok()?.parse().ok();
    }
    request.extensions().get::<Caller>()?.address
}

/// The headers with which a replica names the original caller.
pub fn headers_of(caller: &Credential) -> impl Iterator<Item = (&'static str, String)> {
    let key = caller.key.map(|key| (CALLER_KEY, key.to_string()));
    let enrolled = caller.enrolled.map(|enrolled| (CALLER_ENROLLED, enrolled.to_string()));
    std::iter::once((CALLER, caller.identity.to_string())).chain(key).chain(enrolled)
}

/// Reverses [`headers_of`]. `None` if the headers do not name exactly one caller.
pub(super) fn from_headers(headers: &HeaderMap) -> Option<Credential> {
    fn optional<T>(
        headers: &HeaderMap,
        name: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Option<Option<T>> {
        let mut values = headers.get_all(name).iter();
        match (values.next(), values.next()) {
            (None, _) => Some(None),
            (Some(value), None) => parse(value.to_str().ok()?).map(Some),
            (Some(_), Some(_)) => None,
        }
    }
    Some(Credential {
        identity: optional(headers, CALLER, |uri| uri.parse().ok())??,
        key: optional(headers, CALLER_KEY, Fingerprint::parse)?,
        enrolled: optional(headers, CALLER_ENROLLED, Enrolled::parse)?,
        valid_from: None,
    })
}
