//! The key `identity`: the name for which a pod's addresses wait (docs/operate/identities.md).

use quorate_proto::identity::{Identity, LAUNCHER_PREFIX, Origin, is_cut, is_pod_name};
use quorate_proto::limits::MAX_NAME_BYTES;
use serde_json::Value;

use super::error::Error;
use super::fields::Fields;
use super::remark::Remark;

/// The key `identity`, and whose it is.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Configured {
    name: Option<String>,
    /// The pod has set it, and not the network for all its pods.
    is_of_pod: bool,
}

impl Configured {
    /// The identity that the cluster gets for the pod with this name.
    ///
    /// If the name of a launcher pod was cut, its own identity tells its virtual machine from others. That of the network
    /// does not, so it must not let launcher pods share addresses.
    pub fn of(&self, pod: &str) -> Option<String> {
        let name = self.name.as_deref()?;
        if !is_cut(pod) || name.is_empty() {
            return Some(name.to_owned());
        }
        let short = name.trim_start_matches(LAUNCHER_PREFIX);
        let fits = LAUNCHER_PREFIX.len() + short.len() <= MAX_NAME_BYTES;
        Some(if self.is_of_pod && fits {
            format!("{LAUNCHER_PREFIX}{short}")
        } else {
            short.to_owned()
        })
    }
}

/// Reads the key of the network (`ipam`) and that of one pod (`args.cni`). The pod's value counts, unless the network's
/// is empty: that turns identities off for all its pods.
///
/// # Errors
/// If that of the network is not a name that a pod could have.
pub(super) fn read(
    ipam: &mut Fields,
    of_pod: &mut Fields,
    remarks: &mut Vec<Remark>,
) -> Result<Configured, Error> {
    // All plugins of a network get `args.cni`, so the key may be meant for another one.
    let of_pod = take(of_pod).unwrap_or_else(|error| {
        remarks.push(Remark::warning(of_pod.name("identity"), format!("is ignored: {error}")));
        None
    });
    Ok(match (take(ipam)?, of_pod) {
        (Some(off), _) if off.is_empty() => Configured { name: Some(off), is_of_pod: false },
        (of_network, of_pod) => {
            Configured { is_of_pod: of_pod.is_some(), name: of_pod.or(of_network) }
        }
    })
}

/// The warning if a virtual machine cannot keep its address, or `liveMigration` cannot work. The name of the pod
/// is empty if it is unknown.
pub(super) fn migration_warning(pod: &str, identity: &Configured, shares: bool) -> Option<Remark> {
    let identity = identity.of(pod);
    let is_known = Identity::of(pod, identity.as_deref()).origin == Origin::VirtualMachine;
    let origin = Identity::of(pod, None).origin;
    if identity.as_deref() == Some("") {
        let may_migrate =
            pod.is_empty() || matches!(origin, Origin::VirtualMachine | Origin::CutName);
        let text = "has no effect, because identity is empty: remove one of the two";
        return (shares && may_migrate).then(|| Remark::warning("ipam.liveMigration", text));
    }
    let text = "is missing for this virtual machine, whose name has more than 42 characters: install the chart's \
        admission policy, so that it keeps its address";
    (origin == Origin::CutName && !is_known).then(|| Remark::warning("args.cni.identity", text))
}

fn take(fields: &mut Fields) -> Result<Option<String>, Error> {
    let field = fields.name("identity");
    let name = match fields.take("identity") {
        None => return Ok(None),
        Some(Value::String(name)) => name,
        Some(other) => return Err(Error::of_type(field, "a name, or \"\" for none", &other)),
    };
    if name.is_empty() || name.len() <= MAX_NAME_BYTES && is_pod_name(&name) {
        return Ok(Some(name));
    }
    let problem = if name.contains('/') {
        "write the name alone: the namespace is always that of the pod".to_owned()
    } else {
        format!(
            "write it like the name of a pod, such as mail: up to {MAX_NAME_BYTES} of a-z, 0-9, - and ."
        )
    };
    Err(Error::invalid(field, name, problem))
}
