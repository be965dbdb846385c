//! The part of the configuration that every verb needs. Ranges are not read here, because a DEL must not fail because
//! of them. It may also come with an `ipam` section that contains only its type.

use std::path::PathBuf;
use std::time::Duration;

use quorate_proto::limits::MAX_NAME_BYTES;
use serde_json::Value;

use super::error::Error;
use super::fields::Fields;
use super::flatfile;
use super::remark::Remark;
use super::servers::{self, Servers};
use crate::cni::env::is_identifier;
use crate::cni::{Verb, Version};

/// The network configuration of one run.
#[derive(Clone, Debug)]
pub struct Network {
    /// `cniVersion`.
    pub version: Version,
    /// `name`.
    pub name: String,
    /// `ipam.nodeFile`.
    pub node_file: Option<PathBuf>,
    /// `ipam.stateDir`: the state folder if the node file cannot be read.
    pub fallback_state_dir: Option<PathBuf>,
    /// `ipam.addTimeoutMs`.
    pub add_timeout: Option<Duration>,
    /// `ipam.delTimeoutMs`.
    pub del_timeout: Option<Duration>,
    /// `ipam.endpoints` and `ipam.tls`, which replace those of the node file.
    pub servers: Servers,
    /// `ipam.statusOnExhaustion`: whether a full pool makes STATUS fail.
    pub status_on_exhaustion: bool,
    /// `ipam.log_file`.
    pub log_file: Option<PathBuf>,
    /// `ipam.log_level`.
    pub log_level: Option<String>,
    /// The other keys of `ipam`, for [`super::Addressing`].
    pub ipam: Fields,
    /// The other keys of the top level: `args`, `runtimeConfig`, `prevResult`, GC's lists, and those of the main
    /// plugin.
    pub top: Fields,
    /// Remarks that are logged once the log is open.
    pub remarks: Vec<Remark>,
}

impl Network {
    /// Parses stdin for a verb.
    ///
    /// # Errors
    /// The first error that [`Network::read`] finds.
    pub fn parse(verb: Verb, stdin: &[u8]) -> Result<Network, Error> {
        let (network, errors) = Network::read(verb, stdin)?;
        match errors.into_iter().next() {
            Some(error) => Err(error),
            None => Ok(network),
        }
    }

    /// The CNI version of stdin, in which even the error about another key must be written.
    pub fn version_of(stdin: &[u8]) -> Option<Version> {
        version(&mut object(stdin).ok()?).ok()
    }

    /// Parses stdin for a verb, and returns all errors together with what could be read.
    ///
    /// # Errors
    /// If stdin is not a JSON object.
    pub fn read(verb: Verb, stdin: &[u8]) -> Result<(Network, Vec<Error>), Error> {
        let mut top = object(stdin)?;
        let mut reader = Reader::default();
        let version = version(&mut top);
        let is_allowed = version.as_ref().map_or(Ok(()), |version| allowed(verb, *version));
        let version = version.unwrap_or_else(|error| {
            reader.errors.push(error);
            Version::NEWEST
        });
        let name = reader.keep(name(&mut top));
        reader.keep(is_allowed);
        reader.ipam_is_optional = !needs_ipam(verb);
        let mut ipam = reader.section(&mut top);
        let filled = flatfile::fill(&mut ipam, &flatfile::SEARCHED, &mut reader.remarks);
        reader.keep(filled);
        reader.keep(check_type(&mut ipam));
        let path = |fields: &mut Fields, key| Ok(fields.string(key)?.map(PathBuf::from));
        let network = Network {
            version,
            name,
            node_file: reader.keep(path(&mut ipam, "nodeFile")),
            fallback_state_dir: reader.keep(path(&mut ipam, "stateDir")),
            add_timeout: reader.keep(timeout(&mut ipam, "addTimeoutMs")),
            del_timeout: reader.keep(timeout(&mut ipam, "delTimeoutMs")),
            servers: Servers {
                endpoints: reader.keep(servers::endpoints(&mut ipam)),
                tls: reader.keep(servers::tls(&mut ipam)),
            },
            status_on_exhaustion: reader.keep(ipam.flag("statusOnExhaustion")),
            log_file: reader.keep(path(&mut ipam, "log_file")),
            log_level: reader.keep(ipam.string("log_level")),
            ipam,
            top,
            remarks: reader.remarks,
        };
        Ok((network, reader.errors))
    }
}

