//! The log of changes, through the RPCs of real replicas.

use anyhow::{Context, Result, ensure};
use quorate_client::{Client, Options};
use quorate_proto::reason::Reason;
use quorate_proto::v1::{self, EventFilter, EventKind, WatchRequest};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::requests::{self, allocate, attachment};
use quorate_testbed::wait::until;
use tonic::Streaming;

async fn create(client: &Client, cidr: &str) -> Result<()> {
    let spec = v1::PoolSpec { name: "blue".into(), cidr: cidr.into(), ..Default::default() };
    client.create_pool(v1::CreatePoolRequest { spec: Some(spec) }, PATIENCE).await?;
    Ok(())
}

async fn add(client: &Client, name: &str) -> Result<()> {
    let mut request = allocate(&attachment("n1", "net", name), "blue");
    request.pod = Some(requests::pod("shop", name));
    client.allocate(request, PATIENCE).await?;
    Ok(())
}

/// A single replica with a large pool.
async fn single(config: Config) -> Result<Cluster> {
    let cluster = Cluster::start(Config { replicas: 1, ..config }).await?;
    create(cluster.client(), "10.1.0.0/16").await?;
    Ok(cluster)
}

fn of_kind(kind: EventKind) -> EventFilter {
    EventFilter { kinds: vec![kind.into()], ..Default::default() }
}

/// All events that match, oldest first.
async fn events(client: &Client, filter: EventFilter) -> Result<Vec<v1::Event>> {
    let mut request =
        v1::ListEventsRequest { filter: Some(filter), page_size: 2, ..Default::default() };
    let mut events = Vec::new();
    loop {
        let page = client.list_events(request.clone(), PATIENCE).await?;
        events.extend(page.events);
        if page.next_page_token.is_empty() {
            return Ok(events.into_iter().rev().collect());
        }
        request.page_token = page.next_page_token;
    }
}

/// One line for each event: the call and its result, or the kind and the pod.
fn lines(events: &[v1::Event]) -> Vec<String> {
    let line = |event: &v1::Event| match &event.operation {
        Some(call) => format!("{}({}){}", call.method, call.arguments, call.reason),
        None => format!("{:?} {}", event.kind(), event.pod.as_ref().unwrap().name),
    };
    events.iter().map(line).collect()
}

/// The next response that has events.
async fn next(stream: &mut Streaming<v1::WatchResponse>) -> Result<v1::WatchResponse> {
    let read = async {
        loop {
            let response = stream.message().await?.context("the stream has ended")?;
            if !response.events.is_empty() {
                return Ok(response);
            }
        }
    };
    tokio::time::timeout(PATIENCE, read).await.expect("the stream has neither events nor an end")
}

