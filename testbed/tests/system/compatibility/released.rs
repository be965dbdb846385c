//! A cluster of a newer version refuses the replicas of an older build.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::raft::v1::raft_client::RaftClient;
use quorate_proto::raft::v1::{IdentifyRequest, JoinRequest};
use quorate_proto::v1::{AddMemberRequest, InitClusterRequest, InitMember};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};

/// Restarts one replica with the binaries of another build.
fn restart_with_build(cluster: &mut Cluster, i: usize, build: &Binaries) -> Result<()> {
    let before = cluster.use_binaries(build);
    let restarted = cluster.restart(i);
    cluster.use_binaries(&before);
    restarted
}

/// A cluster that was initialized with a newer version accepts no older build, not even before it has applied its first
/// entry.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn an_old_build_cannot_join_a_newer_cluster() -> Result<()> {
    let released = Binaries::released()?;
    let config =
        Config { replicas: 4, initial_members: Some(3), initialize: false, ..Config::default() };
    let mut cluster = Cluster::start(config).await?;
    restart_with_build(&mut cluster, 3, &released)?;
    cluster.wait_for_answer(3).await?;
    let members = (0..3).map(|i| cluster.endpoint(i).clone());
    let members =
        members.map(|member| InitMember { name: member.name, address: member.address }).collect();
    let init = InitClusterRequest { members, fresh: true };
    let join = AddMemberRequest { name: "quorate-3".into(), learner: false };
    let initialized = async {
        cluster.client().init_cluster(init, PATIENCE).await?;
        anyhow::Ok(())
    };
    let joined = async {
        let mut refused = None;
        let end = tokio::time::Instant::now() + Duration::from_secs(8);
        while tokio::time::Instant::now() < end {
            let added = cluster.client().add_member(join.clone(), Duration::from_secs(2)).await;
            refused = Some(added.err().context("an old build is a member")?);
        }
        refused.context("no request was sent")
    };
    let (_, refused) = futures::future::try_join(initialized, joined).await?;
    ensure!(refused.message.contains("supports cluster version"), "{refused:?}");
    ensure!(cluster.members().await?.members.len() == 3);
    Ok(())
}

/// This also holds before the leader has applied the entry with the version of the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_never_accepts_a_build_that_is_too_old() -> Result<()> {
    let arguments = vec!["--rehearse-upgrade=1".to_owned()];
    let config = Config { replicas: 1, initialize: false, arguments, ..Config::default() };
    let cluster = Cluster::start(config).await?;
    let supports = cluster.status(0).await?.supports - 1;
    let address = format!("http://{}", cluster.endpoint(0).address);
    let mut client = RaftClient::connect(address).await?;
    let request = InitClusterRequest { members: Vec::new(), fresh: true };
    let init = async {
        cluster.client().init_cluster(request, PATIENCE).await?;
        anyhow::Ok(())
    };
    let joins = async {
        let mut refused = 0;
        while refused < 100 {
            let cluster_id =
                client.identify(IdentifyRequest::default()).await?.into_inner().cluster_id;
            let (id, name) = (7, "quorate-9".to_owned());
            let join = JoinRequest { cluster_id, id, name, supports, ..JoinRequest::default() };
            // There is no leader yet, or members are being changed.
            let Ok(answer) = client.join(join).await else { continue };
            let waits_for = answer.into_inner().waits_for;
            ensure!(waits_for.contains("a newer build"), "after {refused} refusals: {waits_for}");
            refused += 1;
        }
        Ok(())
    };
    tokio::time::timeout(PATIENCE, futures::future::try_join(init, joins)).await??;
    Ok(())
}
