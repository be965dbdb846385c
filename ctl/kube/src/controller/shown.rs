//! The addresses that the pods of a node show in Kubernetes: in their status, in Multus' annotation, and in their claims.

use std::collections::BTreeSet;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, ResourceExt as _};
use quorate_ctl_core::error::Result;
use quorate_proto::identity::{Identity, LAUNCHER_PREFIX, is_cut, is_pod_name};
use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_proto::v1;
use serde_json::Value;

use crate::Kubernetes;

/// The networks that a pod asks Multus for.
const NETWORKS: &str = "k8s.v1.cni.cncf.io/networks";
/// What Multus has given it.
const NETWORK_STATUS: &str = "k8s.v1.cni.cncf.io/network-status";
/// The whole name of a launcher pod's VM.
const VM_NAME: &str = "kubevirt.io/domain";
/// The name of DRANET's driver.
const DRANET: &str = "dra.net";
/// Most addresses that count for one pod or claim, so that a forged list cannot fill a pool.
const MAX_OF_ONE: usize = 32;

/// Addresses that are shown.
#[derive(Debug, Default)]
pub(super) struct Shown {
    pub(super) addresses: BTreeSet<IpAddr>,
    /// A pod may have another one.
    pub(super) may_lack_some: bool,
    /// For the addresses of the pods that are expected to return.
    pub(super) owners: Vec<v1::ShownOwner>,
}

impl Shown {
    fn new(addresses: impl Iterator<Item = IpAddr>, may_lack_some: bool) -> Shown {
        let all = BTreeSet::from_iter(addresses);
        Shown {
            may_lack_some: may_lack_some || all.len() > MAX_OF_ONE,
            addresses: all.into_iter().take(MAX_OF_ONE).collect(),
            owners: Vec::new(),
        }
    }

    fn add(&mut self, other: Shown) {
        self.addresses.extend(other.addresses);
        self.may_lack_some |= other.may_lack_some;
        self.owners.extend(other.owners);
    }
}