fn address_at(address: &str, at_wall_ms: u64) -> v1::GetAddressRequest {
    v1::GetAddressRequest { address: address.into(), at_wall_ms, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_through_a_follower_are_recorded_with_actor_arguments_and_result() -> Result<()> {
    let cluster = Cluster::start(Config { tls: true, ..Config::default() }).await?;
    let follower = cluster.endpoint((cluster.leader().await? + 1) % 3).clone();
    let connect = |identity| {
        let tls = Some(cluster.files(identity)?.client()?);
        anyhow::Ok(Client::new(Options {
            tls,
            hedge_after: None,
            ..Options::new(vec![follower.clone()])
        })?)
    };
    let (maria, node) = (connect("quorate://admin/maria")?, connect("quorate://node/n1")?);
    create(&maria, "10.1.0.0/30").await?;
    create(&maria, "10.2.0.0/30").await.unwrap_err();
    create(&maria, "no\nnetwork").await.unwrap_err();
    maria
        .apply_pools(v1::ApplyPoolsRequest { dry_run: true, ..Default::default() }, PATIENCE)
        .await?;
    add(&node, "a").await?;
    add(&maria, "b").await?;
    add(&node, "c").await.unwrap_err();
    maria
        .promote_member(v1::PromoteMemberRequest { name: "ghost".into() }, PATIENCE)
        .await
        .unwrap_err();
    maria.backup(PATIENCE).await?;
    maria.transfer_leader(v1::TransferLeaderRequest::default(), PATIENCE).await?;

    let expected = [
        "CreatePool(blue cidr=10.1.0.0/30)",
        "CreatePool(blue cidr=10.2.0.0/30)POOL_EXISTS",
        r#"CreatePool(blue cidr="no\nnetwork")INVALID_ARGUMENT"#,
        "Allocated a",
        "Allocated b",
        "Refused c",
        "PromoteMember(ghost)MEMBER_NOT_FOUND",
        "Backup()",
        "TransferLeader()",
    ];
    let all = until("the last note", PATIENCE, async || {
        let all = events(&maria, EventFilter::default()).await?;
        ensure!(lines(&all[1..]) == expected, "{:#?}", lines(&all));
        Ok(all)
    });
    let all = all.await?;
    assert!(lines(&all)[0].starts_with("InitCluster(fresh=true"));
    let own = all[0].actor.clone().unwrap().address;
    assert!(own.starts_with("127."), "{own}");
    let actor = v1::Actor { name: "admin/maria".into(), address: own };
    for (i, event) in all.iter().enumerate().skip(1) {
        assert_eq!(event.actor.as_ref(), (i != 4 && i != 6).then_some(&actor), "{event:?}");
    }
    let refused = all[6].refused.as_ref().unwrap();
    assert_eq!((refused.reason.as_str(), refused.slots.len()), ("POOL_EXHAUSTED", 1));
    assert_eq!(
        events(&maria, EventFilter { pool: "blue".into(), ..Default::default() }).await?,
        all[1..7]
    );
    let logs = cluster.logs(10_000);
    let parts = ["audit", "admin/maria", "10.2.0.0/30", "POOL_EXISTS"];
    assert!(logs.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{logs}");
    cluster.agreement().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_with_its_leader_and_resumes_without_a_gap() -> Result<()> {
    let cluster = Cluster::start(Config::default()).await?;
    let (client, follower) = (cluster.client(), (cluster.leader().await? + 1) % 3);
    create(client, "10.1.0.0/24").await?;
    add(client, "before").await?;
    let watcher = cluster.client_of(follower)?;
    let request =
        WatchRequest { filter: Some(of_kind(EventKind::Allocated)), ..Default::default() };
    let mut stream = watcher.watch(request.clone(), PATIENCE).await?;
    add(client, "a").await?;
    let response = next(&mut stream).await?;
    assert_eq!(lines(&response.events), ["Allocated a"]);
    cluster.make_leader(follower).await?;
    next(&mut stream).await.unwrap_err();
    add(client, "b").await?;
    let v1::Header { revision: after, incarnation, .. } = response.header.unwrap();
    let mut stream =
        watcher.watch(WatchRequest { after, incarnation, ..request }, PATIENCE).await?;
    assert_eq!(lines(&next(&mut stream).await?.events), ["Allocated b"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_counts_as_sent_only_after_its_last_event() -> Result<()> {
    let cluster = single(Config::default()).await?;
    let names: Vec<String> = (0..1100).map(|i| format!("p{i}")).collect();
    for names in names.chunks(100) {
        futures::future::try_join_all(names.iter().map(|name| add(cluster.client(), name))).await?;
    }
    let mut stream = cluster.client().watch(WatchRequest::default(), PATIENCE).await?;
    let before = stream.message().await?.unwrap().header.unwrap().revision;
    let retire = v1::RetireNodeRequest { node: Some(requests::node("n1")), ..Default::default() };
    let retired = cluster.client().retire_node(retire, PATIENCE).await?.header.unwrap().revision;
    let (first, second) = (next(&mut stream).await?, next(&mut stream).await?);
    assert_eq!(
        [first.header.unwrap().revision, second.header.unwrap().revision],
        [before, retired]
    );
    assert!(first.events.iter().chain(&second.events).map(|event| event.ordinal).eq(0..=1100));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_the_log_and_its_limits_are_refused() -> Result<()> {
    let mut cluster = single(Config::with_arguments("--history-limit=3")).await?;
    let client = Client::new(Options { max_attempts: Some(1), ..cluster.options()? })?;
    add(&client, "a").await?;
    let old = events(&client, of_kind(EventKind::Allocated)).await?.remove(0);
    for name in ["b", "c", "d", "e"] {
        add(&client, name).await?;
    }
    let start = client.list_events(Default::default(), PATIENCE).await?.start.unwrap();
    assert!(start.trimmed);
    let error =
        client.get_address(address_at(&old.address, old.wall_ms - 1), PATIENCE).await.unwrap_err();
    assert_eq!(
        (error.reason, error.metadata["wall_ms"].parse()?),
        (Some(Reason::LogTrimmed), start.wall_ms)
    );
    let past = client.get_address(address_at(&old.address, old.wall_ms), PATIENCE).await?.past;
    assert_eq!(past.unwrap().owners[0].pod, old.pod);

    let after = |index| WatchRequest {
        after: Some(v1::Revision { index, position: 0 }),
        ..Default::default()
    };
    let filter = Some(EventFilter { pod: "web".into(), ..Default::default() });
    for (request, reason) in [
        (after(old.revision.unwrap().index), Reason::LogTrimmed),
        (after(u64::MAX), Reason::InvalidArgument),
        (WatchRequest { filter, ..after(0) }, Reason::InvalidArgument),
        (WatchRequest { incarnation: "other".into(), ..after(0) }, Reason::WrongIncarnation),
    ] {
        assert_eq!(client.watch(request, PATIENCE).await.unwrap_err().reason, Some(reason));
    }
    let mut streams =
        futures::future::try_join_all((0..64).map(|_| client.watch(after(0), PATIENCE))).await?;
    assert_eq!(
        client.watch(after(0), PATIENCE).await.unwrap_err().reason,
        Some(Reason::Overloaded)
    );
    streams.truncate(1);
    assert_eq!(next(&mut streams[0]).await?.events[0].revision, start.revision);
    // One command has more events than the log keeps.
    let retire = v1::RetireNodeRequest { node: old.attachment.unwrap().node, ..Default::default() };
    client.retire_node(retire, PATIENCE).await?;
    assert!(next(&mut streams[0]).await.unwrap_err().to_string().contains("were dropped"));

    let mut last = cluster.client().watch(WatchRequest::default(), PATIENCE).await?;
    ensure!(cluster.terminate(0).await?.success());
    next(&mut last).await.unwrap_err();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_the_log_and_the_hourly_counts() -> Result<()> {
    let mut cluster = single(Config::default()).await?;
    add(cluster.client(), "a").await?;
    let before = events(cluster.client(), EventFilter::default()).await?;
    let file = cluster.backup()?;
    cluster.restore_backup(&file)?;
    assert_eq!(events(cluster.client(), EventFilter::default()).await?, before);
    let trend = v1::GetPoolTrendRequest { name: "blue".into(), ..Default::default() };
    let hour = cluster.client().get_pool_trend(trend, PATIENCE).await?.hours.pop().unwrap();
    assert_eq!((hour.allocated, hour.allocations, hour.capacity), (1, 1, 65_534));
    // Any pod may have had the address after the backup.
    let last = before.last().unwrap().wall_ms;
    let nodes = attachment("n1", "net", "a").node.into_iter().collect::<Vec<_>>();
    for _before_and_after_the_recovery in 0..2 {
        let client = cluster.client();
        client.get_address(address_at("10.1.0.1", last), PATIENCE).await?;
        let lost = client.get_address(address_at("10.1.0.1", last + 1), PATIENCE).await;
        assert_eq!(lost.unwrap_err().reason, Some(Reason::LogTrimmed));
        client
            .excuse_node(
                v1::ExcuseNodeRequest { node: nodes.first().cloned(), force: false },
                PATIENCE,
            )
            .await?;
        client
            .finish_recovery(
                v1::FinishRecoveryRequest { nodes: nodes.clone(), ..Default::default() },
                PATIENCE,
            )
            .await?;
    }
    cluster.ctl(&["address", "show", "10.1.0.1", "--at", "now"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_view_of_the_past_names_a_lost_time_also_after_a_restart() -> Result<()> {
    let views = ["history", "audit", "address show 10.1.0.1", "pool trend blue"];
    let mut cluster = single(Config::default()).await?;
    add(cluster.client(), "a").await?;
    let last = events(cluster.client(), EventFilter::default()).await?.pop().unwrap().wall_ms;
    let file = cluster.backup()?;
    cluster.restore_backup(&file)?;
    let node = attachment("n1", "net", "a").node;
    let finish =
        v1::FinishRecoveryRequest { nodes: node.iter().cloned().collect(), ..Default::default() };
    cluster.client().excuse_node(v1::ExcuseNodeRequest { node, force: false }, PATIENCE).await?;
    cluster.client().finish_recovery(finish, PATIENCE).await?;
    cluster.restart_gracefully(0).await?;
    let lost = cluster.client().get_address(address_at("10.1.0.1", last + 1), PATIENCE).await;
    assert_eq!(lost.unwrap_err().reason, Some(Reason::LogTrimmed));
    for view in views {
        let notes =
            String::from_utf8(cluster.ctl_command().args(view.split(' ')).output()?.stderr)?;
        assert!(notes.contains("may be missing"), "{view}: {notes}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn allocations_push_no_call_out_of_the_audit() -> Result<()> {
    let mut cluster = single(Config::with_arguments("--history-limit=4")).await?;
    for round in 1..=5 {
        for pod in 0..3 {
            add(cluster.client(), &format!("p{round}-{pod}")).await?;
        }
        cluster.ctl(&["reservation", "create", &format!("10.1.9.{round}")])?;
    }
    for _before_and_after_a_restart in 0..2 {
        let calls = lines(&events(cluster.client(), of_kind(EventKind::Operation)).await?);
        let methods: Vec<_> = calls.iter().filter_map(|call| call.split('(').next()).collect();
        assert_eq!(
            methods,
            [&["InitCluster", "CreatePool"][..], &["CreateReservation"; 5]].concat()
        );
        assert!(events(cluster.client(), EventFilter::default()).await?.len() <= 4);
        assert!(cluster.ctl(&["audit", "-o", "json"])?.contains(r#""trimmed": false"#));
        cluster.restart_gracefully(0).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_says_which_settings_of_a_pool_have_changed() -> Result<()> {
    let cluster = single(Config::default()).await?;
    cluster.ctl(&["pool", "update", "blue", "--gateway", "10.1.0.1"])?;
    let file = cluster.folder().join("pools.yaml");
    std::fs::write(&file, "{version: 1, pools: [{name: blue, cidr: 10.1.0.0/16}]}")?;
    cluster.ctl(&["apply", "-f", &file.display().to_string()])?;
    let audit = cluster.ctl(&["audit", "-o", "wide"])?;
    assert!(
        audit.contains("blue +gateway=10.1.0.1") && audit.contains("blue -gateway=10.1.0.1"),
        "{audit}"
    );
    Ok(())
}
