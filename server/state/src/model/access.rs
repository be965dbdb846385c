//! Who may call: the certificates of enrolled nodes, revocations, and the Kubernetes clusters whose
//! tokens count (docs/develop/enrolment.md). There is no cryptography here. Keys and tokens are
//! known only by their hashes.

use quorate_proto::limits::{MAX_CLUSTERS, MAX_REVOCATIONS};

use crate::model::types::{ClusterTime, NodeKey, Revision};

/// How long a join token works.
pub const INVITATION_MS: u64 = 3_600_000;

/// One certificate of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateId {
    /// Higher in each later certificate of the node.
    pub serial: u64,
    /// Hash of its public key.
    pub key: String,
}

/// A certificate and its lifetime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The certificate.
    pub certificate: CertificateId,
    /// When it is due for renewal.
    pub renew: ClusterTime,
    /// When it expires.
    pub until: ClusterTime,
}

/// The certificates of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Enrolment {
    /// The machine that has them; empty if it has no id.
    pub machine_id: String,
    /// The highest serial that was signed or revoked.
    pub serial: u64,
    /// The only certificate that can be renewed.
    pub current: Option<Grant>,
    /// The one before. It works until it expires, because the node may not have received the new one.
    pub previous: Option<Grant>,
    /// An operator has retired the machine.
    pub retired: bool,
    /// The node's last join token.
    pub invitation: Option<Invitation>,
}

/// A join token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// Its hash.
    pub token_hash: String,
    /// It works only in this incarnation: a restored state cannot know whether it was used.
    pub incarnation: String,
    /// When it ends.
    pub until: ClusterTime,
    /// Wall clock when it was made.
    pub wall_ms: u64,
    /// The [`Enrol::machine_hash`] that has used it; empty if none has.
    pub used_by: String,
}

/// An identity or a key that is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// The operator's reason.
    pub note: String,
    /// Revision that made it.
    pub revision: Revision,
    /// Wall clock at that time: for people only.
    pub wall_ms: u64,
}

/// What is needed to verify the tokens of a Kubernetes cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenIssuer {
    /// Tells two clusters of one name apart.
    pub uid: String,
    /// The claim `iss` of its tokens.
    pub issuer: String,
    /// The claim `sub` of its agents' tokens.
    pub account: String,
    /// Its public keys, as a JSON Web Key Set.
    pub keys: String,
}

/// A Kubernetes cluster whose nodes may enrol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// How its tokens are verified.
    pub tokens: TokenIssuer,
    /// Names that it had before, under which its nodes may still hold addresses.
    pub earlier_names: Vec<String>,
    /// Wall clock of the last change: for people only.
    pub wall_ms: u64,
}

/// A change of these records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessCommand {
    /// Record a new certificate of a node.
    Enrol(Enrol),
    /// Record a join token, in place of the node's last one.
    Invite {
        /// The node.
        node: NodeKey,
        /// Hash of the token.
        token_hash: String,
    },
    /// Refuse an identity or a key.
    Revoke {
        /// The identity or key.
        subject: String,
        /// The operator's reason.
        note: String,
        /// For a node: certificates up to this serial end too, even if the state has lost them.
        serial: u64,
    },
    /// Delete the revocation of this subject.
    Unrevoke(String),
    /// Register a Kubernetes cluster, or update its keys.
    Register {
        /// Its name.
        name: String,
        /// How its tokens are verified.
        tokens: TokenIssuer,
        /// Replace a registration that has the same uid and another name.
        may_rename: bool,
    },
    /// Delete the registration with this name.
    Forget(String),
}

/// A request for a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrol {
    /// The node.
    pub node: NodeKey,
    /// Its machine id; empty if it has none.
    pub machine_id: String,
    /// Hash of all ids of the machine.
    pub machine_hash: String,
    /// The new key, with the lowest serial that a token may get. The leader takes that from its
    /// wall clock, so that serials also rise across a loss of the state.
    pub certificate: CertificateId,
    /// How long the certificate lasts.
    pub lifetime_ms: u64,
    /// Why the caller is that node.
    pub proof: Proof,
}

/// What a node has shown to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// A valid token of the Kubernetes cluster with this uid.
    ServiceAccount(String),
    /// The join token with this hash.
    Invitation(String),
    /// This certificate.
    Certificate(CertificateId),
}

/// What the state knows about a certificate that the authority for nodes has signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing<'a> {
    /// It is the node's newest one.
    Current(&'a Grant),
    /// It was renewed once.
    Previous(&'a Grant),
    /// It is newer than this state, as after a restore.
    Unknown,
    /// It was replaced or revoked.
    Ended,
}

/// Why an [`AccessCommand`] was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessRefusal {
    /// The node or its cluster is revoked.
    #[error("{0} is revoked. If it can be trusted again, run `quoratectl certs revoke --undo {0}`")]
    Revoked(String),
    /// A machine without an id was retired.
    #[error(
        "node {0} was retired, and gets no new address. It has no machine id, so accept it \
         with `quoratectl node invite {0}`"
    )]
    Retired(NodeKey),
    /// The certificate is not the node's newest one.
    #[error(
        "this certificate of node {0} was replaced or revoked. If another machine has taken the name, stop this one. Otherwise \
         the node must enrol again: outside Kubernetes, by `quoratectl node invite`. If you did not expect that, look for a copy \
         of its disk"
    )]
    Replaced(NodeKey),
    /// A renewal with the old key would let a copy of that key live on.
    #[error("a renewal needs a new key")]
    SameKey,
    /// The join token does not work.
    #[error(
        "the join token does not work for node {0}: it is for another node, used, older than an hour, or from before \
         a recovery. Check the agent's --cluster and --node-name, or make a new one with `quoratectl node invite {0}`"
    )]
    Invitation(NodeKey),
    /// The Kubernetes cluster has no registration.
    #[error(
        "Kubernetes cluster {0} is not registered: see `quoratectl kubernetes list`. The chart registers its cluster \
         every few minutes; without it, run `quoratectl kubernetes register {0}`"
    )]
    Unregistered(String),
    /// The cluster to forget is not registered.
    #[error(
        "Kubernetes cluster {0} is not registered: `quoratectl kubernetes list` shows those that are"
    )]
    UnknownCluster(String),
    /// Another Kubernetes cluster has the name.
    #[error(
        "the name {name} belongs to another Kubernetes cluster (uid {uid}): give this one its own clusterName. If the \
         other one no longer exists, run `quoratectl kubernetes forget {name}`"
    )]
    NameTaken {
        /// The name.
        name: String,
        /// Uid of the cluster that has it.
        uid: String,
    },
    /// A recovery's list of nodes lacks a whole cluster.
    #[error(
        "the --nodes list has no node of Kubernetes cluster {0}: add its nodes, since their addresses could be \
         assigned twice. If it no longer exists, run `quoratectl kubernetes forget {0}`"
    )]
    Unlisted(String),
    /// There is nothing to undo.
    #[error("{0} is not revoked: `quoratectl certs revoked` shows what is")]
    NotRevoked(String),
    /// The list of revocations is full.
    #[error(
        "there are already {MAX_REVOCATIONS} revocations: remove those of expired certificates with `quoratectl certs \
         revoke --undo`"
    )]
    TooManyRevocations,
    /// The list of registrations is full.
    #[error(
        "{MAX_CLUSTERS} Kubernetes clusters are already registered: remove one with `quoratectl kubernetes forget`"
    )]
    TooManyClusters,
}
