//! Why a call is refused.

use std::fmt;

use quorate_tls::{Identity, Role};

use super::caller::CALLER;
use super::rpc::Rpc;
use super::validity::Invalid;

/// Why a call is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The caller's role may not call this RPC.
    #[error(
        "{caller} may not call {}; use a certificate with role {}", .rpc.name(), OneOf(.rpc.roles())
    )]
    Role {
        /// The caller.
        caller: Identity,
        /// The RPC.
        rpc: Rpc,
    },
    /// A node tried to act for another node.
    #[error(
        "{caller} may not act for node {node:?}; use the certificate of that node, or an admin's"
    )]
    OtherNode {
        /// The caller.
        caller: Identity,
        /// The node in the request; empty if it names none.
        node: String,
    },
    /// The jobs of a Kubernetes cluster tried to act for another one, or for all.
    #[error("{caller} may act only for the Kubernetes cluster {}; use that name, or another certificate", .caller.name())]
    OtherCluster {
        /// The caller.
        caller: Identity,
    },
    /// The controller of another cluster than the one that declares the pools.
    #[error(
        "{caller} may not manage pools and reservations, which all clusters share; declare them in the cluster that the \
         replicas' setting --pool-controller names"
    )]
    Pools {
        /// The caller.
        caller: Identity,
    },
    /// Another controller than the one that heals.
    #[error(
        "{caller} may not recover the cluster, or list the nodes of other Kubernetes clusters; only the controller that the \
         replicas' setting --healing-controller names may"
    )]
    Healing {
        /// The caller.
        caller: Identity,
    },
    /// The certificate no longer counts.
    #[error("{caller} is refused: {why}")]
    Invalid {
        /// The caller.
        caller: Identity,
        /// Why not.
        why: Invalid,
    },
    /// A header that only replicas may send.
    #[error("{caller} may not send the header {header}, which is reserved for replicas; remove it")]
    Header {
        /// The caller.
        caller: Identity,
        /// The header.
        header: &'static str,
    },
    /// A replica forwarded a call without a valid caller.
    #[error("{caller} forwarded a call whose header {CALLER} is not exactly one identity")]
    InvalidCaller {
        /// The replica that forwarded it.
        caller: Identity,
    },
    /// The connection has no client certificate.
    #[error("this call needs a client certificate")]
    NoIdentity,
}

/// Roles as an enumeration in a sentence.
struct OneOf<'a>(&'a [Role]);

impl fmt::Display for OneOf<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, role) in self.0.iter().enumerate() {
            let between = if position == 0 { "" } else { " or " };
            write!(f, "{between}{role}")?;
        }
        Ok(())
    }
}

impl Denied {
    pub(super) fn caller(&self) -> Option<&Identity> {
        match self {
            Denied::Role { caller, .. }
            | Denied::OtherNode { caller, .. }
            | Denied::OtherCluster { caller }
            | Denied::Pools { caller }
            | Denied::Healing { caller }
            | Denied::Invalid { caller, .. }
            | Denied::Header { caller, .. }
            | Denied::InvalidCaller { caller } => Some(caller),
            Denied::NoIdentity => None,
        }
    }
}
