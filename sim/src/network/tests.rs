use std::convert::Infallible;
use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::TryStreamExt;
use quorate_proto::raft::v1 as pb;
use quorate_proto::raft::v1::raft_client::RaftClient;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::{Net, Quality};
use crate::runtime::{RunLimits, run, world};

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A service that counts its requests.
#[derive(Clone, Default)]
struct Echo(Arc<AtomicU64>);

impl Echo {
    /// Answers `Append` and `Vote`, refuses `PreVote`, and never answers any other call.
    async fn serve(self, request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
        let count = move || self.0.fetch_add(1, Relaxed);
        Ok(match request.uri().path().trim_start_matches("/quorate.raft.v1.Raft/") {
            "Append" => {
                let append = service_fn(|request: Request<Streaming<pb::AppendRequest>>| {
                    let count = count.clone();
                    let answers = request.into_inner().map_ok(move |_message| {
                        count();
                        pb::AppendResponse::default()
                    });
                    ready(Ok(Response::new(answers)))
                });
                Grpc::new(ProstCodec::default()).streaming(append, request).await
            }
            "Vote" => {
                let vote = service_fn(|_: Request<pb::VoteRequest>| {
                    count();
                    ready(Ok(Response::new(pb::VoteResponse::default())))
                });
                Grpc::new(ProstCodec::default()).unary(vote, request).await
            }
            "PreVote" => Status::failed_precondition("no").into_http(),
            _ => pending().await,
        })
    }
}

/// A network on which process 1 calls process 2.
async fn network(quality: Quality) -> (Net, Echo, RaftClient<super::Wire>) {
    let (net, echo) = (Net::new(), Echo::default());
    net.set_usual(quality);
    let served = echo.clone();
    let service = service_fn(move |request| served.clone().serve(request));
    net.serve("b", 2, super::Service::new(service));
    let client = RaftClient::new(net.channel(1, "a", "b"));
    (net, echo, client)
}

fn slow() -> Quality {
    Quality::usual(ms(10)..=ms(10))
}

#[test]
fn a_call_takes_the_delay_of_both_directions_and_returns_the_answer() {
    let ran = run(1, RunLimits::default(), async {
        let (_net, echo, mut client) = network(slow()).await;
        client.vote(pb::VoteRequest::default()).await.unwrap();
        let refused = client.pre_vote(pb::VoteRequest::default()).await.unwrap_err();
        assert_eq!((refused.code(), refused.message()), (Code::FailedPrecondition, "no"));
        echo.0.load(Relaxed)
    });
    assert_eq!((ran.result.unwrap(), ran.now), (1, 40_000_000));
}

#[test]
fn a_late_missing_cut_off_or_killed_service_gives_the_right_error() {
    for seed in 0..20 {
        let ran = run(seed, RunLimits::default(), async move {
            let (net, echo, mut client) = network(slow()).await;
            let mut late = Request::new(pb::TransferLeaderRequest::default());
            late.set_timeout(ms(50));
            let status = client.transfer_leader(late).await.unwrap_err();
            assert_eq!((status.code(), world::now()), (Code::Cancelled, 50_000_000));
            let mut away = RaftClient::new(net.channel(1, "a", "c"));
            let status = away.vote(pb::VoteRequest::default()).await.unwrap_err();
            let cause = std::error::Error::source(&status).and_then(std::error::Error::source);
            assert!(cause.is_some_and(|cause| cause.is::<tonic::ConnectError>()), "{status:?}");
            net.cut("b", "a", true);
            let status = client.vote(pb::VoteRequest::default()).await.unwrap_err();
            assert_eq!(status.code(), Code::Unavailable, "{status:?}");
            let unheard = echo.0.load(Relaxed);
            net.cut("b", "a", false);
            assert!(net.stopped("b", "a") > 0);
            let killing = world::sleep(ms(5));
            let mut asking = client.clone();
            let call = asking.transfer_leader(pb::TransferLeaderRequest::default());
            let kill = async {
                killing.await;
                world::kill(2);
            };
            let (status, ()) = futures::join!(call, kill);
            assert_eq!(status.unwrap_err().code(), Code::Unavailable);
            unheard
        });
        assert!(ran.result.unwrap() <= 1);
    }
}

#[test]
fn a_stream_survives_a_short_cut_and_ends_at_a_long_one() {
    let ran = run(3, RunLimits::default(), async {
        let (net, echo, mut client) = network(slow()).await;
        let (sender, requests) = tokio::sync::mpsc::channel(4);
        let requests = tokio_stream::wrappers::ReceiverStream::new(requests);
        let mut answers = client.append(requests).await.unwrap().into_inner();
        for _ in 0..3 {
            sender.send(pb::AppendRequest::default()).await.unwrap();
            answers.message().await.unwrap().unwrap();
        }
        net.cut("a", "b", true);
        sender.send(pb::AppendRequest::default()).await.unwrap();
        world::sleep(ms(300)).await;
        assert_eq!(echo.0.load(Relaxed), 3);
        net.cut("a", "b", false);
        answers.message().await.unwrap().unwrap();
        net.cut("a", "b", true);
        sender.send(pb::AppendRequest::default()).await.unwrap();
        let status = answers.message().await.unwrap_err();
        assert_eq!(status.code(), Code::Unavailable);
        echo.0.load(Relaxed)
    });
    assert_eq!(ran.result.unwrap(), 4);
}

#[test]
fn requests_are_lost_duplicated_and_overtaken() {
    let bad = Quality { loss: 0.3, duplicate: 0.5, reorder: 0.5, ..slow() };
    let ran = run(5, RunLimits::default(), async move {
        let (net, echo, client) = network(bad).await;
        let mut failed = 0;
        for _ in 0..100 {
            failed += u64::from(client.clone().vote(pb::VoteRequest::default()).await.is_err());
        }
        world::sleep(Duration::from_secs(5)).await;
        (net.counters(), failed, echo.0.load(Relaxed))
    });
    let (counters, failed, heard) = ran.result.unwrap();
    assert!(failed > 0 && failed < 50, "{failed}");
    assert!(heard > 110, "{heard}");
    assert!(counters.lost > 20 && counters.duplicated > 20 && counters.reordered > 20);
}
