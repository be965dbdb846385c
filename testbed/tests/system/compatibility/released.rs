//! Clusters with replicas of a release and of this build.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::raft::v1::raft_client::RaftClient;
use quorate_proto::raft::v1::{IdentifyRequest, JoinRequest};
use quorate_proto::reason::Reason;
use quorate_proto::v1::{
    AddMemberRequest, Claim, ExcuseNodeRequest, FinishRecoveryRequest, InitClusterRequest,
    InitMember, ReportRequest,
};
use quorate_testbed::binaries::{Binaries, Release};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::requests;

const POOL: &str = "blue";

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
    let older = Release::ALL.into_iter().filter(|it| it.cluster_version() < quorate_state::VERSION);
    futures::future::try_join_all(older.map(cannot_join)).await.map(drop)
}

async fn cannot_join(release: Release) -> Result<()> {
    let released = release.binaries()?;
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

/// The released build does not notice that its disk was restored to an older state. Such a replica must not stop the
/// leader.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn a_leader_survives_an_old_build_on_an_older_disk() -> Result<()> {
    let released = Release::V0_1.binaries()?;
    // The cluster has the version of the released build.
    let mut cluster = Cluster::of_release(Release::V0_1, Config::default()).await?;
    for i in [0, 2] {
        cluster.restart_gracefully(i).await?;
        cluster.ready().await?;
    }
    cluster.create_pool(POOL, "10.7.0.0/16").await?;
    ensure!(cluster.terminate(1).await?.success());
    let copy = cluster.copy_disk(1, "copy")?;
    restart_with_build(&mut cluster, 1, &released)?;
    cluster.ready().await?;
    cluster.make_leader(0).await?;
    for i in 0..5 {
        cluster.allocate("n", POOL, &format!("c{i}")).await?;
    }
    cluster.agreement().await?;
    cluster.restore_disk(1, &copy)?;
    let itself = cluster.endpoint(1).to_string();
    cluster.restart_with(1, "--peer", &itself)?;
    restart_with_build(&mut cluster, 1, &released)?;
    cluster.wait_for_answer(1).await?;
    for i in 5..30 {
        cluster.allocate("n", POOL, &format!("c{i}")).await?;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(cluster.exit_status(0)?.is_none(), "the leader has exited");
    ensure!(cluster.leader().await? == 0, "the leader has changed");
    Ok(())
}

/// Release 0.2.0 leaves no mark on a node that it skips. After the upgrade, that node's pods must still not get an address
/// that another node reports.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn a_node_that_0_2_0_has_skipped_gets_no_address_of_another_node() -> Result<()> {
    let mut cluster =
        Cluster::of_release(Release::V0_2, Config { replicas: 1, ..Config::default() }).await?;
    cluster.ctl(&["pool", "create", POOL, "--cidr", "10.20.0.0/29"])?;
    let add = requests::allocate(&requests::attachment("silent", POOL, "ended"), POOL);
    let given = cluster
        .client()
        .allocate(add.clone(), PATIENCE)
        .await?
        .allocation
        .context("no allocation")?;
    let file = &cluster.backup()?;
    cluster.wipe(0)?;
    cluster.run_subcommand(0, &["restore", "--from", file])?;
    cluster.restart_and_wait(0).await?;
    cluster.ready().await?;
    let [silent, rival] = ["silent", "rival"].map(requests::node);
    cluster
        .client()
        .excuse_node(ExcuseNodeRequest { node: Some(silent.clone()) }, PATIENCE)
        .await?;

    cluster.use_binaries(&Binaries::find()?);
    cluster.restart_gracefully(0).await?;
    cluster.ready().await?;
    cluster.ctl(&["cluster", "upgrade", "--yes"])?;
    let client = cluster.client();
    let refusal =
        async || client.allocate(add.clone(), PATIENCE).await.err().and_then(|error| error.reason);
    assert_eq!(refusal().await, Some(Reason::Recovering));

    let (addresses, spaces) = given.addresses.into_iter().map(|it| (it.cidr, it.space)).unzip();
    let (attachment, stamp) =
        (Some(requests::attachment("rival", POOL, "runs")), Some(requests::stamp()));
    let claims = vec![Claim { attachment, addresses, spaces, stamp, ..Claim::default() }];
    client.excuse_node(ExcuseNodeRequest { node: Some(silent.clone()) }, PATIENCE).await?;
    client
        .report(ReportRequest { node: Some(rival.clone()), claims, ..Default::default() }, PATIENCE)
        .await?;
    client.finish_recovery(FinishRecoveryRequest { nodes: vec![silent, rival] }, PATIENCE).await?;
    assert_eq!(refusal().await, Some(Reason::AddressTaken));
    Ok(())
}
