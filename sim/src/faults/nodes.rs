//! Nodes that reboot, die, lose files, go back to a snapshot, or are copied, renamed or replaced; and agents that hang.

use super::{FaultKind, Injection};

pub(super) async fn inject(injection: &Injection) {
    let nodes = injection.cluster.nodes();
    let Some(node) = nodes.get(injection.pick(nodes.len())) else { return };
    injection.begins(node.name());
    let hit = match injection.fault.kind {
        FaultKind::NodeReboot => node.reboot(injection.lasts()).await,
        FaultKind::NodeFiles => node.lose_files(injection.fault.pick),
        FaultKind::NodeInThePast => node.return_to_snapshot(injection.lasts()).await,
        FaultKind::NodeClone => node.clone_disk().await,
        FaultKind::NodeRenamed => node.rename().await,
        FaultKind::NodeReinstalled => node.reinstall(injection.lasts()).await,
        FaultKind::NodeCopied => node.run_copy(injection.lasts()).await,
        FaultKind::NodeReplaced => node.replace(injection.lasts()).await,
        FaultKind::NodeStateLost => node.lose_state_folder().await,
        FaultKind::AgentHangs => node.hang_agent(injection.lasts()).await,
        // The last node must live, since nothing would call the cluster otherwise.
        _ if nodes.iter().filter(|node| node.lives()).count() < 2 => false,
        _ => node.die(injection.lasts()).await,
    };
    if hit {
        injection.took_effect(node.name());
    }
}
