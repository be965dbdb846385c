//! Authorization (docs/develop/architecture.md#interfaces-and-security). The role in the caller's
//! certificate decides which RPCs it may call. A node may also only act for itself.
//!
//! - [`rpc`]: the table of RPCs and roles.
//! - [`scope`]: the node that a request is about.
//! - `caller`: who calls, also through another replica.
//! - [`validity`]: certificates that were revoked or replaced, or have expired.
//! - `denied`: why a call is refused; `denials`: such calls on their way to the log of changes.
//! - [`guard`]: applies the table to every call before its message is read.

use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderMap;
use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_tls::{Credential, Identity, Role};
use tonic::{Code, Status};

use super::status;
use crate::enrolment::rate::Attempts;
use crate::log_limit::LogLimiter;

mod caller;
pub(super) mod denials;
mod denied;
pub mod guard;
pub mod rpc;
pub mod scope;
pub(super) mod unconfirmed;
pub mod validity;

use caller::actor_of;
pub use caller::{
    CALLER, CALLER_ADDRESS, Caller, FORWARDED_BY, actor, address, credential, headers_of,
};
use denials::Denials;
pub use denied::Denied;
use rpc::Rpc;
use scope::{Scope, Scoped};
use validity::{Invalid, Validity};

/// How calls are authorized.
#[derive(Clone, Debug)]
pub enum Access {
    /// Without TLS: every caller is an administrator.
    Open,
    /// With TLS: by the role in the caller's certificate.
    Roles(Arc<Roles>),
}

/// The Kubernetes clusters whose controllers may act for all. An empty name stands for none.
#[derive(Debug)]
pub struct TrustedControllers {
    /// The setting `--pool-controller`.
    pub pools: String,
    /// The setting `--healing-controller`.
    pub healing: String,
}

impl TrustedControllers {
    /// Whether the controller for pools reads as a viewer does, for the statuses in Kubernetes.
    fn lets_view(&self, caller: &Identity, rpc: Rpc) -> bool {
        caller.role() == Role::Controller
            && caller.name() == self.pools
            && rpc.roles().contains(&Role::Viewer)
    }
}

/// Authorization by roles.
#[derive(Debug)]
pub struct Roles {
    own: Caller,
    validity: Arc<Validity>,
    controllers: TrustedControllers,
    attempts: Mutex<Attempts>,
    denied: Family<RoleLabel, Counter>,
    log: LogLimiter,
    pub(super) denials: Mutex<Denials>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RoleLabel {
    role: String,
}

impl Access {
    /// Authorization by roles. `own` is the identity of this replica. Denied calls are counted in the registry.
    pub fn by_roles(
        own: Identity,
        validity: Arc<Validity>,
        controllers: TrustedControllers,
        registry: &mut Registry,
    ) -> Access {
        let denied = Family::default();
        registry.register(
            "denied_calls",
            "Calls refused because of the caller's certificate",
            denied.clone(),
        );
        let (attempts, log, denials) = Default::default();
        let own = Caller { credential: Some(Arc::new(own.into())), address: None };
        Access::Roles(Arc::new(Roles {
            own,
            validity,
            controllers,
            attempts,
            denied,
            log,
            denials,
        }))
    }

    /// Gives a call of this process to itself the identity of this replica.
    pub fn as_replica<T>(&self, request: &mut tonic::Request<T>) {
        if let Access::Roles(roles) = self {
            request.extensions_mut().insert(roles.own.clone());
        }
    }

    /// Checks that a node or a Kubernetes cluster acts only for itself.
    pub(super) fn check_scope<Q: Scoped>(&self, request: &tonic::Request<Q>) -> Result<(), Status> {
        let Access::Roles(roles) = self else { return Ok(()) };
        let was_named = |cluster: &str, earlier: &str| {
            roles.validity.replica.machine.read(|state| state.was_named(cluster, earlier))
        };
        let rpc = request.extensions().get::<Rpc>().copied();
        let checked = match credential(request) {
            Some(caller)
                if rpc.is_some_and(|it| roles.controllers.lets_view(&caller.identity, it)) =>
            {
                Ok(())
            }
            Some(caller) => {
                check_scope(&caller.identity, request.get_ref(), &roles.controllers, was_named)
            }
            None if rpc == Some(Rpc::Enrol) => Ok(()),
            None => Err(Denied::NoIdentity),
        };
        checked.map_err(|denied| self.refuse(&denied, request))
    }

    /// Checks that the certificate of an enrolled node was not replaced, and has not expired.
    pub(super) fn check_lifetime(&self, caller: &Credential) -> Result<(), Invalid> {
        let Access::Roles(roles) = self else { return Ok(()) };
        roles.validity.check_lifetime(caller)
    }

    /// The subjects of the setting `--refuse`.
    pub(super) fn refused(&self) -> Vec<String> {
        let Access::Roles(roles) = self else { return Vec::new() };
        roles.validity.refused.iter().cloned().collect()
    }

    /// Whether that certificate is revoked.
    pub(super) fn is_revoked(&self, certificate: &Credential) -> bool {
        matches!(self, Access::Roles(roles) if roles.validity.check_revocation(certificate).is_err())
    }

    /// Checks that a node which has proved itself by a token is not revoked.
    pub(super) fn check_revocation(&self, node: &Credential) -> Result<(), Status> {
        let Access::Roles(roles) = self else { return Ok(()) };
        roles.validity.check_revocation(node).map_err(|why| {
            roles.refuse(
                &Denied::Invalid { caller: node.identity.clone(), why },
                Some(Rpc::Enrol),
                None,
            )
        })
    }

