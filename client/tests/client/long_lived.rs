//! A client that keeps one connection.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use quorate_client::{CallError, Client, Options, Reason};
use quorate_proto::v1;
use quorate_scripted::{Call, Server, header, refusal};
use tonic::Code;

/// Three replicas, of which the first leads. The space of a ping says how they answer.
fn replicas() -> Vec<Server> {
    let script = move |call| async move {
        let Call::Ping(ping) = call else { unreachable!() };
        match ping.space.as_str() {
            "hang" => std::future::pending().await,
            "deny" => Err(refusal(Code::PermissionDenied, Reason::PermissionDenied, "no", &[])),
            "cut off" => Err(refusal(Code::Unavailable, Reason::NoLeader, "no", &[])),
            "restored" => {
                Err(refusal(Code::FailedPrecondition, Reason::WrongIncarnation, "no", &[]))
            }
            _ => header(v1::Header { leader: "q0".into(), ..Default::default() }),
        }
    };
    (0..3).map(|_| Server::start(script)).collect()
}

fn options(replicas: &[Server]) -> Options {
    let endpoints = replicas
        .iter()
        .enumerate()
        .map(|(i, it)| format!("q{i}={}", it.address()).parse().unwrap());
    Options::new(endpoints.collect())
}

fn client(replicas: &[Server]) -> Client {
    Client::long_lived(Options { hedge_after: None, ..options(replicas) }).unwrap()
}

async fn ping(client: &Client, space: &str) -> Result<v1::PingResponse, CallError> {
    let budget = Duration::from_millis(if space == "hang" { 100 } else { 30_000 });
    client.ping(v1::PingRequest { space: space.into(), ..Default::default() }, budget).await
}

fn connections(replica: &Server) -> usize {
    BTreeSet::from_iter(replica.arrived().iter().map(|call| call.from.unwrap())).len()
}

#[tokio::test]
async fn clients_spread_over_the_replicas_and_stay_there() {
    let replicas = replicas();
    let clients = Vec::from_iter((0..50).map(|_| client(&replicas)));
    for client in clients.iter().chain(&clients) {
        ping(client, "").await.unwrap();
    }
    for replica in &replicas {
        // The probability that one gets no client is 3 * (2/3)^50.
        assert!(connections(replica) > 0);
        assert_eq!(replica.calls().len(), 2 * connections(replica));
    }
}

#[tokio::test]
async fn it_moves_after_a_single_attempt_that_decides_nothing() {
    let replicas = replicas();
    let client = client(&replicas);
    let single = client.for_one_attempt(Default::default());
    let home = async || {
        let before = Vec::from_iter(replicas.iter().map(|it| it.calls().len()));
        ping(&single, "").await.unwrap();
        (0..3).find(|&i| replicas[i].calls().len() > before[i])
    };
    for _ in 0..20 {
        let first = home().await;
        ping(&single, "restored").await.unwrap_err();
        assert_eq!(home().await, first);
        ping(&single, "cut off").await.unwrap_err();
        let second = home().await;
        assert_ne!(second, first);
        assert!(ping(&single, "hang").now_or_never().is_none());
        assert_ne!(home().await, second);
    }
}

#[tokio::test]
async fn it_moves_once_when_its_replica_is_gone() {
    let mut replicas = replicas();
    let client = client(&replicas);
    ping(&client, "").await.unwrap();
    replicas.retain(|replica| replica.calls().is_empty());
    ping(&client, "").await.unwrap();
    let attempts = client.attempts();
    for _ in 0..20 {
        ping(&client, "").await.unwrap();
    }
    assert_eq!((client.attempts() - attempts, replicas.iter().map(connections).sum()), (20, 1));
}

#[tokio::test]
async fn it_connects_again_only_after_a_failure_that_the_connection_may_cause() {
    for (space, is_kept) in [("hang", false), ("deny", false), ("restored", true)] {
        let replicas = replicas();
        let client = client(&replicas[..1]);
        ping(&client, "").await.unwrap();
        ping(&client, space).await.unwrap_err();
        ping(&client.with_incarnation("new".into()), "").await.unwrap();
        assert_eq!(connections(&replicas[0]) == 1, is_kept, "{space}");
        let Some(Call::Ping(last)) = replicas[0].calls().pop() else { unreachable!() };
        assert_eq!(last.caller.unwrap().incarnation, "new");
    }
}

#[tokio::test]
async fn it_asks_a_second_replica_only_after_a_quarter_of_the_budget() {
    let replicas = replicas();
    let options = Options { hedge_after: Some(Duration::from_millis(1)), ..options(&replicas) };
    let (client, started) = (Client::long_lived(options).unwrap(), Instant::now());
    let request = v1::PingRequest { space: "hang".into(), ..Default::default() };
    let second_attempt = async {
        while client.attempts() < 2 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        answer = client.ping(request, Duration::from_secs(4)) => panic!("no second attempt: {answer:?}"),
        () = second_attempt => assert!(started.elapsed() >= Duration::from_secs(1)),
    }
}
