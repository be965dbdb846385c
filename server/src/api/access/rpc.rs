//! The table of all RPCs that a replica serves, with the roles that may call them.

use quorate_tls::Role;

macro_rules! rpcs {
    ($($service:literal: $($rpc:ident $method:literal),+;)+) => {
        /// An RPC that this replica serves.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Rpc { $($(#[doc = $service] $rpc,)+)+ }

        impl Rpc {
            /// The RPC of an HTTP/2 path; `None` if it is not served.
            pub fn of_path(path: &str) -> Option<Rpc> {
                match path.strip_prefix('/')?.split_once('/')? {
                    $($(($service, $method) => Some(Rpc::$rpc),)+)+
                    _ => None,
                }
            }

            /// Service and method, such as `quorate.v1.Ipam/Allocate`.
            pub const fn name(self) -> &'static str {
                match self { $($(Rpc::$rpc => concat!($service, "/", $method),)+)+ }
            }
        }
    };
}

rpcs! {
    "quorate.v1.Ipam":
        Allocate "Allocate", Release "Release", Abort "Abort", Collect "Collect",
        ListAttachments "ListAttachments", GetAttachment "GetAttachment", Ping "Ping",
        Report "Report", PublishStatus "PublishStatus", ConfirmImports "ConfirmImports";
    "quorate.v1.Admin":
        CreatePool "CreatePool", UpdatePool "UpdatePool", DeletePool "DeletePool",
        GetPool "GetPool", ListPools "ListPools",
        ListAddresses "ListAddresses", GetAddress "GetAddress",
        CreateReservation "CreateReservation", DeleteReservation "DeleteReservation",
        ListReservations "ListReservations",
        ListNodes "ListNodes", ListAgents "ListAgents",
        RetireNode "RetireNode", AcceptNode "AcceptNode",
        GetStatus "GetStatus", InitCluster "InitCluster",
        ListMembers "ListMembers", AddMember "AddMember", RemoveMember "RemoveMember",
        ReplaceMember "ReplaceMember", PromoteMember "PromoteMember",
        TransferLeadership "TransferLeader", Backup "Backup", ExcuseNode "ExcuseNode",
        FinishRecovery "FinishRecovery", UpgradeCluster "UpgradeCluster",
        ApplyPools "ApplyPools", ReleaseAddress "ReleaseAddress", MapPool "MapPool",
        GetPoolTrend "GetPoolTrend", ListEvents "ListEvents", Explain "Explain", Watch "Watch",
        SetHandover "SetHandover", ListHandovers "ListHandovers", Import "Import";
    "quorate.v1.Backups":
        RecordBackup "RecordBackup";
    "quorate.raft.v1.Raft":
        Append "Append", Vote "Vote", PreVote "PreVote", TransferLeader "TransferLeader",
        Snapshot "Snapshot", Identify "Identify", Adopt "Adopt", Consult "Consult", Join "Join",
        Digests "Digests", Note "Note";
    "grpc.health.v1.Health":
        HealthCheck "Check", HealthWatch "Watch";
    "grpc.reflection.v1.ServerReflection":
        Reflection "ServerReflectionInfo";
    "grpc.reflection.v1alpha.ServerReflection":
        ReflectionAlpha "ServerReflectionInfo";
}

