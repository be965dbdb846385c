//! Identities in certificates: a role and a name, written as a URI.

use std::fmt;
use std::str::FromStr;

/// Beginning of every identity.
const SCHEME: &str = "quorate://";

/// Longest name in bytes. Names of Kubernetes nodes and pods are not longer.
const MAX_NAME: usize = 253;

/// Role of a certificate's holder. The server's table of RPCs says what each role may do.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display, strum::IntoStaticStr,
)]
#[strum(serialize_all = "lowercase")]
pub enum Role {
    /// A replica.
    Peer,
    /// The plugin and the agent of a node.
    Node,
    /// An operator who may read and change everything.
    Admin,
    /// An operator who may only read.
    Viewer,
    /// A job that may only make backups.
    Backup,
    /// The jobs of one Kubernetes cluster, which keep its token keys current.
    Cluster,
    /// The controller of one Kubernetes cluster.
    Controller,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 7] = [
        Role::Peer,
        Role::Node,
        Role::Admin,
        Role::Viewer,
        Role::Backup,
        Role::Cluster,
        Role::Controller,
    ];

    /// The role's name in the URI.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A role and a name, such as `quorate://admin/alice` or `quorate://node/east/worker-17`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity {
    role: Role,
    name: String,
}

/// Why a text is not an [`Identity`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The text does not begin with `quorate://`.
    #[error("{0:?} does not begin with quorate://")]
    Scheme(String),
    /// The role is missing or unknown.
    #[error(
        "{0:?} has no known role: write quorate://ROLE/NAME, with peer, node, admin, viewer, backup, cluster or controller"
    )]
    Role(String),
    /// The name is empty, too long, or has invalid characters.
    #[error(
        "{0:?} is not a valid name: use 1 to 253 letters, digits and . _ - + @ ~. A node is \
         CLUSTER/NAME, and the name * stands for all nodes"
    )]
    Name(String),
}

impl Identity {
    /// Creates an identity.
    ///
    /// # Errors
    /// [`IdentityError::Name`].
    pub fn new(role: Role, name: &str) -> Result<Identity, IdentityError> {
        let fits = |b: u8| b.is_ascii_alphanumeric() || b"._-+@~".contains(&b);
        let is_plain = |part: &str| (1..=MAX_NAME).contains(&part.len()) && part.bytes().all(fits);
        let is_node = |part: &str| part == "*" || is_plain(part);
        let is_valid = match (role, name.split_once('/')) {
            (Role::Node, Some((cluster, node))) => is_plain(cluster) && is_node(node),
            (Role::Node, None) => is_node(name),
            _ => is_plain(name),
        };
        if is_valid {
            Ok(Identity { role, name: name.to_owned() })
        } else {
            Err(IdentityError::Name(name.to_owned()))
        }
    }

    /// The role.
    pub fn role(&self) -> Role {
        self.role
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The identity of exactly one node.
    ///
    /// # Errors
    /// [`IdentityError::Name`], also for the name `*`.
    pub fn of_node(cluster: &str, name: &str) -> Result<Identity, IdentityError> {
        let identity = Identity::new(Role::Node, &format!("{cluster}/{name}"))?;
        if identity.is_shared() { Err(IdentityError::Name(identity.name)) } else { Ok(identity) }
    }

    /// The Kubernetes cluster to which the holder is limited, if it is.
    pub fn cluster(&self) -> Option<&str> {
        match self.role {
            Role::Cluster | Role::Controller => Some(&self.name),
            _ => self.name.split_once('/').map(|(cluster, _node)| cluster),
        }
    }

    /// Cluster and name, if it is the identity of exactly one node.
    pub fn node(&self) -> Option<(&str, &str)> {
        self.name.split_once('/').filter(|_| !self.is_shared())
    }

    /// Whether many nodes have it.
    pub fn is_shared(&self) -> bool {
        self.name.ends_with('*')
    }

    /// Whether the holder may act for a node. An identity without a cluster counts in all clusters.
    pub fn is_node(&self, cluster: &str, name: &str) -> bool {
        let (own_cluster, own) = self.name.split_once('/').unwrap_or((cluster, &self.name));
        self.role == Role::Node && own_cluster == cluster && (own == "*" || own == name)
    }

    /// Whether a URI claims to be an identity of Quorate. It may be invalid.
    pub fn claimed_by(uri: &str) -> bool {
        // Schemes are case-insensitive (RFC 3986 3.1): one in capitals must not pass unnoticed.
        uri.get(..SCHEME.len()).is_some_and(|start| start.eq_ignore_ascii_case(SCHEME))
    }
}

impl FromStr for Identity {
    type Err = IdentityError;

