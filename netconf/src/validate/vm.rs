//! `--vm`: checks the addresses that VirtualMachines have chosen.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_text::words::escape;
use quorate_text::{encoding, yaml};
use serde_json::{Map, Value};

use crate::config::spelling::meant;
use crate::config::vm::{ANNOTATION, chosen};

/// One line for each network that has addresses, or the first mistake.
pub(super) fn check(bytes: &[u8]) -> Result<String, String> {
    let text = encoding::text(bytes).map_err(|why| why.to_string())?;
    let documents = yaml::values(&text).map_err(|why| why.to_string())?;
    let objects = documents
        .iter()
        .flat_map(|it| it["items"].as_array().map_or(std::slice::from_ref(it), Vec::as_slice));
    let vms = Vec::from_iter(objects.filter(|it| it["kind"] == "VirtualMachine"));
    if vms.is_empty() {
        return Err("there is no VirtualMachine in it".to_owned());
    }
    let (mut lines, mut taken) = (String::new(), BTreeSet::new());
    for vm in vms {
        let name = escape(vm["metadata"]["name"].as_str().unwrap_or("?"));
        let found = of_vm(vm, &mut taken)
            .map_err(|why| format!("VirtualMachine {name}: {}", escape(&why)))?;
        found.iter().for_each(|line| lines += &format!("{name}: {}\n", escape(line)));
    }
    Ok(lines)
}

/// `taken` has the addresses of the VMs before this one, each with its Multus network.
fn of_vm(vm: &Value, taken: &mut BTreeSet<(String, IpAddr)>) -> Result<Vec<String>, String> {
    let template = &vm["spec"]["template"];
    let text = match &template["metadata"]["annotations"][ANNOTATION] {
        Value::String(text) => text,
        Value::Null if vm["metadata"]["annotations"][ANNOTATION].is_null() => {
            let keys = [vm, template].map(|it| it["metadata"]["annotations"].as_object());
            let mut keys = keys.into_iter().flatten().flat_map(Map::keys);
            return match keys
                .find(|it| it.contains("kubevirt.io/addr") || meant(it, [ANNOTATION]).is_some())
            {
                Some(key) => Err(format!("the annotation {key} has no effect: write {ANNOTATION}")),
                None => Ok(vec!["chooses no address".to_owned()]),
            };
        }
        Value::Null => {
            return Err(format!("move {ANNOTATION} to spec.template.metadata.annotations"));
        }
        _ => return Err(format!("put the value of {ANNOTATION} in single quotes")),
    };
    let networks = template["spec"]["networks"].as_array().into_iter().flatten();
    let additional =
        networks.filter(|it| it["multus"].is_object() && it["multus"]["default"] != true);
    let additional = Vec::from_iter(additional);
    let line = |(network, addresses): (String, Vec<IpAddr>)| {
        let Some(found) = additional.iter().find(|it| it["name"] == network) else {
            let names = Vec::from_iter(additional.iter().filter_map(|it| it["name"].as_str()));
            return Err(format!(
                "{network:?} is not the name of one of its additional networks, which are: {}",
                names.join(", ")
            ));
        };
        if addresses.is_empty() {
            return Err(format!("{network:?} has no address: name one, or remove that key"));
        }
        let multus = format!("{} {}", vm["metadata"]["namespace"], found["multus"]["networkName"]);
        if let Some(twice) = addresses.iter().find(|it| !taken.insert((multus.clone(), **it))) {
            return Err(format!("{twice} is chosen twice in this file: choose another"));
        }
        let addresses = Vec::from_iter(addresses.iter().map(ToString::to_string));
        Ok(format!("network {network} gets {}", addresses.join(", ")))
    };
    chosen(text).map_err(|why| why.to_string())?.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::{ANNOTATION, check};

    fn vm(of_object: &str, of_template: &str) -> Result<String, String> {
        let annotations = |value: &str| match value {
            "" => "{}".to_owned(),
            value => format!("{{{ANNOTATION}: {value}}}"),
        };
        let text = format!(
            "kind: VirtualMachine\nmetadata: {{name: erp, annotations: {}}}\nspec:\n  template:\n    \
             metadata: {{annotations: {}}}\n    spec:\n      networks: [{{name: blue, multus: {{networkName: vms}}}}]",
            annotations(of_object),
            annotations(of_template)
        );
        check(text.as_bytes())
    }

    #[test]
    fn an_address_that_would_not_take_effect_is_an_error() {
        let good = r#"'{"blue": ["10.20.0.5"]}'"#;
        assert_eq!(vm("", good).as_deref(), Ok("erp: network blue gets 10.20.0.5\n"));
        assert_eq!(vm("", "").as_deref(), Ok("erp: chooses no address\n"));
        for (refused, words) in [
            (vm(good, ""), "move"),
            (vm("", r#"{"blue": ["10.20.0.5"]}"#), "single quotes"),
            (vm("", r#"'{"vms": ["10.20.0.5"]}'"#), "which are: blue"),
            (vm("", r#"'{"blue": ["10.20.0"]}'"#), "not an IP address"),
            (check(b"kind: Pod"), "no VirtualMachine"),
            (vm("", r#"'{"blue": []}'"#), "has no address"),
            (vm("", r#"'{"blue": ["10.20.0.5", "10.20.0.5"]}'"#), "twice"),
            (
                check(
                    b"{kind: VirtualMachine, metadata: {annotations: {kubevirt.io/addresses: x}}}",
                ),
                "has no effect",
            ),
        ] {
            assert!(refused.as_ref().is_err_and(|it| it.contains(words)), "{refused:?}");
        }
    }
}
