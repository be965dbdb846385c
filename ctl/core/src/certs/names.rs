//! Names of the files of an authority and its certificates.

use quorate_tls::{Identity, Role};

use super::error::Error;

/// File name of the authority, without extension.
pub const AUTHORITY: &str = "ca";
/// The same of the authority for nodes. No holder has this name.
pub const NODE_AUTHORITY: &str = "ca-nodes";
/// File name of the Secrets.
pub const SECRETS: &str = "secrets.yaml";

/// File name of a holder's certificate and key, without extension: `quorate-0` for that replica, `node` for the shared
/// node certificate, `admin` for an admin of that name, `admin-alice` for another one, `node-east_w1` for a node of
/// a cluster.
pub fn stem(holder: &Identity) -> String {
    match (holder.role(), holder.name()) {
        (Role::Peer, name) => name.to_owned(),
        (Role::Node, "*") => "node".to_owned(),
        (role, name) if role.as_str() == name && role != Role::Node => name.to_owned(),
        (role, name) => format!("{role}-{}", name.replace('/', "_").replace('*', "ALL")),
    }
}

/// File name of a certificate.
pub fn certificate_file(stem: &str) -> String {
    format!("{stem}.crt")
}

/// File name of a key.
pub fn key_file(stem: &str) -> String {
    format!("{stem}.key")
}

/// The identities of replicas. Refuses a name that is given twice, or whose files would be those of another holder.
pub fn replicas(names: &[String]) -> Result<Vec<Identity>, Error> {
    let mut replicas: Vec<Identity> = Vec::new();
    for name in names {
        let replica = replica(name)?;
        if replicas.contains(&replica) {
            return Err(Error::DuplicateName(name.clone()));
        }
        replicas.push(replica);
    }
    Ok(replicas)
}

/// The identity of a replica. Refuses a name whose files would be those of another holder.
pub fn replica(name: &str) -> Result<Identity, Error> {
    let roles = ["node", "admin", "viewer"];
    let others = |role: &&str| {
        name.strip_prefix(*role).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    };
    if [AUTHORITY, NODE_AUTHORITY].contains(&name)
        || roles.iter().any(others)
        || name.starts_with('.')
    {
        return Err(Error::ReservedName(name.to_owned()));
    }
    Ok(Identity::new(Role::Peer, name)?)
}

#[cfg(test)]
mod tests {
    use super::{replicas, stem};
    use quorate_tls::Identity;

    #[test]
    fn every_holder_has_files_of_its_own() {
        for (uri, expected) in [
            ("quorate://peer/quorate-0", "quorate-0"),
            ("quorate://node/*", "node"),
            ("quorate://node/node", "node-node"),
            ("quorate://node/worker-1", "node-worker-1"),
            ("quorate://node/east/w1", "node-east_w1"),
            ("quorate://admin/admin", "admin"),
            ("quorate://admin/alice", "admin-alice"),
            ("quorate://viewer/viewer", "viewer"),
        ] {
            assert_eq!(stem(&uri.parse::<Identity>().unwrap()), expected, "{uri}");
        }
        for name in ["ca", "node", "node-1", "admin-alice", "viewer", "..", ".hidden", "a/b", ""] {
            assert!(replicas(&[name.to_owned()]).is_err(), "{name}");
        }
        assert!(replicas(&["a".into(), "a".into()]).is_err());
        assert_eq!(replicas(&["nodes".into(), "quorate-0".into()]).unwrap().len(), 2);
    }
}
