//! One run of a plan: a new cluster, load with faults, then recovery, and the findings of the judge.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures::future::{Either, join, join_all, select, try_join};
use quorate_state::{FORCED_REUSE_AFTER_MS, Record};

use crate::cluster::Cluster;
use crate::cluster::WAIT_FOR_AGENTS;
use crate::cluster::operator::GaveUp;
use crate::cluster::skipped::SkippedNode;
use crate::event::{Event, RunEvent};
use crate::event_log::EventLog;
use crate::faults;
use crate::judge::Finding;
use crate::node::Node;
use crate::plan::{Fault, Plan};
use crate::pods::{self, Network, kubelet};
use crate::runtime::{self, RunLimits, world};

/// Time between two listings of all addresses while clients call.
const LIST_EVERY: Duration = Duration::from_millis(250);
/// How long clients go on after a disaster, so that its consequences show.
const AFTER_DISASTER: Duration = Duration::from_millis(1_500);
/// How long replicas and nodes may take to finish their work once faults are over.
const SETTLE: Duration = Duration::from_secs(60);
/// How long a transfer of the leadership may take. If the successor declines, an election follows.
const HAND_OVER: Duration = Duration::from_secs(3);
/// Time between two checks whether the cluster has settled.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// The result of a run.
#[derive(Debug)]
pub struct RunReport {
    /// The plan that was run.
    pub plan: Plan,
    /// Hash of all polls and events in their order: the same plan always has the same hash.
    pub hash: u64,
    /// All events.
    pub events: Vec<Event>,
    /// Broken guarantees, the earliest first.
    pub findings: Vec<Finding>,
    /// How often a task was polled.
    pub polls: u64,
    /// Why the run could not go on to its end.
    pub aborted: Option<String>,
}

/// Whether a run passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunVerdict {
    /// No guarantee was broken.
    Valid,
    /// A guarantee was broken.
    Invalid,
    /// The run could not go on, for example because the cluster was never initialized.
    Aborted,
}

impl RunReport {
    /// Whether the run passed.
    pub fn verdict(&self) -> RunVerdict {
        match (&self.findings[..], &self.aborted) {
            ([], None) => RunVerdict::Valid,
            ([], Some(_)) => RunVerdict::Aborted,
            ([_, ..], _) => RunVerdict::Invalid,
        }
    }

    /// How the run failed: the guarantee that was broken first, or `aborted`, and what happened.
    pub fn failure(&self) -> Option<(&'static str, &str)> {
        let broken = self.findings.first().map(|first| (first.guarantee, first.message.as_str()));
        broken.or(self.aborted.as_deref().map(|why| ("aborted", why)))
    }
}

/// Runs a plan. The same plan gives the same report.
pub fn run(plan: &Plan) -> RunReport {
    let log = EventLog::default();
    let cluster = Cluster::new(plan, log.clone());
    let simulation = || runtime::run(plan.seed, RunLimits::default(), phases(cluster.clone()));
    let ran = match catch_unwind(AssertUnwindSafe(simulation)) {
        Ok(ran) => ran,
        Err(panic) => return panicked(plan, &log, &*panic),
    };
    cluster.dissolve();
    assert!(
        cluster.is_only_handle(),
        "something still holds the cluster of this run: a campaign would run out of memory"
    );
    let aborted = match ran.result {
        Ok(Ok(())) => None,
        Ok(Err(gave_up)) => Some(gave_up.to_string()),
        Err(error) => Some(error.to_string()),
    };
    let (events, findings) = log.finish();
    RunReport { plan: plan.clone(), hash: ran.hash, events, findings, polls: ran.polls, aborted }
}

/// A panic is a finding too: assertions in a replica guard its guarantees.
fn panicked(plan: &Plan, log: &EventLog, panic: &(dyn Any + Send)) -> RunReport {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    let (events, mut findings) = log.finish();
    let at = events.last().map_or(0, |event| event.at);
    let message = text.unwrap_or("a panic without a message").to_owned();
    findings.insert(0, Finding { guarantee: "panicked", at, calls: Vec::new(), message });
    RunReport { plan: plan.clone(), hash: 0, events, findings, polls: 0, aborted: None }
}

