//! Checks identities: that of a pod's configuration, and that of a reservation.

use quorate_proto::identity::{is_pattern, is_pod_name};

use super::{Malformed, parse};

/// Longest name of a namespace.
const MAX_LABEL: usize = 63;

/// The identity that a pod's configuration gives it within its namespace. It may be empty.
pub fn of_pod(identity: &str) -> Result<String, Malformed> {
    if identity.contains('/') {
        return Err(Malformed::new(
            "pod.identity",
            identity,
            "must be a name without its namespace",
        ));
    }
    parse::optional_name("pod.identity", identity)
}

/// Refuses the identity of a reservation if no pod can have it. An empty one means no identity.
///
/// Only new requests are checked. Earlier releases accepted other identities, which stay valid in logs and states.
pub fn check(identity: &str) -> Result<(), Malformed> {
    let bad = |problem: &str| Err(Malformed::new("reservation.identity", identity, problem));
    if identity.is_empty() || identity == "*" {
        return Ok(());
    }
    let (namespace, name) = match identity.split('/').collect::<Vec<_>>()[..] {
        [namespace, name] => (namespace, name),
        [cluster, namespace, name] if !cluster.is_empty() => (namespace, name),
        _ => return bad("must be NAMESPACE/NAME or CLUSTER/NAMESPACE/NAME, such as shop/db-0"),
    };
    // All pods of a namespace.
    let name = if is_pattern(identity) { "any" } else { name };
    if [namespace, name].iter().any(|part| part.contains(['*', '?', '[']))
        || identity.starts_with("*/")
    {
        return bad(
            "is a pattern, but only a whole name can be *, as in shop/*. For a single pod, use its full name, such as \
             shop/db-0, or the name of a launcher pod without the random end, such as dev/virt-launcher-web",
        );
    }
    if namespace.chars().chain(name.chars()).any(|c| c.is_ascii_uppercase()) {
        return bad(
            "has capital letters, which names of pods and namespaces cannot have; use lower case",
        );
    }
    if !is_pod_name(namespace)
        || namespace.contains('.')
        || namespace.len() > MAX_LABEL
        || !is_pod_name(name)
    {
        return bad(
            "is not a valid pod name. A namespace has up to 63 characters of a-z, 0-9 and -. A pod name can also have dots. \
             Each part must begin and end with a letter or digit, such as shop/db-0",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn only_valid_pod_names_are_accepted() {
        let long = "a".repeat(64);
        let label = "a".repeat(63);
        for good in [
            "",
            "shop/db-0",
            "kube-system/a.b-1.c",
            "0/0",
            "East/shop/db-0",
            "*",
            "shop/*",
            "east/shop/*",
            &format!("{label}/{long}"),
        ] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for (bad, rule) in [
            ("vms/virt-launcher-vm3-*", "pattern"),
            ("vms/vm[0-9]", "pattern"),
            ("*/db-0", "pattern"),
            ("*/shop/*", "pattern"),
            ("Shop/DB-0", "capital"),
            ("db-0", "NAMESPACE/NAME"),
            ("/db-0", "not a valid"),
            ("shop/", "not a valid"),
            ("shop/db_0", "not a valid"),
            ("shop/-db", "not a valid"),
            ("shop/db-", "not a valid"),
            ("shop/db..0", "not a valid"),
            ("east/shop/db/0", "NAMESPACE/NAME"),
            ("/shop/db-0", "NAMESPACE/NAME"),
            ("sh.op/db-0", "not a valid"),
            ("shop/dü", "not a valid"),
            (&format!("{long}/db-0"), "not a valid"),
        ] {
            let refused = check(bad).unwrap_err();
            assert!(refused.problem.contains(rule), "{bad}: {refused}");
        }
    }
}
