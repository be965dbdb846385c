//! One process of a replica, from its start to its end.

use std::sync::Arc;
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches};
use quorate_proto::raft::v1::raft_server::RaftServer;
use quorate_proto::v1::admin_server::AdminServer;
use quorate_proto::v1::controller_server::ControllerServer;
use quorate_proto::v1::ipam_server::IpamServer;
use quorate_proto::v1::labels_server::LabelsServer;
use quorate_proto::v1::recovery_server::RecoveryServer;
use quorate_server::api::Edge;
use quorate_server::api::access::Access;
use quorate_server::api::peer::PeerService;
use quorate_server::metrics::Calls;
use quorate_server::nodes::checks::Checks;
use quorate_server::nodes::silent::SilentNodes;
use quorate_server::raft;
use quorate_server::raft::replica::Replica;
use quorate_server::raft::transport::peers::{MAX_PEER_MESSAGE, Peers};
use quorate_server::settings::Settings;
use quorate_server::streams::StreamService;
use tonic::service::Routes;

use super::dial::{Dialer, RememberedAnswers};
use super::{Cluster, Crash};
use crate::event::{ReplicaChange, RunEvent};
use crate::faults::FaultKind;
use crate::network::Service;
use crate::runtime::{ProcessId, SimRuntime, world};
use crate::wire::CLUSTER;

/// Time until a process that ended by itself is started again.
const RESTART: Duration = Duration::from_millis(250);

impl Cluster {
    /// Starts a replica, unless it runs.
    pub fn start(&self, seat: usize) {
        let process = self.new_process();
        {
            let mut state = self.0.seats[seat].state.lock();
            if state.process.is_some() {
                return;
            }
            state.process = Some(process);
            state.life += 1;
            world::set_clock(process, state.drift_ppm);
        }
        let cluster = self.clone();
        world::spawn(process, async move {
            let change = cluster.live(seat, process).await;
            // All other tasks of the process must end too, so the simulation does this, not the process.
            world::spawn(0, async move {
                if cluster.process(seat) == Some(process) {
                    world::kill(process);
                    cluster.after_end(seat, Crash::Process, change, RESTART);
                }
            });
        });
    }

    /// Runs a replica, as `serve` in `quorate-server` does, until it stops. Returns why.
    async fn live(&self, seat: usize, process: ProcessId) -> ReplicaChange {
        let settings = self.settings(seat);
        let (address, disk) = (self.address(seat), Arc::new(self.disk(seat).of_process()));
        let answers = self.0.seats[seat].state.lock().answers.take();
        let remembered = answers.map(RememberedAnswers::from_now);
        let dialer = Dialer { net: self.net().clone(), process, from: address.clone(), remembered };
        let peers = Peers::with(Arc::new(dialer));
        let started = Replica::<SimRuntime>::start(&settings, disk, address.clone(), peers).await;
        let replica = match started {
            Ok(replica) => replica,
            Err(error) => return ReplicaChange::RefusedToStart(with_causes(&error)),
        };
        self.net().serve(&address, process, services(&replica, self.plan().healings > 0));
        raft::spawn_tasks(&replica, settings.snapshot_after_bytes);
        self.0.seats[seat].state.lock().replica = Some(replica.clone());
        self.record(RunEvent::Replica { name: self.name(seat), change: ReplicaChange::Started });
        ReplicaChange::Stopped(with_causes(&*replica.failed().await))
    }

    pub(super) fn settings(&self, seat: usize) -> Settings {
        let plan = self.plan();
        let mut arguments = vec!["quorate-server".to_owned(), "--insecure".to_owned()];
        let mut give = |name: &str, value: String| arguments.extend([format!("--{name}"), value]);
        give("name", self.name(seat));
        give("data-dir", format!("/{}", self.name(seat)));
        let knows_peers = !self.0.seats[seat].state.lock().knows_no_peers;
        for other in (0..self.size()).filter(|other| knows_peers || *other == seat) {
            give("peer", format!("{}={}", self.name(other), self.address(other)));
        }
        give("checkpoint-interval-ms", plan.checkpoint_ms.to_string());
        give("snapshot-after-entries", plan.snapshot_after.to_string());
        give("keep-entries", plan.keep_entries.to_string());
        // A run with an upgrade begins at the cluster version of the last release.
        let upgrades = plan.has(FaultKind::Upgrade);
        let is_older = upgrades && !self.0.seats[seat].state.lock().newer;
        give("rehearse-upgrade", if is_older { -1 } else { 0 }.to_string());
        // Environment variables of this process must not change the replicas.
        let command = Settings::command().mut_args(|argument| argument.env(None::<&'static str>));
        let settings = Settings::from_arg_matches(&command.get_matches_from(arguments));
        // Cannot fail: the arguments are those above.
        settings.unwrap_or_else(|error| error.exit())
    }
}

fn services(replica: &Replica<SimRuntime>, expects_controller: bool) -> Service {
    let mut edge = Edge::new(replica.clone(), Access::Open);
    edge.set_min_silence(super::deleted::SILENCE);
    edge.checks = Checks::new(super::WAIT_FOR_AGENTS);
    edge.silent =
        SilentNodes::new(super::taints::SILENCE, expects_controller.then(|| CLUSTER.to_owned()));
    let raft = RaftServer::new(PeerService::of(replica))
        .max_decoding_message_size(MAX_PEER_MESSAGE)
        .max_encoding_message_size(MAX_PEER_MESSAGE);
    let routes = Routes::new(raft)
        .add_service(IpamServer::new(edge.clone()))
        .add_service(StreamService::server(edge.clone(), Calls::register(&mut Default::default())))
        .add_service(LabelsServer::new(edge.clone()))
        .add_service(ControllerServer::new(edge.clone()))
        .add_service(RecoveryServer::new(edge.clone()))
        .add_service(AdminServer::new(edge));
    Service::new(routes.prepare())
}

/// An error with all its causes, in one line.
fn with_causes(error: &(dyn std::error::Error + 'static)) -> String {
    anyhow::Chain::new(error).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
