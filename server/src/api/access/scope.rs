//! The node that a request is about.

use quorate_proto::v1;

/// The node that a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// No particular node: only the role of the caller matters.
    Any,
    /// The node of this name. `None` if the request should name one but does not.
    Node(Option<&'a str>),
}

/// Implemented by all requests of the public services.
pub trait Scoped {
    /// The node that the request is about, or, if there are several, the first that is not `own`.
    fn scope(&self, own: &str) -> Scope<'_>;
}

fn of_node(node: Option<&v1::Node>) -> Scope<'_> {
    Scope::Node(node.map(|node| node.name.as_str()))
}

fn of_attachment(attachment: Option<&v1::Attachment>) -> Scope<'_> {
    of_node(attachment.and_then(|attachment| attachment.node.as_ref()))
}

macro_rules! scoped {
    ($of:path, $field:ident: $($request:ident)+) => {
        $(impl Scoped for v1::$request {
            fn scope(&self, _own: &str) -> Scope<'_> {
                $of(self.$field.as_ref())
            }
        })+
    };
    (any_node: $($request:ident)*) => {
        $(impl Scoped for v1::$request {
            fn scope(&self, _own: &str) -> Scope<'_> {
                Scope::Any
            }
        })*
    };
}

scoped! { of_attachment, attachment: AllocateRequest ReleaseRequest AbortRequest GetAttachmentRequest }
scoped! { of_node, node: CollectRequest ListAttachmentsRequest PublishStatusRequest }
// Its attachments are refused as malformed unless they are of this node.
scoped! { of_node, node: ConfirmImportsRequest }
scoped! { any_node: PingRequest }

/// Nodes may call no other service than `Ipam`, so the requests of the others are about no node.
macro_rules! not_for_nodes {
    ($($service:ident $_paths:tt $rpcs:tt streams $streams:tt)*) => {
        $(not_for_nodes!(@ $service $rpcs); not_for_nodes!(@ $service $streams);)*
    };
    (@ Ipam $_rpcs:tt) => {};
    (@ $_service:ident {
        $($_rpc:ident $_name:literal $_method:ident($request:ident) -> $_response:ident $(as $_stream:ident)?
            { $($_details:tt)* })*
    }) => {
        scoped! { any_node: $($request)* }
    };
}

quorate_proto::public_rpcs!(not_for_nodes);

impl Scoped for v1::ReportRequest {
    /// The nodes of all claims count too, because the response says who holds the claimed addresses.
    fn scope(&self, own: &str) -> Scope<'_> {
        let claimed = self.claims.iter().map(|claim| of_attachment(claim.attachment.as_ref()));
        let whole = of_node(self.node.as_ref());
        let mut all = std::iter::once(whole).chain(claimed);
        all.find(|scope| *scope != Scope::Node(Some(own))).unwrap_or(whole)
    }
}
