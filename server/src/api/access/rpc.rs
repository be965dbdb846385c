//! All RPCs that a replica serves, as the `.proto` files list them, and the roles that may call them.

use quorate_tls::Role;

const EXCHANGE: &str = "quorate.v1.Streams/Exchange";
const HEALTH: &[&str] = &["grpc.health.v1.Health/Check", "grpc.health.v1.Health/Watch"];
const REFLECTION: &[&str] = &[
    "grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

macro_rules! rpcs {
    ($($_service:ident $_paths:tt {
        $($rpc:ident $name:literal $_method:ident $_request:tt -> $_response:ident $_details:tt)*
    } streams {
        $($s_rpc:ident $s_name:literal $_s_method:ident $_s_request:tt -> $_part:ident as $_stream:ident $_s_details:tt)*
    })*) => {
        /// An RPC that this replica serves.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Rpc {
            $($(#[doc = $name] $rpc,)* $(#[doc = $s_name] $s_rpc,)*)*
            /// The stream that carries other calls.
            Exchange,
            /// One of the service between replicas, by its name.
            Raft(&'static str),
            /// One of the health service.
            Health(&'static str),
            /// One of the reflection services.
            Reflection(&'static str),
        }

        impl Rpc {
            /// The RPC of an HTTP/2 path; `None` if it is not served.
            pub fn of_path(path: &str) -> Option<Rpc> {
                Rpc::of_name(path.strip_prefix('/')?)
            }

            /// Reverses [`Rpc::name`].
            pub fn of_name(name: &str) -> Option<Rpc> {
                match name {
                    EXCHANGE => Some(Rpc::Exchange),
                    $($($name => Some(Rpc::$rpc),)* $($s_name => Some(Rpc::$s_rpc),)*)*
                    name => Rpc::of_other_service(name),
                }
            }

            /// Service and method, such as `quorate.v1.Ipam/Allocate`.
            pub const fn name(self) -> &'static str {
                match self {
                    $($(Rpc::$rpc => $name,)* $(Rpc::$s_rpc => $s_name,)*)*
                    Rpc::Exchange => EXCHANGE,
                    Rpc::Raft(name) | Rpc::Health(name) | Rpc::Reflection(name) => name,
                }
            }
        }
    };
}

quorate_proto::public_rpcs!(rpcs);

impl Rpc {
    /// The roles that may call it, directly or through a replica that forwards the call. All others are refused, but
    /// the controller for pools may call all that a viewer may.
    #[expect(clippy::too_many_lines, reason = "one table, which must name every RPC")]
    pub const fn roles(self) -> &'static [Role] {
        use Role::{Admin, Controller, Node, Peer, Viewer};
        match self {
            // A node may do this only for itself, which is checked when the message is known.
            Rpc::Allocate
            | Rpc::Release
            | Rpc::Abort
            | Rpc::Collect
            | Rpc::ListAttachments
            | Rpc::GetAttachment
            | Rpc::Report
            | Rpc::ConfirmImports
            | Rpc::PublishStatus => &[Node, Admin],
            // Replicas call it for their own readiness check.
            Rpc::Ping => &[Node, Admin, Peer],
            // Each call in it is checked again.
            Rpc::Exchange => &[Node, Admin, Peer],
            // A controller may do this only for its own cluster, or if it is the one for pools.
            Rpc::ListPools
            | Rpc::ListAddresses
            | Rpc::ListReservations
            | Rpc::ListLabels
            | Rpc::Watch => &[Viewer, Admin, Controller],
            Rpc::ApplyPools
            | Rpc::DeletePool
            | Rpc::DeleteReservation
            | Rpc::LabelNode
            | Rpc::PublishDeletedNodes
            | Rpc::PublishNodeList
            | Rpc::RetireDeletedNode
            | Rpc::AskAboutNodes
            | Rpc::ListWorkloads
            | Rpc::SetWorkloads
            | Rpc::ListNamespaces
            | Rpc::SetNamespaces
            | Rpc::ReleaseNode
            | Rpc::ReleaseSubnets => &[Admin, Controller],
            // Only the controller that heals.
            Rpc::Inspect
            | Rpc::CloseRecovery
            | Rpc::SetDataAside
            | Rpc::UploadBackup
            | Rpc::FormCluster
            | Rpc::NextNodeList
            | Rpc::SkipSilentNode
            | Rpc::FinishHealing => &[Admin, Controller],
            Rpc::GetPool
            | Rpc::GetAddress
            | Rpc::ListRevocations
            | Rpc::ListClusters
            | Rpc::ListAgents
            | Rpc::GetStatus
            | Rpc::ListMembers
            | Rpc::MapPool
            | Rpc::GetPoolTrend
            | Rpc::ListEvents
            | Rpc::Explain
            | Rpc::ListHandovers
            | Rpc::Reflection(_) => &[Viewer, Admin],
            Rpc::CreatePool
            | Rpc::UpdatePool
            | Rpc::SetHandover
            | Rpc::Import
            | Rpc::ReleaseAddress
            | Rpc::CreateReservation
            | Rpc::RetireNode
            | Rpc::AcceptNode
            | Rpc::InitCluster
            | Rpc::AddMember
            | Rpc::RemoveMember
            | Rpc::ReplaceMember
            | Rpc::PromoteMember
            | Rpc::TransferLeader
            | Rpc::ExcuseNode
            | Rpc::FinishRecovery
            | Rpc::InviteNode
            | Rpc::Revoke
            | Rpc::ForgetCluster
            | Rpc::UpgradeCluster => &[Admin],
            Rpc::Backup | Rpc::RecordBackup => &[Admin, Role::Backup],
            Rpc::BackupSettings => &[Admin, Role::Backup, Controller],
            // The token counts, so callers without a certificate may call it too.
            Rpc::Enrol => &Role::ALL,
            Rpc::CheckCertificate | Rpc::RenewCertificate => &[Node],
            // The jobs of a Kubernetes cluster may do this only for their own.
            Rpc::RegisterCluster => &[Admin, Role::Cluster],
            Rpc::ListNodes => &[Viewer, Admin, Role::Cluster, Controller],
            Rpc::Raft(_) => &[Peer],
            Rpc::Health(_) => &[Node, Viewer, Admin, Peer],
        }
    }

    /// Whether an enrolled node may call it with an expired certificate, in order to get a new one.
    pub const fn accepts_expired(self) -> bool {
        matches!(self, Rpc::Enrol | Rpc::CheckCertificate | Rpc::RenewCertificate)
    }

    /// The method without its service, such as `Allocate`.
    pub fn method(self) -> &'static str {
        self.name().rsplit('/').next().unwrap_or_default()
    }

    fn of_other_service(name: &str) -> Option<Rpc> {
        let among = |names: &[&'static str]| names.iter().copied().find(|known| *known == name);
        let raft = among(quorate_proto::RAFT_RPCS).map(Rpc::Raft);
        raft.or_else(|| among(HEALTH).map(Rpc::Health))
            .or_else(|| among(REFLECTION).map(Rpc::Reflection))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use prost_types::FileDescriptorSet;

    use super::*;

    /// The table above once more, as rules, so that no permission changes by accident.
    fn expected(path: &str, method: &str) -> &'static [Role] {
        use Role::{Admin, Backup, Controller, Node, Peer, Viewer};
        let reads =
            ["Get", "List", "Map", "Explain", "Watch"].iter().any(|verb| method.starts_with(verb));
        match path.split(['.', '/']).nth_back(1).unwrap() {
            "Ipam" if method == "Ping" => &[Node, Admin, Peer],
            "Ipam" => &[Node, Admin],
            "Streams" => &[Node, Admin, Peer],
            "Admin" if method == "Backup" => &[Admin, Backup],
            "Admin" if method == "ListNodes" => &[Viewer, Admin, Role::Cluster, Controller],
            "Admin"
                if ["ListPools", "ListAddresses", "ListReservations", "Watch"]
                    .contains(&method) =>
            {
                &[Viewer, Admin, Controller]
            }
            "Admin" if ["ApplyPools", "DeletePool", "DeleteReservation"].contains(&method) => {
                &[Admin, Controller]
            }
            "Labels" if reads => &[Viewer, Admin, Controller],
            "Labels" | "Controller" => &[Admin, Controller],
            "Certificates" if method == "Enrol" => &Role::ALL,
            "Certificates" if method.ends_with("Certificate") => &[Node],
            "Certificates" if method == "RegisterCluster" => &[Admin, Role::Cluster],
            "Admin" | "Certificates" if reads => &[Viewer, Admin],
            "Admin" | "Certificates" => &[Admin],
            "Backups" => &[Admin, Backup],
            "Recovery" if method == "BackupSettings" => &[Admin, Backup, Controller],
            "Recovery" => &[Admin, Controller],
            "Raft" => &[Peer],
            "Health" => &[Node, Viewer, Admin, Peer],
            "ServerReflection" => &[Viewer, Admin],
            other => panic!("there is no rule for the service {other}"),
        }
    }

    /// The paths of all RPCs in the descriptors of all services.
    fn served() -> Vec<String> {
        let sets = [
            quorate_proto::EVERY_DESCRIPTOR,
            tonic_health::pb::FILE_DESCRIPTOR_SET,
            tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
            tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
        ];
        let mut paths = Vec::new();
        for set in sets {
            for file in FileDescriptorSet::decode(set).unwrap().file {
                for service in &file.service {
                    for method in &service.method {
                        let (package, service) = (file.package(), service.name());
                        paths.push(format!("/{package}.{service}/{}", method.name()));
                    }
                }
            }
        }
        paths
    }

    #[test]
    fn every_rpc_of_every_service_has_its_roles() {
        let served = served();
        assert!(served.len() > 30, "{served:?}");
        for path in &served {
            let rpc = Rpc::of_path(path).unwrap_or_else(|| panic!("{path} is not in the table"));
            assert_eq!(format!("/{}", rpc.name()), *path);
            assert_eq!(rpc.roles(), expected(path, rpc.method()), "{path}");
        }
    }

    #[test]
    fn unknown_paths_are_not_rpcs() {
        for path in [
            "",
            "/",
            "/quorate.v1.Ipam",
            "/quorate.v1.Ipam/",
            "/quorate.v1.Ipam/allocate",
            "//quorate.v1.Ipam/Allocate",
            "/quorate.v1.Ipam/Allocate/",
            "/quorate.v1.Ipam/Allocate?x",
            "/quorate.v1.Admin/Allocate",
            "quorate.v1.Ipam/Allocate",
        ] {
            assert_eq!(Rpc::of_path(path), None, "{path:?}");
        }
    }
}
