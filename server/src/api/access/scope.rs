//! The nodes or the Kubernetes cluster that a request is about.

use std::iter::{empty, once};

use quorate_proto::v1;

/// Something that a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// This node. `None` if the request should name one but does not.
    Node(Option<&'a v1::Node>),
    /// The Kubernetes cluster of this name; empty for all.
    Cluster(&'a str),
    /// Single pools and reservations, which all clusters share.
    Pools,
    /// The addresses that the pods of this Kubernetes cluster use.
    AddressesOf(&'a str),
    /// The replacement of a lost cluster, and the nodes of all Kubernetes clusters.
    Healing,
}

/// Implemented by all requests of the public services.
pub trait Scoped {
    /// Everything that the request is about. Without any, only the role of the caller matters.
    fn scopes(&self) -> impl Iterator<Item = Scope<'_>>;
}

fn of_attachment(attachment: &Option<v1::Attachment>) -> Scope<'_> {
    Scope::Node(attachment.as_ref().and_then(|attachment| attachment.node.as_ref()))
}

fn cluster_of(node: &Option<v1::Node>) -> Scope<'_> {
    Scope::Cluster(node.as_ref().map_or("", |node| &node.cluster))
}

/// Whether these kinds of events leave out the calls of operators, and the pods of other clusters.
fn is_about_owners(kinds: &[i32]) -> bool {
    let of_owners = v1::EventKind::OF_OWNERS.map(i32::from);
    !kinds.is_empty() && kinds.iter().all(|kind| of_owners.contains(kind))
}

macro_rules! scoped {
    ($($request:ident)+: |$it:pat_param| $scopes:expr) => {
        $(impl Scoped for v1::$request {
            fn scopes(&self) -> impl Iterator<Item = Scope<'_>> {
                let $it = self;
                $scopes
            }
        })+
    };
}

scoped! { AllocateRequest ReleaseRequest AbortRequest GetAttachmentRequest: |it| once(of_attachment(&it.attachment)) }
scoped! { CollectRequest ListAttachmentsRequest PublishStatusRequest: |it| once(Scope::Node(it.node.as_ref())) }
// Its attachments are refused as malformed unless they are of this node.
scoped! { ConfirmImportsRequest: |it| once(Scope::Node(it.node.as_ref())) }
scoped! { ReportRequest: |it| {
    let reported = it.claims.iter().chain(&it.foreign).map(|record| of_attachment(&record.attachment));
    once(Scope::Node(it.node.as_ref())).chain(reported)
} }
scoped! { PingRequest: |it| it.node.iter().map(|node| Scope::Node(Some(node))) }
scoped! { PublishDeletedNodesRequest AskAboutNodesRequest: |it| once(Scope::Cluster(&it.cluster)) }
scoped! { ListWorkloadsRequest SetWorkloadsRequest: |it| once(Scope::Cluster(&it.cluster)) }
scoped! { ListNamespacesRequest SetNamespacesRequest: |it| once(Scope::Cluster(&it.cluster)) }
scoped! { ListNodesRequest: |it| once(if it.cluster.is_empty() { Scope::Healing } else { Scope::Cluster(&it.cluster) }) }
scoped! { PublishNodeListRequest: |it| once(Scope::Cluster(it.list.as_ref().map_or("", |list| &list.cluster))) }
scoped! { InspectRequest CloseRecoveryRequest SetDataAsideRequest UploadBackupRequest: |_| once(Scope::Healing) }
scoped! { FormClusterRequest NextNodeListRequest SkipSilentNodeRequest FinishHealingRequest: |_| once(Scope::Healing) }
scoped! { LabelNodeRequest ListLabelsRequest RetireDeletedNodeRequest ReleaseSubnetsRequest: |it| once(cluster_of(&it.node)) }
scoped! { ReleaseNodeRequest: |it| once(cluster_of(&it.node)) }
// Every controller must know which labels the pools use.
scoped! { ListPoolsRequest: |_| empty() }
scoped! { ApplyPoolsRequest: |it| once(if it.prune { Scope::Cluster("") } else { Scope::Pools }) }
scoped! { DeletePoolRequest DeleteReservationRequest: |_| once(Scope::Pools) }
scoped! { ListReservationsRequest BackupSettingsRequest: |_| once(Scope::Pools) }
// For DNS names, each controller reads and follows the addresses of its own pods.
scoped! { ListAddressesRequest: |it| once(match &it.node {
    Some(node) if !it.resting && !it.free => Scope::AddressesOf(&node.cluster),
    _ => Scope::Pools,
}) }
scoped! { WatchRequest: |it| once(match &it.filter {
    Some(filter) if is_about_owners(&filter.kinds) => cluster_of(&filter.node),
    _ => Scope::Cluster(""),
}) }
scoped! { RegisterClusterRequest: |it| once(Scope::Cluster(it.cluster.as_ref().map_or("", |one| &one.name))) }
// The token or the caller's own certificate says which node is meant, if any.
scoped! { EnrolRequest CheckCertificateRequest RenewCertificateRequest: |_| empty() }
scoped! { InviteNodeRequest RevokeRequest ListRevocationsRequest: |_| once(Scope::Cluster("")) }
scoped! { ForgetClusterRequest ListClustersRequest: |_| once(Scope::Cluster("")) }

/// The other requests are about all clusters.
macro_rules! about_all {
    ($($service:ident $_paths:tt $rpcs:tt streams $streams:tt)*) => {
        $(about_all!(@ $service $rpcs); about_all!(@ $service $streams);)*
    };
    (@ Ipam $_rpcs:tt) => {};
    (@ Certificates $_rpcs:tt) => {};
    (@ Labels $_rpcs:tt) => {};
    (@ Controller $_rpcs:tt) => {};
    (@ Recovery $_rpcs:tt) => {};
    (@ $_service:ident {
        $($_rpc:ident $_name:literal $_method:ident($request:ident) -> $_response:ident $(as $_stream:ident)?
            { $($_details:tt)* })*
    }) => {
        $(about_all!(@ $request);)*
    };
    (@ ListNodesRequest) => {};
    (@ ListPoolsRequest) => {};
    (@ ApplyPoolsRequest) => {};
    (@ DeletePoolRequest) => {};
    (@ DeleteReservationRequest) => {};
    (@ ListReservationsRequest) => {};
    (@ ListAddressesRequest) => {};
    (@ WatchRequest) => {};
    (@ $request:ident) => {
        scoped! { $request: |_| once(Scope::Cluster("")) }
    };
}

quorate_proto::public_rpcs!(about_all);