async fn phases(cluster: Cluster) -> Result<(), GaveUp> {
    let old_volumes = cluster.start_cluster().await?;
    if cluster.plan().losses > 0 {
        return cluster.lose_disks_repeatedly().await;
    }
    if cluster.plan().healings > 0 {
        let stopped = Box::pin(cluster.stop_workloads()).await?;
        let migration = Box::pin(cluster.migrate_in_outage(stopped.as_ref()));
        match select(Box::pin(cluster.heal_repeatedly()), migration).await {
            Either::Left((healed, _)) => healed?,
            Either::Right(((), healing)) => healing.await?,
        }
        Box::pin(cluster.taint_nodes()).await?;
        return Box::pin(cluster.want_addresses_of(stopped)).await;
    }
    cluster.make_pools().await?;
    // The agents' time to connect to a new cluster would take a good part of the load.
    world::sleep(WAIT_FOR_AGENTS / 12).await;
    let mut skipped = SkippedNode::start(&cluster).await?;
    cluster.record_leader();
    pods::start(&cluster);
    cluster.start_takeovers();
    cluster.start_racks();
    cluster.start_enrolments();
    cluster.start_succession();
    cluster.start_controllers();
    cluster.start_careless_operator();
    let disaster = cluster.plan().disaster;
    let save = async {
        let saved = cluster.save(disaster, old_volumes).await;
        if let Some(node) = &mut skipped {
            node.reuse_addresses().await;
        }
        saved
    };
    let ((), saved) = join(load(&cluster), save).await;
    if disaster.is_some() {
        let (has_backup, replace) = (saved.is_some(), cluster.replace_cluster(saved));
        match &mut skipped {
            Some(node) => try_join(replace, node.recover(has_backup)).await.map(drop)?,
            None => replace.await?,
        }
        let silence =
            cluster.plan().changes_racks().then(|| Fault::silent_node(0, cluster.plan().seed));
        let silence = silence.map(|fault| faults::inject(cluster.clone(), fault));
        join(observe(&cluster, AFTER_DISASTER), join_all(silence)).await;
    }
    recover(&cluster).await;
    cluster.record_snapshots();
    Ok(())
}

/// Clients call while faults begin and end.
async fn load(cluster: &Cluster) {
    let plan = cluster.plan();
    let faults = plan.faults.iter().map(|fault| {
        let (cluster, fault) = (cluster.clone(), *fault);
        async move {
            world::sleep(Duration::from_millis(fault.at_ms)).await;
            faults::inject(cluster, fault).await;
        }
    });
    let observing = observe(cluster, Duration::from_millis(plan.load_ms));
    let lasting = world::sleep(Duration::from_millis(plan.load_ms));
    futures::future::join3(join_all(faults), observing, lasting).await;
}

/// Regularly records a listing of all addresses, and the state of each replica.
async fn observe(cluster: &Cluster, lasting: Duration) {
    let listings = lasting.as_millis() / LIST_EVERY.as_millis();
    for at in 0..usize::try_from(listings).unwrap_or(0) {
        world::sleep(LIST_EVERY).await;
        cluster.list_all(at % cluster.size()).await;
        cluster.record_holdings();
    }
}

/// Faults are over: pods end, replicas recover, and every address must become available again. The judge reports what
/// has not settled in time.
async fn recover(cluster: &Cluster) {
    for node in cluster.nodes() {
        node.wind_down();
    }
    cluster.record(RunEvent::FaultsOver);
    let settled = async {
        let nodes = cluster.nodes();
        while cluster.is_moving() || !nodes.iter().all(|node| node.is_dead() || node.is_quiet()) {
            cluster.replace_old_disks();
            cluster.admit_waiting().await;
            world::sleep(CHECK_EVERY).await;
        }
        // Requests of pods that are gone may still take effect. The agents must find what they leave behind.
        cluster.net().drain().await;
        let since = world::now();
        while !(nodes.iter().all(|node| node.is_done(since)) && replicas_agree(cluster)) {
            cluster.replace_old_disks();
            cluster.admit_waiting().await;
            world::sleep(CHECK_EVERY).await;
        }
        cluster.record(RunEvent::Settled);
        cluster.finish_late_recovery().await;
        cluster.accept_risks(|_| true).await.unwrap_or_default();
        cluster.abandon_takeover().await;
        cluster.end_waits().await.unwrap_or_default();
        refill(cluster).await;
        for seat in 0..cluster.size() {
            cluster.list_all(seat).await;
        }
        world::until(CHECK_EVERY, || replicas_agree(cluster)).await;
    };
    world::timeout(SETTLE, settled).await.unwrap_or_default();
    cluster.record_holdings();
}

