//! What a verified certificate says about its holder, and the names by which it can be revoked.

use std::fmt;
use std::str::FromStr;

use ring::digest::{SHA256, digest};

use crate::identity::{Identity, IdentityError, Role};
use crate::moment::Moment;

/// The contents of a verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    /// Its holder.
    pub identity: Identity,
    /// Its public key. Unknown if the replica that has forwarded the call has not named it.
    pub key: Option<Fingerprint>,
    /// Set if the replicas have signed it. The handshake has then not checked its dates.
    pub enrolled: Option<Enrolled>,
    /// When it begins, if it is of a person or a tool. Unknown for a forwarded call.
    pub valid_from: Option<Moment>,
}

impl Credential {
    /// The subjects whose revocation ends it.
    pub fn subjects(&self) -> impl Iterator<Item = Subject> + use<> {
        let cluster =
            self.identity.cluster().and_then(|name| Identity::new(Role::Cluster, name).ok());
        let holders = std::iter::once(self.identity.clone()).chain(cluster);
        holders.map(Subject::Holder).chain(self.key.map(Subject::Key))
    }
}

impl From<Identity> for Credential {
    fn from(identity: Identity) -> Credential {
        Credential { identity, key: None, enrolled: None, valid_from: None }
    }
}

/// A SHA-256 hash, written in hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// Hashes the bytes. For a key, these are its SubjectPublicKeyInfo in DER.
    pub fn of(bytes: &[u8]) -> Fingerprint {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, bytes).as_ref());
        Fingerprint(hash)
    }

    /// Reads 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Fingerprint> {
        if text.len() != 64 || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        let mut hash = [0; 32];
        for (at, byte) in hash.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&text[2 * at..][..2], 16).ok()?;
        }
        Some(Fingerprint(hash))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// What the replicas write into a node's certificate, as a second URI. It is enough for a renewal
/// after the cluster has lost its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Enrolled {
    /// Higher in each later certificate of the node.
    pub serial: u64,
    /// When it was signed, by the leader's clock.
    pub issued: Moment,
    /// When it ends, by the same clock.
    pub expires: Moment,
    /// The ids of the machine that asked for it.
    pub machine: Fingerprint,
    /// The key that signed it.
    pub authority: Fingerprint,
}

impl Enrolled {
    const PREFIX: &str = "urn:quorate:enrolled:";

    /// Reads the URI. A later release may add fields at its end.
    pub fn parse(uri: &str) -> Option<Enrolled> {
        let mut fields = uri.strip_prefix(Enrolled::PREFIX)?.split(':');
        Some(Enrolled {
            serial: fields.next()?.parse().ok()?,
            issued: Moment::from_unix(fields.next()?.parse().ok()?),
            expires: Moment::from_unix(fields.next()?.parse().ok()?),
            machine: Fingerprint::parse(fields.next()?)?,
            authority: Fingerprint::parse(fields.next()?)?,
        })
    }
}

impl fmt::Display for Enrolled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Enrolled { serial, issued, expires, machine, authority } = self;
        let (issued, expires) = (issued.unix(), expires.unix());
        write!(f, "{}{serial}:{issued}:{expires}:{machine}:{authority}", Enrolled::PREFIX)
    }
}

/// In place of a [`Subject`]: the certificates of people and tools that wait after a recovery.
pub const UNCONFIRMED: &str = "unconfirmed";

/// What can be revoked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// All certificates of an identity, such as `admin/alice`.
    Holder(Identity),
    /// All certificates of a key: `sha256:` and its fingerprint.
    Key(Fingerprint),
}

/// Why a text is not a [`Subject`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubjectError {
    /// It has neither form.
    #[error(
        "write ROLE/NAME, such as admin/alice or node/CLUSTER/NAME, or sha256: and the 64 digits of \
         a key from `quoratectl certs show -o json`. For a file, `certs revoke` has --file"
    )]
    Form,
    /// The name is invalid.
    #[error(transparent)]
    Name(IdentityError),
    /// A replica can act under any identity, so refusing its own would protect nothing.
    #[error("the certificate of a replica cannot be revoked: replace the authority instead")]
    Replica,
}

impl FromStr for Subject {
    type Err = SubjectError;

    fn from_str(text: &str) -> Result<Subject, SubjectError> {
        let text = text.trim();
        if let Some(digits) = text.to_ascii_lowercase().strip_prefix("sha256:") {
            return Fingerprint::parse(digits).map(Subject::Key).ok_or(SubjectError::Form);
        }
        let scheme = if Identity::claimed_by(text) { "" } else { "quorate://" };
        match format!("{scheme}{text}").parse::<Identity>() {
            Ok(identity) if identity.role() == Role::Peer => Err(SubjectError::Replica),
            Ok(identity) => Ok(Subject::Holder(identity)),
            Err(error @ IdentityError::Name(_)) if text.contains('/') => {
                Err(SubjectError::Name(error))
            }
            Err(_) => Err(SubjectError::Form),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Holder(holder) => write!(f, "{}/{}", holder.role(), holder.name()),
            Subject::Key(key) => write!(f, "sha256:{key}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OF_ABC: &str = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn each_subject_has_one_spelling() {
        for (typed, stored) in [
            (" admin/alice\r\n", "admin/alice"),
            ("quorate://node/east/a", "node/east/a"),
            (&OF_ABC.to_uppercase(), OF_ABC),
        ] {
            assert_eq!(typed.parse::<Subject>().unwrap().to_string(), stored);
        }
        for typed in
            ["", "alice", "admin", "east/a", "sha256:ab", &format!("sha256:{}", "é".repeat(32))]
        {
            assert_eq!(typed.parse::<Subject>(), Err(SubjectError::Form), "{typed}");
        }
        assert_eq!("peer/quorate-0".parse::<Subject>(), Err(SubjectError::Replica));
    }

    #[test]
    fn a_node_is_revoked_by_its_name_its_cluster_or_its_key() {
        let node = Credential::from(Identity::of_node("east", "a").unwrap());
        let node = Credential { key: Some(Fingerprint::of(b"abc")), ..node };
        let subjects: Vec<_> = node.subjects().map(|subject| subject.to_string()).collect();
        assert_eq!(subjects, ["node/east/a", "cluster/east", OF_ABC]);
    }
}
