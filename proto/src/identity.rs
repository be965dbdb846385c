//! The identity of a pod: the name under which it is known across restarts
//! (docs/operate/identities.md).
//!
//! The state machine decides by these rules, and `quorate validate` explains them. A change here
//! needs a new cluster version.

/// Beginning of the name of each pod in which KubeVirt runs a virtual machine.
pub const LAUNCHER_PREFIX: &str = "virt-launcher-";

/// Length of the random end of a name that Kubernetes generates.
const RANDOM_END: usize = 5;
/// Kubernetes cuts a generated name so that it has this length with its random end.
const CUT_AT: usize = 63;

/// The identity of a pod within its namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity<'a> {
    /// The part after `NAMESPACE/`.
    pub name: &'a str,
    /// The rule that it comes from.
    pub origin: Origin,
}

/// The rules for identities. The first one that fits a pod applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The configuration says `"identity": ""`.
    Disabled,
    /// A launcher pod without a configured identity whose name may have been cut, so that two
    /// virtual machines could look like one.
    CutName,
    /// A launcher pod: its name without the random end. If that may have been cut, a configured
    /// identity that begins with [`LAUNCHER_PREFIX`] stands for it.
    VirtualMachine,
    /// The configuration names the identity.
    Configured,
    /// The name ends in `-` and one to four digits, as in a StatefulSet. Five digits could be the
    /// random end of a Deployment's pod.
    Numbered,
    /// Any other pod.
    Other,
}

impl<'a> Identity<'a> {
    /// The identity of the pod with this name. `configured` is the value of the key `identity`.
    pub fn of(pod: &'a str, configured: Option<&'a str>) -> Identity<'a> {
        let (stem, end) = pod.rsplit_once('-').unwrap_or_default();
        let is_random = end.len() == RANDOM_END
            && end.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
        let is_number =
            (1..RANDOM_END).contains(&end.len()) && end.bytes().all(|byte| byte.is_ascii_digit());
        let (name, origin) = match configured {
            Some("") => (pod, Origin::Disabled),
            None if is_cut(pod) => (pod, Origin::CutName),
            Some(name) if is_cut(pod) => match name.starts_with(LAUNCHER_PREFIX) {
                true => (name, Origin::VirtualMachine),
                false => (name, Origin::Configured),
            },
            _ if stem.starts_with(LAUNCHER_PREFIX) && is_random => (stem, Origin::VirtualMachine),
            Some(name) => (name, Origin::Configured),
            None if is_number => (pod, Origin::Numbered),
            None => (pod, Origin::Other),
        };
        Identity { name, origin }
    }

    /// Whether a pod with this identity is expected to come back, so that its addresses wait for it.
    pub fn returns(&self) -> bool {
        matches!(self.origin, Origin::VirtualMachine | Origin::Configured | Origin::Numbered)
    }
}

/// The workload that the pods of an identity may belong to: the identity of a virtual machine, or that of a StatefulSet's
/// pod without its number. What stands before the name, such as `CLUSTER/NAMESPACE/`, stays.
pub fn workload_of(identity: &str) -> Option<&str> {
    let name = identity.rsplit('/').next()?;
    if name.starts_with(LAUNCHER_PREFIX) {
        return Some(identity);
    }
    number_of(name).map(|_| identity.trim_end_matches(|it: char| it.is_ascii_digit()))
}

/// The number at the end of a pod's name, as in a StatefulSet.
pub fn number_of(pod: &str) -> Option<u16> {
    let is_numbered = Identity::of(pod, None).origin == Origin::Numbered;
    pod.rsplit('-').next().filter(|_| is_numbered)?.parse().ok()
}

/// Kind and name of a [workload](workload_of) in Kubernetes, such as `StatefulSet shop/db`.
pub fn describe_workload(workload: &str) -> String {
    let mut parts = workload.rsplit('/');
    let (name, namespace) = parts.next().zip(parts.next()).unwrap_or_default();
    match name.strip_prefix(LAUNCHER_PREFIX) {
        Some(vm) => format!("VirtualMachine {namespace}/{vm}"),
        None => format!("StatefulSet {namespace}/{}", name.trim_end_matches('-')),
    }
}