    fn from_str(uri: &str) -> Result<Identity, IdentityError> {
        let Some(rest) = uri.strip_prefix(SCHEME) else {
            return Err(IdentityError::Scheme(uri.to_owned()));
        };
        let (role, name) = rest.split_once('/').unwrap_or((rest, ""));
        match Role::ALL.into_iter().find(|known| known.as_str() == role) {
            Some(role) => Identity::new(role, name),
            None => Err(IdentityError::Role(uri.to_owned())),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}/{}", self.role, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::{Identity, IdentityError};

    #[test]
    fn uris_read_back_as_written() {
        for text in [
            "quorate://peer/quorate-1",
            "quorate://node/worker-17.example.org",
            "quorate://node/*",
            "quorate://node/east/worker-17",
            "quorate://node/east/*",
            "quorate://cluster/east",
            "quorate://controller/east",
            "quorate://admin/alice@example.org",
            "quorate://viewer/a_b~c+d",
        ] {
            assert_eq!(text.parse::<Identity>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn what_is_no_identity_is_refused() {
        for text in ["", "spiffe://peer/a", "quorate:/peer/a", "QUORATE://peer/a"] {
            assert!(matches!(text.parse::<Identity>(), Err(IdentityError::Scheme(_))), "{text}");
        }
        for text in ["quorate://", "quorate:///a", "quorate://Peer/a", "quorate://root/a"] {
            assert!(matches!(text.parse::<Identity>(), Err(IdentityError::Role(_))), "{text}");
        }
        let long = format!("quorate://peer/{}", "a".repeat(254));
        for text in [
            "quorate://peer",
            "quorate://peer/",
            "quorate://peer/*",
            "quorate://admin/*",
            "quorate://node/*a",
            "quorate://node/*/a",
            "quorate://node//a",
            "quorate://node/a/",
            "quorate://node/a/b/c",
            "quorate://cluster/*",
            "quorate://peer/a/b",
            "quorate://peer/a?b",
            "quorate://peer/a b",
            "quorate://peer/%2a",
            "quorate://peer/\u{e9}",
            &long,
        ] {
            assert!(matches!(text.parse::<Identity>(), Err(IdentityError::Name(_))), "{text}");
        }
        assert!(Identity::claimed_by("QuoRate://peer/a") && !Identity::claimed_by("quorate:"));
    }

    #[test]
    fn a_node_acts_for_itself_and_the_shared_one_for_any() {
        let nodes = [("east", "a"), ("east", "b"), ("west", "a")];
        for (holder, expected) in [
            ("node/east/a", [true, false, false]),
            ("node/east/*", [true, true, false]),
            ("node/a", [true, false, true]),
            ("node/*", [true, true, true]),
            ("admin/a", [false; 3]),
            ("cluster/east", [false; 3]),
        ] {
            let holder: Identity = format!("quorate://{holder}").parse().unwrap();
            assert_eq!(
                nodes.map(|(cluster, name)| holder.is_node(cluster, name)),
                expected,
                "{holder}"
            );
        }
        assert!(Identity::of_node("east", "*").is_err());
    }
}
