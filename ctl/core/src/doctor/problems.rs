//! Every check of `doctor`, and every problem that it can find. `docs/reference/doctor.md` is generated from this list.

use super::diagnosis::Severity;

/// One kind of finding. Its texts have no names, so that an anonymized bundle can keep them.
#[derive(Debug)]
pub struct Problem {
    /// How urgent it is.
    pub severity: Severity,
    /// A few words for the row of its check.
    pub summary: &'static str,
    /// What is wrong, in whole sentences.
    pub text: &'static str,
    /// The section of the manual for this cause.
    pub page: &'static str,
    /// The command to run, if one command is right in every case.
    pub command: Option<&'static str>,
}

/// What one check does.
#[derive(Debug)]
pub struct Description {
    /// The name of the check.
    pub name: &'static str,
    /// What it looks at, in whole sentences.
    pub looks_at: &'static str,
    /// All that it can find.
    pub problems: &'static [&'static Problem],
}

/// Defines each problem as a constant, and lists it in `CHECKS`.
macro_rules! checks {
    ($($name:literal: $looks_at:literal {
        $($problem:ident: $severity:ident, $summary:literal, $text:literal, $page:literal $(, run $command:literal)?;)*
    })*) => {
        $($(
            #[doc = $text]
            pub const $problem: Problem = Problem {
                severity: Severity::$severity,
                summary: $summary,
                text: $text,
                page: $page,
                command: checks!(@command $($command)?),
            };
        )*)*

        /// All checks, in the order in which they run.
        pub const CHECKS: &[Description] =
            &[$(Description { name: $name, looks_at: $looks_at, problems: &[$(&$problem),*] }),*];
    };
    (@command) => { None };
    (@command $command:literal) => { Some($command) };
}

