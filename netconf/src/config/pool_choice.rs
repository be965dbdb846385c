//! A pod's choice among the pools of its network: `args.cni.pools`.
//!
//! It can only drop names. Otherwise everyone who may create a pod could take addresses of any pool.

use std::collections::BTreeSet;

use quorate_proto::limits::MAX_SLOTS;

use super::error::Error;
use super::fields::Fields;
use super::remark::Remark;
use super::slots::{Choice, Origin, Slots, pool_names};

/// What a pod that was written for nv-ipam may have.
const OF_NV_IPAM: [&str; 3] = ["poolNames", "allocateIPWithIndex", "allocateDefaultGateway"];

/// Keeps only the pools that the pod names, in the order of the network. A slot without any is dropped.
pub(super) fn narrow(slots: &mut Slots, of_pod: &mut Fields) -> Result<(), Error> {
    for key in OF_NV_IPAM {
        let text = "is a key of nv-ipam, which has no effect here: see docs/operate/topology.md";
        let field = of_pod.name(key);
        slots
            .remarks
            .extend(of_pod.take(key).map(|value| Remark::ineffective(field, text).of(value)));
    }
    if let Some(value) = of_pod.take("pool") {
        let text = "has no effect: choose pools with the list args.cni.pools";
        slots.remarks.push(Remark::ineffective(of_pod.name("pool"), text).of(value));
    }
    let field = of_pod.name("pools");
    let offered: Vec<_> =
        slots.slots.iter().flat_map(|slot| &slot.choices).filter_map(name).collect();
    if offered.is_empty() {
        let text = "has no effect, because the network has no ipam.pools to choose from";
        slots
            .remarks
            .extend(of_pod.take("pools").map(|value| Remark::ineffective(field, text).of(value)));
        return Ok(());
    }
    let mut wanted = BTreeSet::new();
    for value in of_pod.list("pools", MAX_SLOTS * MAX_SLOTS)? {
        for one in pool_names(&field, value)?.iter().filter_map(name) {
            if !offered.contains(&one) {
                let problem =
                    format!("not a pool of this network: choose among {}", offered.join(", "));
                return Err(Error::invalid(field, one, problem));
            }
            wanted.insert(one.to_owned());
        }
    }
    if !wanted.is_empty() {
        slots.slots.retain_mut(|slot| {
            slot.choices.retain(|choice| name(choice).is_none_or(|one| wanted.contains(one)));
            slot.origin != Origin::Pools || !slot.choices.is_empty()
        });
    }
    Ok(())
}

fn name(choice: &Choice) -> Option<&str> {
    match choice {
        Choice::Pool(name) => Some(name),
        Choice::Range(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::cni::Verb;
    use crate::cni::args::Args;
    use crate::config::{Addressing, Network};

    /// The pools and ranges of the request, and the remarks.
    fn chosen(ipam: Value, of_pod: Value) -> Result<(String, usize), String> {
        let config = json!({"cniVersion": "1.0.0", "name": "n", "ipam": ipam, "args": {"cni": {"pools": of_pod}}});
        let mut network = Network::parse(Verb::Add, config.to_string().as_bytes()).unwrap();
        let addressing =
            Addressing::parse(&mut network, &Args::default()).map_err(|error| error.to_string())?;
        Ok((addressing.label(), network.remarks.len()))
    }

    #[test]
    fn a_pod_can_only_drop_pools_of_its_network() {
        let ipam = || json!({"range": "10.0.0.0/24", "pools": [["a", "b", "c"], "v6"]});
        for (of_pod, left) in [
            (json!(["c", "v6", "a"]), "10.0.0.0/24+a,c+v6"),
            (json!([["b"], ["v6"]]), "10.0.0.0/24+b+v6"),
            (json!(["b"]), "10.0.0.0/24+b"),
            (json!([]), "10.0.0.0/24+a,b,c+v6"),
            (json!(null), "10.0.0.0/24+a,b,c+v6"),
        ] {
            assert_eq!(chosen(ipam(), of_pod), Ok((left.to_owned(), 0)));
        }
        let refused = chosen(ipam(), json!(["a", "secret"])).unwrap_err();
        assert!(refused.contains("args.cni.pools") && refused.contains("a, b, c, v6"), "{refused}");
        assert!(chosen(ipam(), json!("a")).is_err() && chosen(ipam(), json!([7])).is_err());
    }

    #[test]
    fn the_keys_of_nv_ipam_are_reported() {
        let config = json!({"cniVersion": "1.0.0", "name": "n", "ipam": {"pools": ["a"]}, "args": {"cni": {"poolNames": ["a"]}}});
        let mut network = Network::parse(Verb::Add, config.to_string().as_bytes()).unwrap();
        Addressing::parse(&mut network, &Args::default()).unwrap();
        assert!(format!("{:?}", network.remarks).contains("args.cni.poolNames"));
    }

    #[test]
    fn a_choice_in_a_network_without_pools_is_reported() {
        assert_eq!(
            chosen(json!({"range": "10.0.0.0/24"}), json!(["a"])),
            Ok(("10.0.0.0/24".into(), 1))
        );
    }
}
