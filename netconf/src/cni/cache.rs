//! The file that libcni keeps for each interface from its ADD to its DEL. It is a node's only record of the addresses
//! that another IPAM plugin has assigned, and of the configuration that it had.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::string::FromUtf8Error;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Deserialize;
use serde_json::{Map, Value};

/// Longest file. It can contain the annotations of its pod.
pub const MAX_BYTES: usize = 4 << 20;

/// Why a file is not a cached result.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each variant is its source")]
pub enum Error {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Base64(#[from] base64::DecodeError),
    #[error(transparent)]
    NotUtf8(#[from] FromUtf8Error),
}

/// The result of one ADD, with what the runtime had asked for. Missing keys are empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CacheFile {
    /// The format, which is `cniCacheV1` so far.
    pub kind: String,
    /// Id of the sandbox.
    pub container_id: String,
    /// Name of the interface.
    pub if_name: String,
    /// Name of the network.
    pub network_name: String,
    /// The network configuration in base64. [`CacheFile::config`] decodes it.
    pub config: String,
    /// Path of the network namespace. Older versions of libcni leave it out.
    pub netns: String,
    cni_args: Vec<(String, String)>,
    result: Value,
}

impl CacheFile {
    /// Parses the content of a file. As in libcni, `null` counts as a missing key.
    pub fn parse(bytes: &[u8]) -> Result<CacheFile, Error> {
        let mut keys: Map<String, Value> = serde_json::from_slice(bytes)?;
        keys.retain(|_, value| !value.is_null());
        Ok(serde_json::from_value(keys.into())?)
    }

    /// The network configuration, as the runtime had it.
    pub fn config(&self) -> Result<String, Error> {
        Ok(String::from_utf8(BASE64_STANDARD.decode(&self.config)?)?)
    }

    /// A value of `CNI_ARGS`, such as that of `K8S_POD_NAME`.
    pub fn argument(&self, key: &str) -> Option<&str> {
        let found = self.cni_args.iter().rfind(|(name, _)| name == key);
        found.map(|(_, value)| value.as_str())
    }

    /// The addresses with their prefix lengths, as the plugin wrote them.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let listed = elements(&self.result["ips"]).map(|ip| &ip["address"]);
        listed.chain(self.before_0_3().map(|part| &part["ip"])).filter_map(Value::as_str)
    }

    /// The gateways and next hops.
    pub fn routers(&self) -> BTreeSet<IpAddr> {
        let parts = self.before_0_3().into_iter().chain([&self.result]);
        let routes = parts.flat_map(|part| elements(&part["routes"]));
        let all = routes.chain(elements(&self.result["ips"])).chain(self.before_0_3());
        all.filter_map(|one| one.get("gw").or(one.get("gateway"))?.as_str()?.parse().ok()).collect()
    }

    /// The parts of a result of CNI 0.1 or 0.2.
    fn before_0_3(&self) -> [&Value; 2] {
        [&self.result["ip4"], &self.result["ip6"]]
    }
}

/// The plugins of a configuration, which is a list of them or a single one.
pub fn plugins(config: &Value) -> impl Iterator<Item = &Value> {
    elements(&config["plugins"]).chain([config])
}

/// The elements of a list. Any other value has none.
pub fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