/// Whether the verb needs a valid `ipam` section. For the others, errors in it are only logged: a DEL must not fail
/// because of what made its ADD fail.
fn needs_ipam(verb: Verb) -> bool {
    match verb {
        Verb::Add | Verb::Check => true,
        Verb::Del | Verb::Gc | Verb::Status | Verb::Version => false,
    }
}

/// Collects errors, so that all of them can be shown at once.
#[derive(Default)]
struct Reader {
    ipam_is_optional: bool,
    remarks: Vec<Remark>,
    errors: Vec<Error>,
}

impl Reader {
    /// The `ipam` section, or an empty one.
    fn section(&mut self, top: &mut Fields) -> Fields {
        match top.take("ipam") {
            None if self.ipam_is_optional => Fields::default(),
            None => self.keep(Err(Error::Missing {
                field: "ipam".to_owned(),
                remedy: "add \"ipam\": {\"type\": \"quorate\", \"range\": \"10.0.0.0/24\"}",
            })),
            Some(value) => self.keep(Fields::of("ipam", value)),
        }
    }

    /// The value, or its default and one more error.
    fn keep<T: Default>(&mut self, value: Result<T, Error>) -> T {
        value.unwrap_or_else(|error| {
            if self.ipam_is_optional {
                self.remarks.push(Remark::warning(error.to_string(), "(ignored for this verb)"));
            } else {
                self.errors.push(error);
            }
            T::default()
        })
    }
}

/// Refuses a section for another IPAM plugin.
fn check_type(ipam: &mut Fields) -> Result<(), Error> {
    let field = ipam.name("type");
    let Some(text) = ipam.string("type")? else { return Ok(()) };
    // The plugin may have been installed under another name on purpose.
    let program = std::env::args_os().next().map(PathBuf::from);
    let program = program.as_deref().and_then(|path| path.file_name());
    if text == "quorate" || program.is_some_and(|program| program == text.as_str()) {
        return Ok(());
    }
    Err(Error::invalid(field, text, "this is the IPAM plugin quorate: write \"quorate\""))
}

fn object(stdin: &[u8]) -> Result<Fields, Error> {
    let value: Value = serde_json::from_slice(stdin).map_err(Error::NotJson)?;
    let Value::Object(_) = value else {
        return Err(undecodable("the network configuration", "an object", &value));
    };
    Fields::of("", value)
}

fn version(top: &mut Fields) -> Result<Version, Error> {
    let text = match top.take("cniVersion") {
        None => String::new(),
        Some(Value::String(text)) => text,
        Some(other) => return Err(undecodable("cniVersion", "a string", &other)),
    };
    Version::parse(&text).ok_or_else(|| match Version::is_one(&text) {
        true => Error::Version(super::error::cut(&text)),
        false => undecodable("cniVersion", "three numbers such as 1.0.0", &Value::String(text)),
    })
}

fn undecodable(field: &'static str, expected: &'static str, value: &Value) -> Error {
    Error::Undecodable { field, expected, value: super::error::cut(&value.to_string()) }
}

fn allowed(verb: Verb, version: Version) -> Result<(), Error> {
    let needed = match verb {
        Verb::Add | Verb::Del | Verb::Version => Version::V0_1_0,
        Verb::Check => Version::V0_4_0,
        Verb::Gc | Verb::Status => Version::V1_1_0,
    };
    if version < needed { Err(Error::VerbTooNew { verb, version, needed }) } else { Ok(()) }
}

