//! Endpoints and certificates that a network names for itself, instead of those of the node file.

use std::net::IpAddr;
use std::path::PathBuf;

use quorate_client::Endpoint;
use serde::{Deserialize, Serialize};

use super::error::Error;
use super::fields::Fields;

/// Most endpoints in a configuration.
const MAX_ENDPOINTS: usize = 32;

/// Settings that replace those of the node file. Empty ones replace nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Servers {
    /// `endpoints`: `NAME=HOST:PORT`.
    pub endpoints: Vec<Endpoint>,
    /// `tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsFiles>,
}

/// Paths of certificate files on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsFiles {
    /// `caFile`: CA certificates that sign those of the replicas.
    pub ca: PathBuf,
    /// `certificateFile`: the certificate of this node.
    pub certificate: PathBuf,
    /// `keyFile`: its private key.
    pub key: PathBuf,
}

/// Reads `endpoints`.
///
/// # Errors
/// If one is invalid, or two have the same name.
pub fn endpoints(ipam: &mut Fields) -> Result<Vec<Endpoint>, Error> {
    let field = ipam.name("endpoints");
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for text in ipam.strings("endpoints", MAX_ENDPOINTS)? {
        let endpoint: Endpoint = text.parse().map_err(|error: quorate_client::ParseError| {
            Error::invalid(&field, text.as_str(), error.to_string())
        })?;
        if endpoints.iter().any(|other| other.name == endpoint.name) {
            let problem = "another endpoint has the same name: give each replica its own";
            return Err(Error::invalid(field, text, problem));
        }
        endpoints.push(endpoint);
    }
    Ok(endpoints)
}

/// The host of an endpoint, unless it is a name: the plugin does not use DNS.
pub fn ip(endpoint: &Endpoint) -> Option<IpAddr> {
    let (host, _port) = endpoint.address.rsplit_once(':')?;
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// Reads `tls`.
///
/// # Errors
/// If a file is not set, or a key is unknown. A misspelled security setting must not be ignored.
pub fn tls(ipam: &mut Fields) -> Result<Option<TlsFiles>, Error> {
    if !ipam.has("tls") {
        return Ok(None);
    }
    let mut fields = ipam.object("tls")?;
    let mut file = |key: &str| -> Result<PathBuf, Error> {
        let field = fields.name(key);
        let remedy = "set caFile, certificateFile and keyFile";
        let text = fields.string(key)?.ok_or(Error::Missing { field: field.clone(), remedy })?;
        if text.starts_with('/') {
            return Ok(PathBuf::from(text));
        }
        Err(Error::invalid(field, text, "not an absolute path: write one that begins with /"))
    };
    let files = TlsFiles {
        ca: file("caFile")?,
        certificate: file("certificateFile")?,
        key: file("keyFile")?,
    };
    match fields.rest().into_iter().next() {
        Some(unknown) => Err(Error::Unknown(unknown)),
        None => Ok(Some(files)),
    }
}

#[cfg(test)]
mod tests {
    use super::{Fields, endpoints, tls};
    use serde_json::{Value, json};

    #[test]
    fn endpoints_are_named_once() {
        let read = |value: Value| {
            endpoints(&mut Fields::of("ipam", json!({ "endpoints": value })).unwrap())
                .map_err(|error| error.to_string())
        };
        let two = read(json!(["q-0=10.0.0.1:7600", "q-1=[fd00::1]:7600"])).unwrap();
        assert_eq!(two[1].address, "[fd00::1]:7600");
        for (value, expected) in [
            (json!(["q=h"]), "ipam.endpoints \"q=h\": endpoint \"q=h\" has no port"),
            (
                json!(["q=h:1", "q=i:1"]),
                "ipam.endpoints \"q=i:1\": another endpoint has the same name",
            ),
            (json!("q=h:1"), "ipam.endpoints must be a list"),
        ] {
            let text = read(value).unwrap_err();
            assert!(text.starts_with(expected), "{text}");
        }
    }

    #[test]
    fn tls_names_three_absolute_paths() {
        let read = |value: Value| {
            let mut fields = Fields::of("ipam", json!({ "tls": value })).unwrap();
            tls(&mut fields).map_err(|error| error.to_string())
        };
        let whole = json!({"caFile": "/c", "certificateFile": "/d", "keyFile": "/k"});
        assert_eq!(read(whole).unwrap().unwrap().key.to_str(), Some("/k"));
        assert_eq!(read(Value::Null).unwrap(), None);
        for (value, expected) in [
            (json!({"caFile": "/c"}), "ipam.tls.certificateFile is missing"),
            (json!({"caFile": "c"}), "ipam.tls.caFile \"c\": not an absolute path"),
            (
                json!({"caFile": "/c", "certificateFile": "/d", "keyFile": "/k", "insecure": true}),
                "unsupported field ipam.tls.insecure=true",
            ),
        ] {
            let text = read(value).unwrap_err();
            assert!(text.starts_with(expected), "{text}");
        }
    }
}
