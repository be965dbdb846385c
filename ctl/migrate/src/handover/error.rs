//! Why a range cannot move.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_ctl_core::error::PartError;
use quorate_proto::limits::{MAX_HANDOVER_BYTES, MAX_HANDOVERS};

/// Why `import`, `takeover` or `export-whereabouts` stops.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandoverError {
    #[error(
        "there is no definition {0}: `kubectl get network-attachment-definitions -A` lists them"
    )]
    NoDefinition(String),
    #[error(
        "no definition has a range and the IPAM type {0}: name the networks as NAMESPACE/NETWORK"
    )]
    NoneOfType(&'static str),
    #[error("{name} cannot move: {why}. See docs/operate/takeover.md in the manual")]
    Unfit { name: String, why: String },
    #[error(
        "no pod was read, so the addresses of whereabouts have no owners. Add the output of `kubectl get pods -A -o \
         json` with -f"
    )]
    NoPods,
    #[error(
        "no IPPool was read, so addresses would be missed. Add the output of `kubectl get \
         ippools.whereabouts.cni.cncf.io -A -o json` with -f"
    )]
    NoPools,
    #[error(
        "no agent has reported, so the name of the cluster is unknown: start the agents, or give --cluster"
    )]
    NoAgents,
    #[error(
        "the cluster is recovering, and may not know every address: run `quoratectl recover` first"
    )]
    Recovering,
    #[error(
        "{0} is switched already, but Quorate does not know that {1}: run `quoratectl import {0}` now"
    )]
    NotImported(String, String),
    #[error(
        "{0} is switched already, but whereabouts does not know that {1}: apply the output of \
         `quoratectl export-whereabouts {0}` now"
    )]
    NotExported(String, String),
    #[error(
        "the definitions are switched, but running pods share an address: {0}. Delete all but one pod of each address, \
         then run this command again"
    )]
    Duplicates(String),
    #[error(
        "the definitions are switched, but several pods may run with {0}, and their agents have not checked that in \
         time. `quoratectl doctor` names the pods. Then run this command again"
    )]
    MayBeDuplicates(String),
    #[error(
        "nothing was changed: this would make {0} handovers of {1} bytes, and a cluster has at most {MAX_HANDOVERS} \
         with {MAX_HANDOVER_BYTES} bytes. Name fewer networks, finish the handovers that `quoratectl doctor` lists, \
         or forget a range that was given back with `quoratectl takeover --abandon`"
    )]
    TooMany(usize, usize),
    #[error(
        "{0} has {1} in address space {2}, but its definition says {3}: the name seems to come from whereabouts.conf on \
         the nodes. Add it to the definition as network_name"
    )]
    OtherSpace(String, IpAddr, String, String),
    #[error(
        "Kubernetes refused a dry run of the export, so no address was exported: {0}. Check that whereabouts 0.5 or \
         later is installed, and that you may write its objects"
    )]
    ExportRefused(String),
    #[error(
        "the range is {0} now, but its handover is for {1}. Undo that change. Or, while no definition of it uses \
         Quorate, start again after `quoratectl takeover --abandon {1} --space {2}`"
    )]
    Resized(IpNet, IpNet, String),
    #[error(
        "nothing was changed: {0} is only a part of {1}, which was given back to whereabouts. While no definition of that \
         range uses Quorate, run `quoratectl takeover --abandon {1} --space {2}`, then run this command again"
    )]
    InReturned(IpNet, IpNet, String),
    #[error("all IPPools are in other namespaces than {0}: correct --whereabouts-namespace")]
    WrongNamespace(String),
    #[error(
        "give the name that the agents use for this Kubernetes cluster with --cluster. Known names: {0}"
    )]
    WhichCluster(String),
    #[error("--part {0} is not inside a range that moves: correct it")]
    PartOutside(IpNet),
    #[error("the takeover of {0} has begun with another part: leave out --part")]
    OtherPart(IpNet),
    #[error(
        "{name} would have no free address of {net} in {plugin} during the move. Free some addresses, or divide the \
         range yourself with --part"
    )]
    NoRoom { name: String, net: IpNet, plugin: &'static str },
    #[error("the handover of {0} was begun by another tool or release: finish it with that one")]
    Unreadable(IpNet),
    #[error("there is no handover of {0} in space {1}: `quoratectl doctor` lists the open ones")]
    NoHandover(IpNet, String),
    #[error("the definitions now have other ranges than at the start: run this command again")]
    RangesChanged,
    #[error(
        "the takeover is not finished: change the definitions as shown, then run this command again"
    )]
    Unfinished,
    #[error(
        "something keeps changing {0} back. Suspend the tool that manages it, such as Argo CD or Flux, then run this \
         command again at once"
    )]
    ChangedBack(String),
    #[error(
        "the agents of {0} have not checked their containers. See `quorate-agent status` there, then run this command \
         again. For a node that is switched off, add --skip-node"
    )]
    AgentsMissing(String),
    #[error(
        "{0} is in use through another cluster or network, which whereabouts would not know of. End those pods, then \
         run this command again"
    )]
    OtherUser(String),
    #[error(
        "the IPPools do not show in which namespace whereabouts runs: give --whereabouts-namespace"
    )]
    WhichNamespace,
}

impl PartError for HandoverError {}
