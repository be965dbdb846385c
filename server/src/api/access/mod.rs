//! Authorization (docs/develop/architecture.md#interfaces-and-security). The role in the caller's
//! certificate decides which RPCs it may call. A node may also only act for itself.
//!
//! - [`rpc`]: the table of RPCs and roles.
//! - [`scope`]: the node that a request is about.
//! - `denials`: refused calls that wait for their entry in the log of changes.
//! - [`guard`]: applies the table to every call before its message is read.
//!
//! A replica that forwards a call names the original caller in the header [`CALLER`]. This header is accepted from other
//! replicas only.

use std::fmt;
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
use quorate_tls::{Identity, Role};
use tonic::{Code, Status};

use super::status;
use crate::log_limit::LogLimiter;

pub(super) mod denials;
pub mod guard;
pub mod rpc;
pub mod scope;

use denials::Denials;
use rpc::Rpc;
use scope::{Scope, Scoped};

/// Header of a forwarded call: the URI of the original caller's identity.
pub const CALLER: &str = "quorate-caller";
/// Header of a forwarded call: the IP address of the original caller.
pub const CALLER_ADDRESS: &str = "quorate-caller-address";
/// Header of a forwarded call: the name of the replica that forwarded it.
pub const FORWARDED_BY: &str = "quorate-forwarded-by";

/// The identity on whose behalf a call is made: that of the connection, or the one that a forwarding replica names. With
/// TLS, every request has it as an extension. That of a connection comes with its IP address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller(pub Arc<Identity>, pub Option<IpAddr>);

/// Who makes a call, for the log of changes.
pub fn actor<Q>(request: &tonic::Request<Q>) -> v1::Actor {
    actor_of(request.extensions().get::<Caller>().map(|caller| &*caller.0), address(request))
}

fn actor_of(identity: Option<&Identity>, address: Option<IpAddr>) -> v1::Actor {
    let name = identity.map(|identity| format!("{}/{}", identity.role(), identity.name()));
    let address = address.map(|address| address.to_canonical().to_string());
    v1::Actor { name: name.unwrap_or_default(), address: address.unwrap_or_default() }
}

/// The IP address of the original caller, if it is known.
pub fn address<Q>(request: &tonic::Request<Q>) -> Option<IpAddr> {
    // The guard accepts this header from replicas only.
    if request.metadata().contains_key(FORWARDED_BY) {
        return request.metadata().get(CALLER_ADDRESS)?.to_str().ok()?.parse().ok();
    }
    let with_tls = request.extensions().get::<Caller>().and_then(|caller| caller.1);
    with_tls.or_else(|| Some(request.remote_addr()?.ip()))
}

/// How calls are authorized.
#[derive(Clone, Debug)]
pub enum Access {
    /// Without TLS: every caller is an administrator.
    Open,
    /// With TLS: by the role in the caller's certificate.
    Roles(Arc<Roles>),
}

/// Authorization by roles.
#[derive(Debug)]
pub struct Roles {
    own: Caller,
    denied: Family<RoleLabel, Counter>,
    log: LogLimiter,
    pub(super) denials: Mutex<Denials>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RoleLabel {
    role: String,
}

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
    fn caller(&self) -> Option<&Identity> {
        match self {
            Denied::Role { caller, .. }
            | Denied::OtherNode { caller, .. }
            | Denied::Header { caller, .. }
            | Denied::InvalidCaller { caller } => Some(caller),
            Denied::NoIdentity => None,
        }
    }
}

impl Access {
    /// Authorization by roles. `own` is the identity of this replica; denied calls are counted in the registry.
    pub fn by_roles(own: Identity, registry: &mut Registry) -> Access {
        let denied = Family::default();
        registry.register(
            "denied_calls",
            "Calls refused because of the caller's certificate",
            denied.clone(),
        );
        let (log, denials) = Default::default();
        Access::Roles(Arc::new(Roles { own: Caller(Arc::new(own), None), denied, log, denials }))
    }

    /// Gives a call of this process to itself the identity of this replica.
    pub fn as_replica<T>(&self, request: &mut tonic::Request<T>) {
        if let Access::Roles(roles) = self {
            request.extensions_mut().insert(roles.own.clone());
        }
    }

    /// Checks that a node acts only for itself. Returns the caller, whom a forwarded call has to name, or `None` without
    /// TLS.
    pub fn authorize<Q: Scoped>(
        &self,
        request: &tonic::Request<Q>,
    ) -> Result<Option<Caller>, Status> {
        let Access::Roles(roles) = self else { return Ok(None) };
        let Some(caller) = request.extensions().get::<Caller>() else {
            return Err(roles.refuse(&Denied::NoIdentity, None, None));
        };
        check_node(&caller.0, request.get_ref()).map_err(|denied| {
            roles.refuse(&denied, request.extensions().get().copied(), address(request))
        })?;
        Ok(Some(caller.clone()))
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
        status::refused(Code::PermissionDenied, Reason::PermissionDenied, denied)
    }
}

/// Checks that the caller's role may call the RPC. For a forwarded call, the role of the original caller counts, which is
/// returned.
fn check_call(
    rpc: Rpc,
    connection: Option<&Caller>,
    headers: &HeaderMap,
) -> Result<Option<Caller>, Denied> {
    let connection = connection.ok_or(Denied::NoIdentity)?;
    let vouched = original_caller(&connection.0, headers)?;
    let caller = vouched.as_ref().unwrap_or(connection);
    if rpc.roles().contains(&caller.0.role()) {
        return Ok(vouched);
    }
    Err(Denied::Role { caller: Identity::clone(&caller.0), rpc })
}

/// The original caller of a call that another replica forwarded. Other callers may not send these headers at all: whoever
/// does so tries to act under another identity.
fn original_caller(connection: &Identity, headers: &HeaderMap) -> Result<Option<Caller>, Denied> {
    let caller = || connection.clone();
    if connection.role() != Role::Peer {
        for header in [CALLER, FORWARDED_BY] {
            if headers.contains_key(header) {
                return Err(Denied::Header { caller: caller(), header });
            }
        }
        return Ok(None);
    }
    let mut named = headers.get_all(CALLER).iter();
    match (named.next(), named.next()) {
        (None, _) => Ok(None),
        (Some(uri), None) => {
            let identity = uri.to_str().ok().and_then(|uri| uri.parse().ok());
            let identity = identity.ok_or_else(|| Denied::InvalidCaller { caller: caller() })?;
            Ok(Some(Caller(Arc::new(identity), None)))
        }
        (Some(_), Some(_)) => Err(Denied::InvalidCaller { caller: caller() }),
    }
}

/// Checks that a node's certificate is used only for the node that it names.
fn check_node(caller: &Identity, message: &impl Scoped) -> Result<(), Denied> {
    match caller.role() {
        // For these roles the table of RPCs is enough.
        Role::Peer | Role::Admin | Role::Viewer | Role::Backup => return Ok(()),
        Role::Node => {}
    }
    match message.scope(caller.name()) {
        Scope::Any => Ok(()),
        // A request without a node is refused here, unless the certificate is for all nodes: then the parser refuses it.
        Scope::Node(name) if caller.is_node(name.unwrap_or_default()) => Ok(()),
        Scope::Node(name) => {
            // The name appears in an error and in the log, so its length is limited.
            let node = name.unwrap_or_default().chars().take(100).collect();
            Err(Denied::OtherNode { caller: caller.clone(), node })
        }
    }
}

#[cfg(test)]
mod tests;