    /// Counts and records a refusal, and returns its status.
    pub(super) fn refuse<Q>(&self, denied: &Denied, request: &tonic::Request<Q>) -> Status {
        match self {
            Access::Roles(roles) => {
                roles.refuse(denied, request.extensions().get().copied(), address(request))
            }
            Access::Open => status::denied(denied),
        }
    }
}

impl Roles {
    /// Counts a refusal, logs and records it as the rate limits allow, and returns its status.
    fn refuse(&self, denied: &Denied, rpc: Option<Rpc>, address: Option<IpAddr>) -> Status {
        if let Some((caller, rpc)) = denied.caller().zip(rpc) {
            self.denials.lock().add(actor_of(Some(caller), address), rpc, denied);
        }
        let role =
            denied.caller().map_or_else(|| "none".to_owned(), |caller| caller.role().to_string());
        self.denied.get_or_create(&RoleLabel { role }).inc();
        if let Some(suppressed) = self.log.permit() {
            tracing::warn!(%denied, suppressed, "refused a call");
        }
        let facts = match denied {
            Denied::Invalid { why, .. } => vec![("certificate", why.word().to_owned())],
            _ => Vec::new(),
        };
        status::with_metadata(Code::PermissionDenied, Reason::PermissionDenied, denied, facts)
    }
}

/// Checks that the caller's role may call the RPC, and returns the caller. For a forwarded call, that is the original one.
fn check_call(
    rpc: Rpc,
    connection: Option<Arc<Credential>>,
    headers: &HeaderMap,
    controllers: &TrustedControllers,
) -> Result<Option<Arc<Credential>>, Denied> {
    let Some(connection) = connection else {
        let enrols = rpc == Rpc::Enrol && forwarding_header(headers).is_none();
        return if enrols { Ok(None) } else { Err(Denied::NoIdentity) };
    };
    let caller = original_caller(connection, headers)?;
    if rpc.roles().contains(&caller.identity.role()) || controllers.lets_view(&caller.identity, rpc)
    {
        return Ok(Some(caller));
    }
    Err(Denied::Role { caller: caller.identity.clone(), rpc })
}

fn forwarding_header(headers: &HeaderMap) -> Option<&'static str> {
    [CALLER, FORWARDED_BY].into_iter().find(|header| headers.contains_key(*header))
}

/// The original caller of a call that another replica forwarded. Other callers may not send these headers at all: whoever
/// does so tries to act under another identity.
fn original_caller(
    connection: Arc<Credential>,
    headers: &HeaderMap,
) -> Result<Arc<Credential>, Denied> {
    let caller = || connection.identity.clone();
    match (connection.identity.role(), forwarding_header(headers)) {
        (Role::Peer, Some(CALLER)) => caller::from_headers(headers)
            .map(Arc::new)
            .ok_or_else(|| Denied::InvalidCaller { caller: caller() }),
        (Role::Peer, _) | (_, None) => Ok(connection),
        (_, Some(header)) => Err(Denied::Header { caller: caller(), header }),
    }
}

/// Checks that a certificate is used only for the node or cluster that it names. `was_named` says whether a cluster had
/// another name before.
fn check_scope(
    caller: &Identity,
    message: &impl Scoped,
    controllers: &TrustedControllers,
    was_named: impl Fn(&str, &str) -> bool,
) -> Result<(), Denied> {
    match caller.role() {
        // For these roles the table of RPCs is enough.
        Role::Peer | Role::Admin | Role::Viewer | Role::Backup => return Ok(()),
        Role::Node | Role::Cluster | Role::Controller => {}
    }
    let is_own = |v1::Node { cluster, name }: &v1::Node| {
        caller.is_node(cluster, name)
            || caller
                .cluster()
                .is_some_and(|own| caller.is_node(own, name) && was_named(own, cluster))
    };
    let is_controller_of =
        |cluster: &str| caller.role() == Role::Controller && caller.name() == cluster;
    message.scopes().try_for_each(|scope| match scope {
        Scope::Pools | Scope::AddressesOf(_) if is_controller_of(&controllers.pools) => Ok(()),
        Scope::AddressesOf(cluster) if is_controller_of(cluster) => Ok(()),
        Scope::Pools | Scope::AddressesOf(_) => Err(Denied::Pools { caller: caller.clone() }),
        Scope::Cluster(name) if caller.role() != Role::Node && caller.name() == name => Ok(()),
        Scope::Healing if caller.role() == Role::Controller => {
            match caller.name() == controllers.healing {
                true => Ok(()),
                false => Err(Denied::Healing { caller: caller.clone() }),
            }
        }
        Scope::Cluster(_) | Scope::Healing => Err(Denied::OtherCluster { caller: caller.clone() }),
        // A request without a node is refused here, unless the certificate is for all nodes: then the parser refuses it.
        Scope::Node(node) if is_own(node.unwrap_or(&v1::Node::default())) => Ok(()),
        Scope::Node(node) => {
            // The name appears in an error and in the log, so its length is limited.
            let node = node.map(|node| format!("{:.100}/{:.100}", node.cluster, node.name));
            Err(Denied::OtherNode { caller: caller.clone(), node: node.unwrap_or_default() })
        }
    })
}

#[cfg(test)]
mod tests;
