//! Gathers what GC knows of the node, asks [`reclaim`] what may be released, and logs what is kept.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1;

use crate::kernel;
use crate::ledger::Record;
use crate::reclaim::{
    self, Candidate, Evidence, Keep, Listings, ThisNode, Verdict, Visibility, VisibilityError,
};
use crate::session::Session;

/// What GC may release.
pub(super) struct Decisions {
    /// One for each allocation, in their order.
    pub(super) verdicts: Vec<Verdict>,
    /// How many of the attachments were created in this boot.
    pub(super) of_this_boot: usize,
}

/// Decides about allocations of this node that were listed just now. `valid` are the containers that the runtime
/// reports as valid.
pub(super) fn decide(
    session: &Session,
    allocations: &[v1::Allocation],
    ledger: &[Record],
    valid: &BTreeSet<String>,
) -> Decisions {
    let listed_ns = kernel::boot_ns();
    let here = ThisNode::of(session, Vec::new());
    let candidates: Vec<Candidate> = allocations.iter().map(Candidate::of).collect();
    let not_recorded = v1::Netns::default();
    let of_this_boot: Vec<(&Candidate, &v1::Netns)> = candidates
        .iter()
        .zip(allocations)
        .filter(|(candidate, _)| reclaim::is_of_this_boot(candidate, &here))
        .map(|(candidate, allocation)| {
            (candidate, allocation.netns.as_ref().unwrap_or(&not_recorded))
        })
        .collect();
    let of_this_boot_count = of_this_boot.len();
    let visibility = Visibility::of_one_look(of_this_boot, valid);
    if let Some(VisibilityError::NotVisible { sandbox, path, state }) = &visibility.error {
        tracing::error!(
            sandbox,
            path,
            fate = ?state,
            "the network namespace of a listed container is not visible to the plugin: releasing \
             nothing from the current boot"
        );
    }
    let evidence = Evidence {
        here,
        listed_ns,
        ledger: ledger.iter().map(Candidate::of_record).collect(),
        allocations: candidates,
        // The agent waits because its listing may lack a sandbox that is still starting. Here the runtime itself says
        // what is valid, and a sandbox has its namespace before its first ADD.
        min_age_ns: 0,
        listings: Listings::Two(valid.clone(), valid.clone()),
        ready: valid.clone(),
        visibility,
        pods: reclaim::Pods::default(),
    };
    let judge = |candidate: &Candidate| match candidate.source {
        // The runtime's list says nothing about a claim.
        _ if candidate.pod_of_claim.is_some() => Verdict::Keep(Keep::PodsUnknown),
        reclaim::Source::Quorate => reclaim::judge(candidate, &evidence),
        // Its names may be guesses, and only the agent sees the other sandboxes of its pod.
        _ => Verdict::Keep(Keep::Imported),
    };
    let verdicts: Vec<Verdict> = evidence.allocations.iter().map(judge).collect();
    log_kept(&verdicts);
    Decisions { verdicts, of_this_boot: of_this_boot_count }
}

/// Logs attachments that look gone and are kept, by reason.
fn log_kept(verdicts: &[Verdict]) {
    let mut kept: BTreeMap<Keep, usize> = BTreeMap::new();
    for verdict in verdicts {
        if let Verdict::Keep(keep) = verdict {
            *kept.entry(*keep).or_default() += 1;
        }
    }
    for (keep, attachments) in kept {
        let reason = keep.name();
        match keep {
            Keep::PlaceUnproved => tracing::error!(
                attachments,
                reason,
                "cannot confirm that these network namespaces are gone: no live namespace is visible in \
                 the same directory, so the plugin may not see the host's mounts. Keeping their addresses"
            ),
            Keep::NetnsElsewhere => tracing::warn!(
                attachments,
                reason,
                "the paths of these network namespaces may resolve differently in the plugin's mount or PID \
                 namespace. Keeping their addresses"
            ),
            Keep::InUse => tracing::warn!(
                attachments,
                reason,
                "running containers on this node may use the addresses of these attachments, whose own \
                 containers are gone. Keeping the addresses"
            ),
            Keep::NoSandbox | Keep::BootUnknown => tracing::info!(
                attachments,
                reason,
                "nothing shows whether these attachments are still used. Keeping their addresses"
            ),
            _not_worth_a_line => {}
        }
    }
}
