//! Limits of the public API (`quorate.v1`).
//!
//! The server refuses a request that exceeds one of them; the plugin and the agent check their
//! input against the same numbers, and split what is larger into several requests.

/// Longest name in bytes, such as that of a node, a network or a pool: that of a DNS name.
pub const MAX_NAME_BYTES: usize = 253;
/// Longest name of an address space in bytes. [`own_space`](crate::space::own_space) needs more
/// than a name.
pub const MAX_SPACE_BYTES: usize = 320;
/// Longest path or note in bytes.
pub const MAX_TEXT_BYTES: usize = 4096;
/// Most slots in a request, choices in a slot, requested addresses, and previous addresses of a
/// release.
pub const MAX_SLOTS: usize = 16;
/// Most exclusions of a range, routers of a request, and exclusions, routes or DNS entries of a pool.
pub const MAX_LIST: usize = 256;
/// Most attachments that one `CollectRequest` releases.
pub const MAX_VICTIMS: usize = 1_000;
/// Most records in one `ReportRequest`, which calls them `claims`.
pub const MAX_CLAIMS: usize = 1_000;
/// Most attachments in one `ImportRequest` or `ConfirmImportsRequest`, and most foreign addresses in
/// one `ListAttachmentsRequest`.
pub const MAX_IMPORTS: usize = 1_000;
/// Most addresses that one interface of a launcher pod keeps for its guest.
pub const MAX_KEPT: usize = 64;
/// Most handovers of a cluster.
pub const MAX_HANDOVERS: usize = 256;
/// Most networks in the part of a handover.
pub const MAX_PARTS: usize = 4_096;
/// Longest `progress` of a handover in bytes.
pub const MAX_PROGRESS_BYTES: usize = 256 << 10;
/// Most bytes of the parts and notes of all handovers, so that one response can list them.
pub const MAX_HANDOVER_BYTES: usize = 3 << 20;
/// Most nodes in one list, and most with labels: more than a Kubernetes cluster supports.
pub const MAX_NODES: usize = 20_000;
/// Most registered Kubernetes clusters.
pub const MAX_CLUSTERS: usize = 100;
/// Longest key set of a Kubernetes cluster in bytes: some sixty RSA keys.
pub const MAX_KEY_SET_BYTES: usize = 32 << 10;
/// Longest token of an `EnrolRequest` in bytes.
pub const MAX_TOKEN_BYTES: usize = 16 << 10;
/// Most revocations.
pub const MAX_REVOCATIONS: usize = 5_000;
/// Most labels of a node, and most that a pool asks for.
pub const MAX_LABELS: usize = 32;
/// Longest key of a label in bytes, as in Kubernetes.
pub const MAX_LABEL_KEY_BYTES: usize = 317;
/// Most combinations of a pool's namespaces with the values of its selector. Each is an entry in an index.
pub const MAX_COMBINATIONS: usize = 1_024;
/// Most pools of a group that are for the same nodes and namespaces.
pub const MAX_ALIKE: usize = 64;
/// Most pools in one `ApplyPoolsRequest`: a subnet on each of 8 rails for 2,500 nodes.
pub const MAX_DECLARED_POOLS: usize = 20_000;
/// Most reservations in one `ApplyPoolsRequest`.
pub const MAX_DECLARED_RESERVATIONS: usize = 20_000;
/// Most characters of an error's `remedy` metadata that the plugin shows.
pub const MAX_REMEDY_CHARS: usize = 64;
/// Largest epoch of a stamp: far above any number of boots, far below an overflow.
pub const MAX_EPOCH: u64 = 1 << 48;
/// Most problems that the status of a controller names.
pub const MAX_PROBLEMS: usize = 8;
/// Most addresses that are kept back for one silent node: 250 pods on eight rails, in both families.
pub const MAX_SHOWN: usize = 4_096;
/// The same for all nodes of one `NodeList`.
pub const MAX_SHOWN_IN_LIST: usize = 50_000;
/// Most of these that come with their pods.
pub const MAX_SHOWN_OWNERS: usize = 2_000;
/// Most StatefulSets and VirtualMachines that the cluster keeps.
pub const MAX_WORKLOADS: usize = 100_000;
/// Most addresses of a space that probes reserve for one MAC address. A device with more is probably a router with proxy ARP.
pub const MAX_ANSWERS_OF_MAC: usize = 16;
/// Most addresses of a space that probes reserve.
pub const MAX_ANSWERS: usize = 1_024;
/// Most retired machines that a node keeps for a recovery.
pub const MAX_RETIREMENTS: usize = 64;

/// Most namespaces whose labels the cluster keeps.
pub const MAX_NAMESPACES: usize = 100_000;

/// Most namespaces in one call, so that it is not too large even with the longest labels.
pub const MAX_NAMESPACES_AT_ONCE: usize = 64;