/// The launcher pods for which the address of `CLUSTER/NAMESPACE/POD` waits, if that pod's name was cut.
pub fn describe_cut_name(identity: &str) -> String {
    let mut parts = identity.rsplit('/');
    let (pod, namespace) = parts.next().zip(parts.next()).unwrap_or_default();
    format!("the last pod {namespace}/{}*", cut_name(pod).unwrap_or(pod))
}

/// Whether the identity of a reservation stands for many pods: `*`, `NAMESPACE/*` or `CLUSTER/NAMESPACE/*`. These get its
/// addresses only by naming them.
pub fn is_pattern(identity: &str) -> bool {
    identity.rsplit('/').next() == Some("*")
}

/// Whether this is the name of a launcher pod that Kubernetes may have cut.
pub fn is_cut(pod: &str) -> bool {
    cut_name(pod).is_some()
}

/// Such a name without its random end. Several virtual machines can have the same.
pub fn cut_name(pod: &str) -> Option<&str> {
    let is_cut = pod.starts_with(LAUNCHER_PREFIX) && pod.len() >= CUT_AT;
    pod.get(..CUT_AT - RANDOM_END).filter(|_| is_cut)
}

/// Whether a pod could have this name, if it is not too long: parts of `a-z`, `0-9` and `-` with dots
/// between them, each with a letter or digit at both ends.
pub fn is_pod_name(name: &str) -> bool {
    let inside = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    name.split('.').all(|part| {
        !part.is_empty()
            && part.bytes().all(inside)
            && !part.starts_with('-')
            && !part.ends_with('-')
    })
}

#[cfg(test)]
mod tests {
    use super::Origin::{Configured, CutName, Disabled, Numbered, Other, VirtualMachine};
    use super::*;

    #[test]
    fn the_first_rule_that_fits_applies() {
        let launcher = "virt-launcher-web-x7k2p";
        for (pod, configured, name, origin) in [
            ("db-0", Some(""), "db-0", Disabled),
            (launcher, Some(""), launcher, Disabled),
            (launcher, None, "virt-launcher-web", VirtualMachine),
            (launcher, Some("mail"), "virt-launcher-web", VirtualMachine),
            ("virt-launcher-db-1-24567", None, "virt-launcher-db-1", VirtualMachine),
            ("virt-launcher-x7k2p", None, "virt-launcher-x7k2p", Other),
            ("virt-launcher-web-1", None, "virt-launcher-web-1", Numbered),
            ("db-0", Some("mail"), "mail", Configured),
            ("db-0", None, "db-0", Numbered),
            ("db-9999", None, "db-9999", Numbered),
            ("web-5d8f7-24567", None, "web-5d8f7-24567", Other),
            ("db0", None, "db0", Other),
            ("db-", None, "db-", Other),
            ("7", None, "7", Other),
        ] {
            assert_eq!(Identity::of(pod, configured), Identity { name, origin });
        }
    }

    #[test]
    fn an_identity_names_its_workload() {
        for (identity, expected) in [
            ("k/shop/db-12", Some("StatefulSet shop/db")),
            ("k/shop/db-2-0", Some("StatefulSet shop/db-2")),
            ("k/dev/virt-launcher-db-1", Some("VirtualMachine dev/db-1")),
            ("k/shop/mail", None),
            ("k/shop-1/web-24567", None),
        ] {
            assert_eq!(workload_of(identity).map(describe_workload).as_deref(), expected);
        }
    }

    #[test]
    fn a_virtual_machine_may_have_a_name_of_42_characters() {
        for (length, origin) in [(42, VirtualMachine), (43, CutName)] {
            let pod = format!("virt-launcher-{}-x7k2p", "a".repeat(length));
            assert_eq!(Identity::of(&pod, None).origin, origin);
        }
        let cut = format!("virt-launcher-{}x7k2p", "a".repeat(44));
        for (name, origin) in [("virt-launcher-erp", VirtualMachine), ("erp", Configured)] {
            assert_eq!(Identity::of(&cut, Some(name)), Identity { name, origin });
        }
    }
}