/// Asks for every address of the pools, now that no container has one.
async fn refill(cluster: &Cluster) {
    let plan = cluster.plan();
    // The cool-down must pass for a new leader too, although nothing is written meanwhile.
    let old_term = working_term(cluster);
    if let Some(leader) = cluster.leader() {
        cluster.hand_over(leader);
    }
    let handed_over = world::until(CHECK_EVERY, || working_term(cluster) > old_term);
    // A leader without a successor stays.
    world::timeout(HAND_OVER, handed_over).await.unwrap_or_default();
    // Cluster time stands still until a leader works, so the cool-down is counted from then.
    world::until(CHECK_EVERY, || working_term(cluster).is_some() && replicas_agree(cluster)).await;
    // After a disaster, a node's report may have created the pool, with the longest possible cool-down. Addresses that
    // wait for a name take as long, and so do those that an operator or the controller has freed.
    let some_wait = plan.services + plan.vms > 0 && plan.cool_down_ms > 0;
    let may_be_used = |(_, record)| matches!(record, Record::Cooling(it) if it.may_be_used);
    let leader = cluster.leader().and_then(|seat| cluster.replica(seat));
    let some_come_last =
        leader.is_some_and(|it| it.machine.read(|state| state.records().any(may_be_used)));
    let rest =
        if plan.disaster.is_some() || some_wait || some_come_last || plan.whereabouts.is_some() {
            FORCED_REUSE_AFTER_MS
        } else {
            plan.cool_down_ms
        };
    // Idle agents would take most of the time of a run.
    cluster.nodes().iter().for_each(Node::kill_agent);
    // The leader's clock may run a little slow.
    world::sleep(Duration::from_millis(rest * 11 / 10)).await;
    let wanted =
        if plan.addresses_v6 > 0 { plan.addresses.min(plan.addresses_v6) } else { plan.addresses };
    let Some(node) = cluster.nodes().into_iter().find(Node::lives) else { return };
    // The node may still have to pin a new incarnation.
    let since = world::now();
    node.start_agent();
    world::until(CHECK_EVERY, || node.is_done(since)).await;
    let blue = plan.whereabouts.map(|network| (Network::Blue, network.addresses.into()));
    for (network, wanted) in [(Network::Storage, wanted)].into_iter().chain(blue) {
        let mut given = kubelet::refill(&node, network, wanted).await;
        // The first ADD in a pool waits for the agents that were just killed.
        if given.is_none() {
            world::sleep(WAIT_FOR_AGENTS * 11 / 10).await;
            given = kubelet::refill(&node, network, wanted).await;
        }
        let given = given.unwrap_or_default();
        cluster.record(RunEvent::Refilled { wanted: wanted.into(), given });
    }
}

/// The term of the leader, once it has applied an entry of that term.
fn working_term(cluster: &Cluster) -> Option<u64> {
    let leader = cluster.replica(cluster.leader()?)?;
    leader.machine.applied().map(|last| last.leader_id.term).filter(|term| *term == leader.term())
}

/// Do all replicas run as members, with the same state at the same log index?
fn replicas_agree(cluster: &Cluster) -> bool {
    let applied: Vec<_> = (0..cluster.size()).map(|seat| cluster.applied(seat)).collect();
    let same = applied.iter().all(|one| one.is_some() && *one == applied[0]);
    same && cluster.is_settled()
}
