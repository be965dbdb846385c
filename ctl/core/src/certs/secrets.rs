//! Writes certificates as Kubernetes Secrets.

use std::collections::BTreeMap;

use quorate_text::yaml;
use serde::{Deserialize, Serialize};

use super::authority::Issued;
use super::error::Error;

/// Name of the Secret with the certificates of all replicas.
pub const SERVER_SECRET: &str = "quorate-server-tls";
/// Name of the Secret with the authorities that nodes trust, and their shared certificate if there is one.
pub const NODE_SECRET: &str = "quorate-node-tls";
/// Name of the Secret with the admin certificate. Whoever can read it is an admin.
pub const ADMIN_SECRET: &str = "quorate-admin-tls";
/// Name of the Secret with the certificate of the job that makes backups.
pub const BACKUP_SECRET: &str = "quorate-backup-tls";
/// Name of the Secret with the certificate of the controller.
pub const CONTROLLER_SECRET: &str = "quorate-controller-tls";

/// Name of the Secret with the chart's authority. Its `tls.crt` has all trusted authorities, and its `tls.key` the key of the
/// first one, which signs.
pub const AUTHORITY_SECRET: &str = "quorate-ca";
/// Name of the Secret with the authority for nodes. Only replicas mount it.
pub const NODE_AUTHORITY_SECRET: &str = "quorate-node-ca";

/// The fields are in the order in which manifests are usually written.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Secret<'a> {
    api_version: &'static str,
    kind: &'static str,
    metadata: Metadata<'a>,
    r#type: &'static str,
    string_data: BTreeMap<String, &'a str>,
}

#[derive(Serialize)]
struct Metadata<'a> {
    name: &'static str,
    namespace: &'a str,
    labels: BTreeMap<&'static str, &'static str>,
}

/// Manifests of Secrets: for the replicas, and for each client by the name of its Secret. The replicas share one, since the pods of
/// a StatefulSet share one template; each pod uses the files of its own name.
pub fn manifests(
    namespace: &str,
    ca: &str,
    replicas: &BTreeMap<String, Issued>,
    clients: &BTreeMap<&str, Issued>,
) -> Result<String, Error> {
    if !is_name(namespace) {
        return Err(Error::SecretName(namespace.to_owned()));
    }
    let mut server = BTreeMap::from([("ca.crt".to_owned(), ca)]);
    for (name, issued) in replicas {
        // The name of a replica is that of its pod, too.
        if !is_name(name) {
            return Err(Error::SecretName(name.clone()));
        }
        server.insert(format!("{name}.crt"), &issued.certificate);
        server.insert(format!("{name}.key"), &issued.key);
    }
    let mut text = String::from(
        "# This file has private keys: protect it like them. Apply it with\n\
         # kubectl apply --server-side -f FILE\n",
    );
    let mut add = |name, r#type, string_data| -> Result<(), Error> {
        let labels = BTreeMap::from([("app.kubernetes.io/name", "quorate")]);
        let metadata = Metadata { name, namespace, labels };
        let secret = Secret { api_version: "v1", kind: "Secret", metadata, r#type, string_data };
        text.push_str("---\n");
        text.push_str(&yaml::write(&secret)?);
        Ok(())
    };
    add(SERVER_SECRET, "Opaque", server)?;
    for name in [NODE_SECRET, ADMIN_SECRET, BACKUP_SECRET, NODE_AUTHORITY_SECRET] {
        let Some(issued) = clients.get(name) else { continue };
        let data = BTreeMap::from([
            ("ca.crt".to_owned(), ca),
            ("tls.crt".to_owned(), issued.certificate.as_str()),
            ("tls.key".to_owned(), issued.key.as_str()),
        ]);
        add(name, "kubernetes.io/tls", data)?;
    }
    Ok(text)
}

/// What a new file of manifests takes over from the existing one.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ExistingSecrets {
    /// The namespace that they are for.
    pub namespace: Option<String>,
    /// Whether the admin certificate is in it.
    pub admin: bool,
}

/// Reads a file that [`manifests`] wrote. Someone may have edited it: reading stops at the first document that is not a
/// Secret.
pub fn existing(text: &str) -> ExistingSecrets {
    #[derive(Deserialize)]
    struct Known {
        metadata: Names,
    }
    #[derive(Deserialize)]
    struct Names {
        name: String,
        namespace: String,
    }
    let mut existing = ExistingSecrets::default();
    for document in yaml::stream(&mut text.as_bytes()) {
        let Ok(Known { metadata }) = document else { break };
        existing.admin |= metadata.name == ADMIN_SECRET;
        existing.namespace.get_or_insert(metadata.namespace);
    }
    existing
}

/// Whether it is a DNS label, as the names of namespaces and of our pods must be.
fn is_name(text: &str) -> bool {
    let fits = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    (1..=63).contains(&text.len())
        && text.bytes().all(fits)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

#[cfg(test)]
mod tests {
    use super::{
        ADMIN_SECRET, BTreeMap, ExistingSecrets, Issued, NODE_SECRET, existing, manifests,
    };

    #[test]
    fn manifests_are_read_back() {
        let issued = |name| (name, Issued { certificate: "c\n".into(), key: "k\n".into() });
        // Without quotes, YAML would read some of these names as a number or null.
        for namespace in ["ipam", "123", "null"] {
            for admin in [None, Some(ADMIN_SECRET)] {
                let clients = admin.into_iter().chain([NODE_SECRET]).map(issued).collect();
                let text = manifests(namespace, "ca", &BTreeMap::new(), &clients).unwrap();
                let namespace = Some(namespace.to_owned());
                assert_eq!(
                    existing(&text),
                    ExistingSecrets { namespace, admin: admin.is_some() },
                    "{text}"
                );
            }
        }
        for text in ["", "nonsense", "---\na: [", "---\nmetadata: {name: x}\n"] {
            assert_eq!(existing(text), ExistingSecrets::default(), "{text}");
        }
    }
}