impl Rpc {
    /// The roles that may call it, directly or through a replica that forwards the call. All others are refused.
    pub const fn roles(self) -> &'static [Role] {
        use Role::{Admin, Node, Peer, Viewer};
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
            Rpc::GetPool
            | Rpc::ListPools
            | Rpc::ListAddresses
            | Rpc::GetAddress
            | Rpc::ListReservations
            | Rpc::ListNodes
            | Rpc::ListAgents
            | Rpc::GetStatus
            | Rpc::ListMembers
            | Rpc::MapPool
            | Rpc::GetPoolTrend
            | Rpc::ListEvents
            | Rpc::Explain
            | Rpc::ListHandovers
            | Rpc::Watch
            | Rpc::Reflection
            | Rpc::ReflectionAlpha => &[Viewer, Admin],
            Rpc::CreatePool
            | Rpc::UpdatePool
            | Rpc::DeletePool
            | Rpc::ApplyPools
            | Rpc::SetHandover
            | Rpc::Import
            | Rpc::ReleaseAddress
            | Rpc::CreateReservation
            | Rpc::DeleteReservation
            | Rpc::RetireNode
            | Rpc::AcceptNode
            | Rpc::InitCluster
            | Rpc::AddMember
            | Rpc::RemoveMember
            | Rpc::ReplaceMember
            | Rpc::PromoteMember
            | Rpc::TransferLeadership
            | Rpc::ExcuseNode
            | Rpc::FinishRecovery
            | Rpc::UpgradeCluster => &[Admin],
            Rpc::Backup | Rpc::RecordBackup => &[Admin, Role::Backup],
            Rpc::Append
            | Rpc::Vote
            | Rpc::PreVote
            | Rpc::TransferLeader
            | Rpc::Snapshot
            | Rpc::Identify
            | Rpc::Adopt
            | Rpc::Consult
            | Rpc::Digests
            | Rpc::Note
            | Rpc::Join => &[Peer],
            Rpc::HealthCheck | Rpc::HealthWatch => &[Node, Viewer, Admin, Peer],
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use prost::Message as _;
    use prost_types::FileDescriptorSet;

    use super::*;

    /// The same table, written by hand a second time, so that no permission changes by accident. The letters are the
    /// allowed roles: (n)ode, (v)iewer, (a)dmin, (p)eer, (b)ackup.
    const EXPECTED: &str = "
        na  quorate.v1.Ipam Allocate Release Abort Collect ListAttachments GetAttachment Report
        na  quorate.v1.Ipam PublishStatus ConfirmImports
        nap quorate.v1.Ipam Ping
        va  quorate.v1.Admin GetPool ListPools ListAddresses GetAddress ListReservations ListNodes
        va  quorate.v1.Admin GetStatus ListMembers ListAgents
        va  quorate.v1.Admin MapPool GetPoolTrend ListEvents Explain Watch ListHandovers
        a   quorate.v1.Admin CreatePool UpdatePool DeletePool CreateReservation DeleteReservation
        a   quorate.v1.Admin RetireNode AcceptNode InitCluster ApplyPools ReleaseAddress
        a   quorate.v1.Admin AddMember RemoveMember ReplaceMember PromoteMember TransferLeader
        a   quorate.v1.Admin ExcuseNode FinishRecovery UpgradeCluster SetHandover Import
        ab  quorate.v1.Admin Backup
        ab  quorate.v1.Backups RecordBackup
        p   quorate.raft.v1.Raft Append Vote PreVote TransferLeader Snapshot Identify Adopt
        p   quorate.raft.v1.Raft Consult Join Digests Note
        nvap grpc.health.v1.Health Check Watch
        va  grpc.reflection.v1.ServerReflection ServerReflectionInfo
        va  grpc.reflection.v1alpha.ServerReflection ServerReflectionInfo";

    fn expected() -> BTreeMap<String, Vec<char>> {
        let mut expected = BTreeMap::new();
        for line in EXPECTED.lines().filter(|line| !line.is_empty()) {
            let words: Vec<&str> = line.split_whitespace().collect();
            let [letters, service, methods @ ..] = &words[..] else { panic!("{line}") };
            for method in methods {
                let mut letters: Vec<char> = letters.chars().collect();
                letters.sort_unstable();
                expected.insert(format!("/{service}/{method}"), letters);
            }
        }
        expected
    }

    fn letter(role: Role) -> char {
        match role {
            Role::Peer => 'p',
            Role::Node => 'n',
            Role::Admin => 'a',
            Role::Viewer => 'v',
            Role::Backup => 'b',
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
        let expected = expected();
        let served = served();
        assert!(served.len() > 30, "{served:?}");
        for path in &served {
            let rpc = Rpc::of_path(path).unwrap_or_else(|| panic!("{path} is not in the table"));
            assert_eq!(format!("/{}", rpc.name()), *path);
            let mut letters: Vec<char> = rpc.roles().iter().map(|role| letter(*role)).collect();
            letters.sort_unstable();
            assert_eq!(expected.get(path), Some(&letters), "{path}");
        }
        for path in expected.keys() {
            assert!(served.contains(path), "{path} is not served");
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
