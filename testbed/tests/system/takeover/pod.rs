//! The networks and pods of the rehearsal, and what Kubernetes and libcni store about them.

use std::net::IpAddr;
use std::path::Path;

use ipnet::IpNet;
use k8s_openapi::ByteString;
use quorate_testbed::kubernetes::whereabouts::{INTERFACE, NETWORK_STATUS};
use serde_json::{Value, json};

pub(crate) const NAMESPACE: &str = "shop";

/// What a pod belongs to. Each workload has its own definition, and all share one IPv4 range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    Deployment,
    StatefulSet,
    Machine,
}

impl Workload {
    pub(crate) const ALL: [Workload; 3] =
        [Workload::Deployment, Workload::StatefulSet, Workload::Machine];

    pub(crate) fn definition(self) -> &'static str {
        ["shop/blue", "shop/dual", "default/machines"][self as usize]
    }

    /// The configuration before the move, with this plugin for addresses.
    pub(crate) fn config(self, plugin: &str, range: &str) -> Value {
        let routers = ["10.40.0.0/29"];
        match self {
            Workload::Deployment => json!({
                "cniVersion": "0.3.1", "name": "blue", "type": "macvlan",
                "ipam": {"type": plugin, "range": range, "exclude": routers},
            }),
            Workload::StatefulSet => json!({
                "cniVersion": "1.0.0", "name": "dual-stack",
                "plugins": [
                    {"type": "macvlan", "ipam": {"type": plugin, "ipRanges": [
                        {"range": range, "exclude": routers}, {"range": "fd00:40::/64"},
                    ]}},
                    {"type": "tuning"},
                ],
            }),
            Workload::Machine => json!({
                "cniVersion": "1.0.0", "name": "machines", "type": "bridge",
                "ipam": {"type": plugin, "range": range, "exclude": routers, "liveMigration": true},
            }),
        }
    }
}

/// The `ipam` section of a configuration.
pub(crate) fn ipam(config: &Value) -> &Value {
    config.get("ipam").unwrap_or(&config["plugins"][0]["ipam"])
}

#[derive(Clone, Debug)]
pub(crate) struct Pod {
    pub(crate) workload: Workload,
    /// Number of the replica or VM, which the pod's successor has too.
    pub(crate) ordinal: usize,
    /// A number that no other pod has.
    pub(crate) serial: usize,
    pub(crate) node: usize,
}

impl Pod {
    pub(crate) fn name(&self) -> String {
        let Pod { ordinal, serial, .. } = self;
        match self.workload {
            Workload::Deployment => format!("web-5d8f7-{serial:05x}"),
            Workload::StatefulSet => format!("db-{ordinal}"),
            Workload::Machine => format!("virt-launcher-vm{ordinal}-{serial:05x}"),
        }
    }

    pub(crate) fn key(&self) -> String {
        format!("{NAMESPACE}/{}", self.name())
    }

    pub(crate) fn uid(&self) -> String {
        format!("00000000-0000-4000-8000-{:012x}", self.serial)
    }

    pub(crate) fn cni_args(&self) -> [[String; 2]; 3] {
        [
            ("K8S_POD_NAMESPACE", NAMESPACE.into()),
            ("K8S_POD_NAME", self.name()),
            ("K8S_POD_UID", self.uid()),
        ]
        .map(|(name, value)| [name.to_owned(), value])
    }

    /// The object of a pod that was just scheduled.
    pub(crate) fn object(&self) -> Value {
        let mut metadata = json!({
            "uid": self.uid(),
            "annotations": {"k8s.v1.cni.cncf.io/networks": self.workload.definition()},
        });
        if self.workload == Workload::Machine {
            let name = format!("vm{}", self.ordinal);
            metadata["labels"] =
                json!({"kubevirt.io": "virt-launcher", "vm.kubevirt.io/name": name});
            metadata["ownerReferences"] = json!([{"kind": "VirtualMachineInstance", "name": name}]);
        }
        let node = format!("n{}", self.node);
        json!({"metadata": metadata, "spec": {"nodeName": node}, "status": {"phase": "Pending"}})
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Sandbox {
    pub(crate) pod: Pod,
    pub(crate) id: String,
    /// The configuration of the ADD. Multus uses it for the DEL too.
    pub(crate) config: Value,
    pub(crate) addresses: Vec<IpNet>,
}

impl Sandbox {
    pub(crate) fn ips(&self) -> Vec<IpAddr> {
        self.addresses.iter().map(IpNet::addr).collect()
    }

    pub(crate) fn uses_quorate(&self) -> bool {
        ipam(&self.config)["type"] == "quorate"
    }

    /// The change of the pod's object once it runs.
    pub(crate) fn status(&self) -> Value {
        let name = self.pod.workload.definition();
        let networks = json!([{"name": name, "interface": INTERFACE, "ips": self.ips()}]);
        json!({
            "metadata": {"annotations": {NETWORK_STATUS: networks.to_string()}},
            "status": {"phase": "Running"},
        })
    }

    /// libcni's cached result.
    pub(crate) fn cached(&self, netns: &Path) -> Value {
        let ips = self.addresses.iter().map(|address| json!({"address": address, "interface": 0}));
        json!({
            "kind": "cniCacheV1", "containerId": self.id, "ifName": INTERFACE,
            "networkName": self.config["name"], "netns": netns, "cniArgs": self.pod.cni_args(),
            "config": ByteString(self.config.to_string().into_bytes()),
            "result": {
                "cniVersion": self.config["cniVersion"], "ips": ips.collect::<Value>(),
                "interfaces": [{"name": INTERFACE, "sandbox": netns}],
            },
        })
    }
}