checks! {
    "replicas": "Whether the replicas answer, have a leader, and agree." {
        NO_ANSWER: Critical, "none answers",
            "No replica answers. Either the replicas are down, or this machine cannot reach them.",
            "docs/operate/replicas.md#no-majority-answers";
        REFUSED: Critical, "they refuse your certificate",
            "The replicas refuse your certificate. Use that of an admin or a viewer.",
            "docs/operate/connect.md#with-your-own-certificate";
        NO_LEADER: Critical, "no leader",
            "No leader answers. Without one, new pods get no address.",
            "docs/operate/replicas.md#no-majority-answers";
        EMPTY: Critical, "none has data",
            "No replica has data, so new pods get no address. The disks are lost, unless this is a new installation \
             that you have not initialized yet.",
            "docs/operate/backup-and-recovery.md#finish-the-recovery", run "quoratectl recover";
        DISKS_LOST: Critical, "most have lost their disks",
            "Most replicas have lost their disks, so new pods get no address. If those disks still exist, start the \
             replicas with them. Otherwise the cluster needs a recovery.",
            "docs/operate/backup-and-recovery.md#finish-the-recovery", run "quoratectl recover";
        DIFFERENT_DATA: Critical, "their data differs",
            "Replicas have different data.",
            "docs/operate/replicas.md#replicas-disagree-about-the-data";
        RECOVERING: Critical, "a recovery is not finished",
            "The cluster is recovering, and assigns no new address.",
            "docs/operate/backup-and-recovery.md#finish-the-recovery", run "quoratectl recover";
        HEALING: Critical, "the controller heals a loss of data",
            "The cluster has lost data, and new pods wait. The controller is healing it, which usually takes less than a \
             minute. If it takes longer, the event HealingWaits says why.",
            "docs/operate/backup-and-recovery.md#what-the-controller-does";
        MISSING: Warning, "not all take part",
            "Replicas are missing or do not take part.",
            "docs/operate/alerts.md#quoratereplicamissing";
        CALLS_FAILED: Warning, "some calls failed",
            "Calls failed, so some checks are incomplete.",
            "docs/operate/connect.md";
        CLOCKS: Warning, "clocks differ",
            "Clocks differ from that of this machine by more than a minute.",
            "docs/operate/diagnose.md#clocks-differ";
        NOT_ASKED: Note, "not all were asked",
            "Members are not in --endpoints, so their disks and certificates were not checked.",
            "docs/operate/connect.md#without-the-kubernetes-api";
        FEW_VOTERS: Note, "fewer than three",
            "With fewer than three voters, the loss of one stops new addresses.",
            "docs/operate/replicas.md#more-replicas";
    }
    "versions": "Whether replicas and nodes run the same release, and an upgrade is complete." {
        MIXED_RELEASES: Warning, "replicas run different releases",
            "Replicas run different releases.",
            "docs/operate/upgrade.md";
        OLD_DATA: Critical, "old data is not raised",
            "The data is of an early release. The leader raises it once most replicas run this release.",
            "docs/operate/upgrade.md#old-data";
        UPGRADE_PENDING: Note, "an upgrade is not finished",
            "The cluster version is lower than the replicas support, so new features are still off.",
            "docs/operate/upgrade.md";
        NODE_RELEASES: Note, "nodes run another release",
            "Nodes run another release than the replicas.",
            "docs/operate/upgrade.md";
    }
    "disks": "Whether each replica has at least twice its `--min-free-mib` of free space." {
        DISKS_FULL: Warning, "nearly full",
            "Disks are nearly full.",
            "docs/operate/replicas.md#a-disk-is-full";
    }
    "certificates": "The certificates of replicas and nodes, your own, and that of the authority." {
        EXPIRED: Critical, "some have expired",
            "Certificates have expired. Without the chart, you must also copy the renewed files to their machines.",
            "docs/operate/certificates.md#renew", run "quoratectl certs renew";
        EXPIRING: Warning, "some expire soon",
            "Certificates expire within 30 days.",
            "docs/operate/certificates.md#renew", run "quoratectl certs renew";
        AUTHORITY_EXPIRING: Warning, "the authority expires soon",
            "The certificate authority expires within 30 days.",
            "docs/operate/certificates.md#a-key-was-stolen-or-the-authority-ends";
        UNUSABLE: Warning, "some connections fail",
            "Connections to replicas fail because of a certificate.",
            "docs/operate/certificates.md#a-connection-is-refused";
        RENEWAL_FAILS: Warning, "nodes cannot renew theirs",
            "Nodes cannot renew their certificates.",
            "docs/operate/enrolment.md#a-node-cannot-enrol-or-renew";
        REVOKED: Warning, "nodes are revoked",
            "Nodes are revoked, so their new pods get no addresses.",
            "docs/operate/certificates.md#a-node-key-was-stolen";
        ENDED: Warning, "nodes must enrol again",
            "Nodes must enrol again, and their new pods get no addresses until then. Outside Kubernetes, give each a token \
             from `quoratectl node invite`.",
            "docs/operate/enrolment.md#invite-a-node";
        UNCONFIRMED: Warning, "some wait after a recovery",
            "Since a recovery, the certificates of other admins, viewers and backup jobs are refused. Repeat the revocations \
             that it may have lost, and then confirm the certificates.",
            "docs/operate/certificates.md#after-a-recovery", run "quoratectl certs confirm";
        SHARED: Note, "nodes share one",
            "Nodes use the shared certificate, with which each can act for all.",
            "docs/operate/enrolment.md#move-from-the-shared-certificate";
        NOT_SEEN: Note, "those of some nodes are not known",
            "Nodes have not enrolled, and this leader has not seen their certificates.",
            "docs/operate/enrolment.md#move-from-the-shared-certificate";
        ENROLMENT_FAILS: Note, "nodes cannot enrol yet",
            "Nodes cannot enrol yet.",
            "docs/operate/enrolment.md#a-node-cannot-enrol-or-renew";
    }
    "agents": "Whether the agent of each node with addresses has reported in the last five minutes, and is ready." {
        DELETED: Warning, "deleted nodes hold addresses",
            "Nodes that Kubernetes no longer has still hold addresses.",
            "docs/operate/alerts-nodes.md#quoratenodedeleted";
        RETIRED: Warning, "retired nodes run again",
            "The agents of retired machines report again, and their pods get no address. Accept such a machine unless \
             another one has taken its name.",
            "docs/operate/nodes.md#a-retired-node-is-alive-after-all";
        SKIPPED_BY_FORCE: Warning, "nodes were skipped by force",
            "Nodes were skipped by force, so pods can get addresses that these nodes use. Start their agents, taint them if \
             they are off, or retire them if they are gone for good.",
            "docs/operate/skipped-nodes.md";
        SKIPPED: Warning, "skipped nodes have not reported",
            "A recovery has skipped nodes that may use unknown addresses, so pods get only a part of each pool, and only \
             after a probe. Start their agents, taint them if they are off, or retire them if they are gone for good.",
            "docs/operate/skipped-nodes.md";
        SILENT: Warning, "some are silent",
            "Nodes hold addresses, and their agents are silent.",
            "docs/operate/alerts-nodes.md#quorateagentsilent";
        NOT_READY: Warning, "some cannot work",
            "Agents cannot do all of their work.",
            "docs/operate/monitoring.md#look-at-one-node";
        DRA: Warning, "some cannot serve DRANET",
            "Agents have a problem with the profiles or the socket for DRANET.",
            "docs/operate/dra-problems.md#a-pod-does-not-start";
        LACK_REPLICAS: Warning, "some do not know all replicas",
            "Agents do not know all replicas.",
            "docs/operate/alerts-nodes.md#quorateagentslackreplicas";
        AWAITED: Note, "not all have reported to the new leader",
            "The leader is new, and these agents have not reported to it yet. They do that within a minute.",
            "docs/operate/alerts-nodes.md#quorateagentsilent";
    }
    "spools": "The releases that wait on nodes. One counts as stuck after ten minutes, or if it was set aside." {
        RELEASES_STUCK: Warning, "releases are stuck",
            "Releases are stuck on nodes.",
            "docs/operate/alerts-nodes.md#quoratereleasesstuck";
        RELEASES_WAIT: Note, "releases wait",
            "Releases wait on nodes.",
            "docs/operate/alerts-nodes.md#quoratereleasesstuck";
    }
    "ledgers": "Whether each node and the cluster agree about the node's addresses." {
        UNRECORDED: Critical, "addresses in use are not recorded",
            "Containers use addresses that the cluster does not record for them.",
            "docs/operate/alerts-nodes.md#quorateledgerdiffers";
        OTHER_INCARNATION: Critical, "nodes have not accepted this cluster",
            "The cluster was recovered or initialized again, and nodes have not accepted it yet.",
            "docs/operate/alerts-nodes.md#quorateincarnationmismatch";
        UNREADABLE: Warning, "reports are incomplete",
            "Agents cannot read some records of their ledgers, so a recovery would wait for these nodes.",
            "docs/operate/nodes.md#a-ledger-record-is-damaged";
        RENAMED: Warning, "renamed nodes have old addresses",
            "Nodes have addresses under an earlier name.",
            "docs/operate/alerts-nodes.md#quoratenoderenamed";
        OTHER_MACHINE: Warning, "earlier machines still have addresses",
            "Nodes have addresses of another machine with their name, as after a reinstallation.",
            "docs/operate/nodes.md#a-node-was-reinstalled-or-replaced-under-the-same-name";
        UNDECIDED: Warning, "agents cannot release some addresses",
            "Agents cannot tell whether addresses are still in use, and need your help.",
            "docs/operate/monitoring.md#why-the-agent-keeps-an-address", run "quoratectl leaks";
        MAYBE_UNUSED: Note, "some addresses may be unused",
            "Agents keep addresses that may be unused.",
            "docs/operate/monitoring.md#why-the-agent-keeps-an-address";
    }
    "pools": "How full the pools and their subnets are, the trend of the 200 fullest, their limits, and open takeovers and moves." {
        OTHER_PLUGIN: Warning, "another plugin has assigned addresses too",
            "Another IPAM plugin has assigned addresses of these pools. If it goes on, two pods can get the same one.",
            "docs/operate/diagnose.md#another-plugin-assigns-addresses-of-a-pool";
        IMPORTING: Warning, "an import is not finished",
            "Ranges assign no address until their import is complete.",
            "docs/operate/takeover.md#if-it-stops";
        POOLS_FULL: Warning, "some are full or nearly full",
            "Pools are full, or more than 90% of their addresses are taken.",
            "docs/operate/pools.md#a-pool-is-full";
        FULL_IN_A_DAY: Warning, "some will be full within a day",
            "By their trend, pools will be full within a day.",
            "docs/operate/alerts.md#quoratepoolfillingup";
        FEW_SUBNETS: Warning, "some have few subnets left",
            "Pools have few subnets left for new nodes.",
            "docs/operate/alerts.md#quoratefewsubnetsleft";
        SUBNET_FULL: Warning, "a subnet is full or nearly full",
            "The subnet of a node is full or nearly full.",
            "docs/operate/alerts.md#quoratesubnetnearlyfull";
        MISTYPED_LIMITS: Warning, "limits seem to be mistyped",
            "Limits of pools fit no known node, and seem to be mistyped.",
            "docs/operate/topology.md#a-limit-that-fits-no-node";
        OUTSIDE_POOL: Warning, "pods are outside their pool",
            "Pods have addresses of a network that their pool does not have. If a restore has undone a move or a \
             widening, repeat that. Otherwise restart these pods.",
            "docs/operate/pools.md#move-a-pool";
        LOST_POOLS: Warning, "a recovery has lost some",
            "A recovery has lost pools. Create them again, with their gateways and exclusions. Until then, new pods get no \
             address from them, and with cluster version 5 none from their ranges either.",
            "docs/operate/pools.md#a-recovery-has-lost-a-pool";
        MISSING_POOLS: Warning, "networks name missing pools",
            "Networks name pools that do not exist, so their pods get addresses of the next pool. Create the pool, or \
             correct the network: this warning then ends within a day.",
            "docs/operate/pools.md#a-network-names-a-pool-that-does-not-exist";
        TAKEOVER: Note, "a takeover is not finished",
            "Ranges are shared with another plugin until their takeover is finished.",
            "docs/operate/takeover.md#if-it-stops";
        FULL_IN_TWO_WEEKS: Note, "some will be full within two weeks",
            "By their trend, pools will be full within two weeks.",
            "docs/operate/alerts.md#quoratepoolfillingup";
        SUBNETS_WITHOUT_NODE: Note, "subnets have no node",
            "Subnets belong to no node, but still have addresses in use.",
            "docs/operate/restore-subnets.md#a-subnet-without-a-node";
        SUBNETS_OF_ABSENT: Note, "absent nodes have subnets",
            "Nodes that may be gone still have subnets. A subnet comes back when you retire its node, or when the \
             controller finds it empty and its node deleted.",
            "docs/operate/topology.md#nodes-that-come-and-go";
        UNFIT_LIMITS: Note, "limits fit no known node",
            "Limits of pools fit no known node. That is right if those nodes are yet to come.",
            "docs/operate/topology.md#a-limit-that-fits-no-node";
        NO_LABELS: Note, "nodes have no labels yet",
            "Pools depend on labels, and those of these nodes have not been set. Their pods get no address from such \
             a pool or its group.",
            "docs/operate/topology.md#when-no-pool-fits";
        OLD_ORDER: Note, "groups keep an old order",
            "Groups keep an old order, in which a more specific pool can come later.",
            "docs/operate/upgrade.md#the-order-in-groups";
        MOVING: Note, "a move is not finished",
            "Pools have moved, and their old networks are still there. Restart the pods there. Without a controller, then repeat the move.",
            "docs/operate/pools.md#move-a-pool";
    }
    "refusals": "The ADDs that the cluster has refused in the last ten minutes." {
        REFUSALS: Warning, "pods got no address",
            "ADDs were refused in the last ten minutes.",
            "docs/operate/index.md#a-pod-gets-no-address";
        RECOVERY_REFUSALS: Note, "only because of a recovery",
            "ADDs were refused during a recovery. The runtime repeats them, so there is nothing to do.",
            "docs/operate/backup-and-recovery.md";
    }
    "duplicates": "Whether several running pods have one address. It names the pods of the first 100 addresses." {
        DUPLICATES: Critical, "running pods have the same address",
            "Several running pods have the same address.",
            "docs/operate/alerts-nodes.md#quorateduplicateaddress";
        IN_BACKUP: Warning, "pods of a backup share addresses",
            "Addresses also belong to pods that are only in the backup. That ends when their nodes report, or are retired.",
            "docs/operate/skipped-nodes.md#conflicts";
        CONFLICTS_OVER: Note, "old reservations can be deleted",
            "Reservations for conflicts are no longer needed.",
            "docs/operate/upgrade.md#reservations-for-conflicts";
        CONFLICTS_NEEDED: Note, "old reservations are still needed",
            "Keep the reservations for conflicts until the cluster has recorded the pods of every node.",
            "docs/operate/upgrade.md#reservations-for-conflicts";
    }
    "backups": "Whether something keeps the settings, and the age of the newest backup." {
        BACKUP_OVERDUE: Warning, "one is overdue",
            "A backup is overdue.",
            "docs/operate/alerts.md#quoratebackuptooold";
        NO_COPY: Warning, "nothing keeps the settings",
            "A loss of the disks would lose all pools, reservations and revocations. Turn the controller on, or run \
             `quoratectl backup rotate FOLDER` regularly.",
            "docs/operate/backups.md";
    }
    "probes": "The devices that have answered a probe. This check is shown only if there are any." {
        MANY_ADDRESSES: Warning, "a device answers for too many addresses",
            "A device answers for so many addresses that no more are reserved for it.",
            "docs/operate/probe.md#limits";
        PROXY_ARP: Note, "a router answers for every address",
            "A router answers for every address, so probes find no device, and pods start without that check.",
            "docs/operate/probe.md#a-router-answers-for-every-address";
        NOT_RESERVED: Warning, "pods may be waiting",
            "Devices have lately answered for addresses that probes could not reserve, so pods may be waiting.",
            "docs/operate/probe.md#an-address-is-not-reserved";
        DEVICES: Note, "other devices use addresses",
            "Probes have reserved addresses that other devices use.",
            "docs/operate/probe.md#a-device-was-found";
    }
    "controller": "The controllers and their objects. This check is shown only if there is a controller." {
        CONTROLLER_SILENT: Warning, "silent",
            "A controller does not report, so changes of objects and labels may have no effect.",
            "docs/operate/alerts.md#quoratecontrollersilent";
        OBJECTS: Warning, "an object or a task fails",
            "Objects are not ready, or a task of the controller fails.",
            "docs/operate/alerts.md#quorateobjectsnotready";
    }
}