fn name(top: &mut Fields) -> Result<String, Error> {
    let remedy = "give the network a name of letters, digits, '_', '.' and '-'";
    let name = top.string("name")?;
    let name = name.ok_or(Error::Missing { field: "name".to_owned(), remedy })?;
    if !is_identifier(&name) {
        return Err(Error::invalid("name", name, format!("invalid network name: {remedy}")));
    }
    if name.len() > MAX_NAME_BYTES {
        let problem = format!("longer than {MAX_NAME_BYTES} bytes: shorten it");
        return Err(Error::invalid("name", name, problem));
    }
    Ok(name)
}

/// The range of time limits. Kubelet gives a sandbox 2 minutes.
const TIMEOUTS_MS: std::ops::RangeInclusive<u64> = 100..=120_000;

/// A time in milliseconds within [`TIMEOUTS_MS`].
///
/// # Errors
/// If it is outside, or no number.
pub(crate) fn timeout(fields: &mut Fields, key: &str) -> Result<Option<Duration>, Error> {
    let Some(ms) = fields.number(key)? else { return Ok(None) };
    if TIMEOUTS_MS.contains(&ms) {
        return Ok(Some(Duration::from_millis(ms)));
    }
    let (least, most) = (TIMEOUTS_MS.start(), TIMEOUTS_MS.end());
    let problem = format!("set {least} to {most} milliseconds");
    Err(Error::invalid(fields.name(key), ms.to_string(), problem))
}

#[cfg(test)]
mod tests {
    use super::{Network, Verb};
    use serde_json::json;

    #[test]
    fn errors_that_fail_an_add_do_not_fail_a_del() {
        for (ipam, expected) in [
            (json!(7), "ipam must be an object"),
            (json!({"type": "static"}), "ipam.type \"static\": this is the IPAM plugin quorate"),
            (json!({"addTimeoutMs": 5}), "ipam.addTimeoutMs \"5\": set 100 to 120000 milliseconds"),
            (json!({"delTimeoutMs": "x"}), "ipam.delTimeoutMs must be a whole number"),
            (json!({"nodeFile": []}), "ipam.nodeFile must be a string"),
            (json!({"endpoints": ["q"]}), "ipam.endpoints \"q\""),
            (json!({"tls": {}}), "ipam.tls.caFile is missing"),
            (json!({"statusOnExhaustion": "yes"}), "ipam.statusOnExhaustion must be true or false"),
            (json!({"log_file": 1}), "ipam.log_file must be a string"),
        ] {
            let config = json!({"cniVersion": "1.1.0", "name": "n", "ipam": ipam}).to_string();
            let text = Network::parse(Verb::Add, config.as_bytes()).unwrap_err().to_string();
            assert!(text.starts_with(expected), "{text}");
            for verb in [Verb::Del, Verb::Gc, Verb::Status] {
                let network = Network::parse(verb, config.as_bytes()).unwrap();
                assert!(network.remarks[0].field.starts_with(expected), "{:?}", network.remarks);
            }
        }
    }

    #[test]
    fn our_own_keys_are_read() {
        let ipam = json!({"type": "quorate", "endpoints": ["q-0=10.0.0.1:7600"], "addTimeoutMs": 700,
            "tls": {"caFile": "/ca", "certificateFile": "/cert", "keyFile": "/key"},
            "statusOnExhaustion": true});
        let config = json!({"cniVersion": "1.1.0", "name": "n", "ipam": ipam}).to_string();
        let network = Network::parse(Verb::Add, config.as_bytes()).unwrap();
        assert_eq!(network.servers.endpoints[0].name, "q-0");
        assert!(network.servers.tls.is_some() && network.status_on_exhaustion);
        assert_eq!(network.add_timeout.unwrap().as_millis(), 700);
        assert!(network.remarks.is_empty());
    }
}
