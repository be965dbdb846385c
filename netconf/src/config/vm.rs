//! The addresses that the owner of a KubeVirt VM has chosen (docs/operate/identities.md#a-virtual-machine).
//!
//! The chart's admission policy copies the VM's annotation into `args.cni.vmAddresses`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ring::digest::{SHA256, digest};

use super::address::parse_ip_of;
use super::error::Error;
use super::fields::Fields;

/// The annotation in the template of a VM.
pub(crate) const ANNOTATION: &str = "network.kubevirt.io/addresses";

/// Reads the text of the annotation: the addresses for each network, by its name in the VM.
///
/// # Errors
/// If any part cannot be read. A guest would keep another address for as long as it runs.
pub(crate) fn chosen(text: &str) -> Result<BTreeMap<String, Vec<IpAddr>>, Error> {
    let all: BTreeMap<String, Vec<String>> = serde_json::from_str(text).map_err(|why| {
        Error::invalid(
            ANNOTATION,
            text,
            format!("write it like {{\"blue\": [\"10.20.0.5\"]}}: {why}"),
        )
    })?;
    let address = |text: String| {
        parse_ip_of(text.trim()).ok_or_else(|| {
            Error::invalid(ANNOTATION, text, "not an IP address: write one such as 10.0.0.1")
        })
    };
    let of_network = |(name, texts): (String, Vec<String>)| {
        Ok((name, texts.into_iter().map(address).collect::<Result<_, Error>>()?))
    };
    all.into_iter().map(of_network).collect()
}

/// Takes the addresses for this interface of a launcher pod.
pub(super) fn read(of_pod: &mut Fields, ifname: &str) -> Result<Vec<IpAddr>, Error> {
    let Some(text) = of_pod.string("vmAddresses")? else { return Ok(Vec::new()) };
    let own = chosen(&text)?.into_iter().find(|(network, _)| interface_of(network) == ifname);
    Ok(own.map(|(_, addresses)| addresses).unwrap_or_default())
}

/// The name that KubeVirt gives to the pod's interface for a network of the VM.
fn interface_of(network: &str) -> String {
    let hash = digest(&SHA256, network.as_bytes());
    let first = hash.as_ref().iter().take(6).fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte));
    format!("pod{:011x}", first >> 4)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::cni::Verb;
    use crate::cni::args::Args;
    use crate::config::{Addressing, Network};

    fn requested(ifname: &str, annotation: &str) -> Result<String, String> {
        let of_pod = json!({"identity": "erp", "vmStart": true, "vmAddresses": annotation});
        let config = json!({"cniVersion": "1.0.0", "name": "n", "ipam": {"range": "10.20.0.0/24"}, "args": {"cni": of_pod}});
        let mut network = Network::parse(Verb::Add, config.to_string().as_bytes()).unwrap();
        let args = Args { ifname: ifname.to_owned(), ..Args::default() };
        let addressing =
            Addressing::parse_for_add(&mut network, &args).map_err(|it| it.to_string())?;
        let request = addressing.request(args);
        assert!(request.vm_start && network.remarks.is_empty());
        Ok(request.requested.join(" "))
    }

    #[test]
    fn an_interface_asks_for_the_addresses_of_its_own_network() {
        let annotation = r#"{"blue": ["10.20.0.5/24"], "red": ["10.30.0.5"]}"#;
        assert_eq!(requested("pod16477688c0e", annotation).as_deref(), Ok("10.20.0.5"));
        assert_eq!(requested("pod00000000000", annotation).as_deref(), Ok(""));
    }

    #[test]
    fn an_annotation_that_cannot_be_read_fails_every_interface() {
        for annotation in ["10.20.0.5", r#"{"red": "10.20.0.5"}"#, r#"{"red": ["10.20.0"]}"#] {
            let refused = requested("pod16477688c0e", annotation).unwrap_err();
            assert!(refused.starts_with(super::ANNOTATION), "{refused}");
        }
    }
}