/// Lists the pods of one node, and reads their claims.
pub(super) async fn on_node(kubernetes: &Kubernetes, node: &str) -> Result<Shown> {
    let of_node = ListParams::default().fields(&format!("spec.nodeName={node}"));
    let pods = Api::all_with(kubernetes.login.client(), &ApiResource::erase::<Pod>(&()));
    let pick = |object: DynamicObject| {
        let (claims, namespace) = (claims_of(&object.data), object.namespace());
        // One that cannot be read shows no address, and so may lack some.
        let pod: Pod = object.try_parse().unwrap_or_default();
        may_have_addresses(&pod).then(|| (of_pod(&pod), claims, namespace))
    };
    let kind =
        ApiResource::from_gvk(&GroupVersionKind::gvk("resource.k8s.io", "v1", "ResourceClaim"));
    let mut all = Shown::default();
    for (shown, claims, namespace) in kubernetes.list_where("pods", pods, of_node, pick).await? {
        all.add(shown);
        let api = Api::<DynamicObject>::namespaced_with(
            kubernetes.login.client(),
            &namespace.unwrap_or_default(),
            &kind,
        );
        for name in claims {
            match kubernetes.request(format!("read ResourceClaim {name}"), api.get(&name)).await {
                Ok(claim) => all.add(of_claim(&claim.data["status"])),
                // It was deleted, or Kubernetes is older than this version of its API.
                Err(error) if error.is_outdated() => all.may_lack_some = true,
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(all)
}

fn may_have_addresses(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    !matches!(phase, Some("Succeeded" | "Failed"))
        && pod.spec.as_ref().is_none_or(|spec| spec.host_network != Some(true))
}

fn of_pod(pod: &Pod) -> Shown {
    let annotation = |key: &str| pod.annotations().get(key).map_or("", String::as_str);
    let own = pod.status.iter().flat_map(|status| status.pod_ips.iter().flatten());
    let own = Vec::from_iter(own.filter_map(|it| address(&it.ip)));
    let networks: Vec<Value> = serde_json::from_str(annotation(NETWORK_STATUS)).unwrap_or_default();
    let additional = networks
        .iter()
        .filter(|it| it["default"] != true && addresses(&it["ips"]).next().is_some());
    let asked_for = match serde_json::from_str::<Vec<Value>>(annotation(NETWORKS)) {
        Ok(list) => list.len(),
        Err(_) => annotation(NETWORKS).split(',').filter(|name| !name.trim().is_empty()).count(),
    };
    // After a migration, a guest can use the address of an earlier launcher pod.
    let is_launcher = pod.labels().get("kubevirt.io").is_some_and(|it| it == "virt-launcher");
    let may_lack_some = own.is_empty() || additional.count() < asked_for || is_launcher;
    let all = own.into_iter().chain(networks.iter().flat_map(|it| addresses(&it["ips"])));
    let requests: Vec<Value> = serde_json::from_str(annotation(NETWORKS)).unwrap_or_default();
    let owners = networks.iter().flat_map(|network| owners_in(pod, network, &requests));
    Shown { owners: owners.take(MAX_OF_ONE).collect(), ..Shown::new(all, may_lack_some) }
}

/// One for each address of the pod in a network, if the pod is expected to return. `requests` can give it an identity.
fn owners_in(pod: &Pod, network: &Value, requests: &[Value]) -> Vec<v1::ShownOwner> {
    // The replicas would refuse the whole list for one forged name.
    let is_name = |text: &&str| text.len() <= MAX_NAME_BYTES && is_pod_name(text);
    let short_name = network["name"].as_str().and_then(|it| it.rsplit('/').next());
    let request = requests.iter().find(|it| it["name"].as_str() == short_name);
    let (namespace, name) = (pod.namespace().unwrap_or_default(), pod.name_any());
    // KubeVirt removes the policy's `cni-args` from a pod that runs.
    let vm = pod.annotations().get(VM_NAME).filter(|_| is_cut(&name));
    let of_vm = vm.map(|vm| format!("{LAUNCHER_PREFIX}{vm}"));
    let identity = of_vm.as_deref().or_else(|| request?["cni-args"]["identity"].as_str());
    let identity = identity.filter(|it| it.is_empty() || is_name(it));
    let ifname = network["interface"].as_str().filter(is_name);
    let Some(ifname) = ifname.filter(|_| Identity::of(&name, identity).returns()) else {
        return Vec::new();
    };
    let pod = v1::Pod { namespace, name, uid: String::new(), identity: identity.map(Into::into) };
    let owner = |address: IpAddr| v1::ShownOwner {
        address: address.to_string(),
        pod: Some(pod.clone()),
        ifname: ifname.to_owned(),
    };
    addresses(&network["ips"]).take(MAX_OF_ONE).map(owner).collect()
}

/// The names of a pod's claims. Those that Kubernetes has made, from templates or for extended resources, are in its status.
fn claims_of(pod: &Value) -> Vec<String> {
    let (named, status) = (items(&pod["spec"]["resourceClaims"]), &pod["status"]);
    let all = named
        .chain(items(&status["resourceClaimStatuses"]))
        .chain([&status["extendedResourceClaimStatus"]]);
    all.filter_map(|it| Some(it["resourceClaimName"].as_str()?.to_owned())).collect()
}

/// Any driver can call the plugin. But only DRANET's devices are known to have an address: others may be GPUs.
fn of_claim(status: &Value) -> Shown {
    let of_dranet = |list| items(list).filter(|device| device["driver"] == DRANET);
    let with_address =
        of_dranet(&status["devices"]).filter(|it| of_device(it).next().is_some()).count();
    let allocated = of_dranet(&status["allocation"]["devices"]["results"]).count();
    Shown::new(items(&status["devices"]).flat_map(of_device), with_address < allocated)
}

fn of_device(device: &Value) -> impl Iterator<Item = IpAddr> {
    addresses(&device["networkData"]["ips"])
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn addresses(list: &Value) -> impl Iterator<Item = IpAddr> {
    items(list).filter_map(|it| address(it.as_str()?))
}

/// An address, with or without its prefix length. The kernel's link-local one says nothing.
fn address(text: &str) -> Option<IpAddr> {
    let address = text.split('/').next()?.trim().parse::<IpAddr>().ok()?.to_canonical();
    (!matches!(address, IpAddr::V6(it) if it.is_unicast_link_local())).then_some(address)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The number of addresses, and whether they are all.
    fn summary(shown: &Shown) -> (usize, bool) {
        (shown.addresses.len(), !shown.may_lack_some)
    }

    fn running(networks: &str, status: &str) -> Pod {
        let metadata = json!({"annotations": {NETWORKS: networks, NETWORK_STATUS: status}});
        serde_json::from_value(
            json!({"metadata": metadata, "status": {"podIPs": [{"ip": "10.0.0.1"}]}}),
        )
        .unwrap()
    }

    #[test]
    fn a_pod_must_show_an_address_for_each_network_that_it_asks_for() {
        let one = r#"[{"default": true, "ips": ["10.0.0.1"]}, {"ips": ["10.1.0.1", "fd00::1"]}]"#;
        let many =
            json!([{"ips": Vec::from_iter((0..200).map(|it| format!("10.1.0.{it}")))}]).to_string();
        for (networks, status, expected) in [
            ("", "", (1, true)),
            ("blue", one, (3, true)),
            (r#"[{"name": "blue", "interface": "net1"}]"#, one, (3, true)),
            ("blue, red", one, (3, false)),
            ("blue", "", (1, false)),
            ("blue", "[{", (1, false)),
            ("blue", r#"[7, {"ips": ["fe80::1", "printer", null]}]"#, (1, false)),
            ("blue", &many, (MAX_OF_ONE, false)),
        ] {
            assert_eq!(
                summary(&of_pod(&running(networks, status))),
                expected,
                "{networks} {status}"
            );
        }
        assert_eq!(summary(&of_pod(&Pod::default())), (0, false));
        let mut launcher = running("blue", one);
        launcher.labels_mut().insert("kubevirt.io".into(), "virt-launcher".into());
        assert_eq!(summary(&of_pod(&launcher)), (3, false));
    }

    #[test]
    fn an_address_comes_with_its_pod_if_that_returns() {
        let with_identity = r#"[{"name": "blue", "cni-args": {"identity": "mail"}}]"#;
        let cut = format!("virt-launcher-{}x7k2p", "a".repeat(44));
        for (name, networks, interface, expected) in [
            (cut.as_str(), "blue", "net1", Some(Some("virt-launcher-whole-name".to_owned()))),
            ("db-0", "blue", "net1", Some(None)),
            ("db-0", "blue", "not a name", None),
            ("web-x7k2p", "blue", "net1", None),
            ("web-x7k2p", with_identity, "net1", Some(Some("mail".to_owned()))),
        ] {
            let status =
                json!([{"name": "shop/blue", "interface": interface, "ips": ["10.1.0.1"]}]);
            let mut pod = running(networks, &status.to_string());
            pod.metadata.name = Some(name.to_owned());
            pod.annotations_mut().insert(VM_NAME.into(), "whole-name".into());
            let owner = of_pod(&pod).owners.pop();
            assert_eq!(owner.map(|it| it.pod.unwrap().identity), expected, "{name} {interface}");
        }
    }

    #[test]
    fn the_claims_of_every_kind_and_driver_count() {
        let claim = |name| json!({"name": "nic", "resourceClaimName": name});
        let status = json!({"resourceClaimStatuses": [claim("made")], "extendedResourceClaimStatus": claim("extended")});
        let pod = json!({"spec": {"resourceClaims": [claim("named"), {"name": "of-template"}]}, "status": status});
        assert_eq!(claims_of(&pod), ["named", "made", "extended"]);
        let device = json!({"driver": "sriov.example", "networkData": {"ips": ["10.1.0.1/24"]}});
        assert_eq!(summary(&of_claim(&json!({"devices": [device]}))), (1, true));
    }

    #[test]
    fn a_claim_must_show_an_address_for_each_device_of_dranet() {
        let claim = |drivers: &[&str]| {
            let results = Vec::from_iter(drivers.iter().map(|it| json!({"driver": it})));
            let devices = json!([{"driver": DRANET, "networkData": {"ips": ["10.1.0.1/24"]}}, {"driver": DRANET}]);
            summary(&of_claim(
                &json!({"allocation": {"devices": {"results": results}}, "devices": devices}),
            ))
        };
        assert_eq!(claim(&[DRANET, "gpu.example"]), (1, true));
        assert_eq!(claim(&[DRANET, DRANET]), (1, false));
    }
}
