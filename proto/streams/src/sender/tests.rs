use futures::future::join_all;
use futures::stream::BoxStream;
use quorate_proto::v1::streams_server::{Streams, StreamsServer};
use quorate_proto::v1::{AllocateRequest, Node};
use tonic::{Code, Response, Streaming};

use super::*;

struct Tokio;

impl Tasks for Tokio {
    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    fn sleep(time: Duration) -> impl Future<Output = ()> + Send {
        tokio::time::sleep(time)
    }
}

/// The space of a request says how it is answered. A number is a delay in milliseconds, after which the response repeats it.
#[derive(Clone, Default)]
struct Replica {
    /// How many streams have begun, and how many are open.
    streams: Arc<Mutex<(u32, Arc<()>)>>,
}

#[tonic::async_trait]
impl Streams for Replica {
    type ExchangeStream = BoxStream<'static, Result<StreamedAnswer, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<StreamedCall>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        lock(&self.streams).0 += 1;
        let open = lock(&self.streams).1.clone();
        let answers = request.into_inner().map(move |call| answer(call.unwrap(), open.clone()));
        Ok(Response::new(answers.buffer_unordered(usize::MAX).boxed()))
    }
}

async fn answer(call: StreamedCall, _open: Arc<()>) -> Result<StreamedAnswer, Status> {
    let (id, request) = (call.id, messages::request::<AllocateRequest>(call).unwrap());
    assert!(request.metadata().contains_key("grpc-timeout"));
    let name = request.into_inner().space;
    let result = match name.as_str() {
        "break" => return Err(Status::unimplemented("this would prove that nothing was done")),
        "hang" => future::pending().await,
        "refuse" => Err(Status::with_details(Code::NotFound, "no pool", "details".into())),
        delay => {
            tokio::time::sleep(Duration::from_millis(delay.parse().unwrap())).await;
            Ok(Node { name, ..Node::default() }.encode_to_vec())
        }
    };
    Ok(messages::answer(id, result))
}

impl Replica {
    async fn call(&self, sender: &Sender, space: &str) -> Option<Result<String, Status>> {
        let mut request =
            Request::new(AllocateRequest { space: space.into(), ..Default::default() });
        request.set_timeout(LIFE);
        let connection = StreamsServer::new(self.clone());
        let answer =
            sender.call::<Tokio, Node>(&connection, messages::METHODS[0], &request).await?;
        Some(answer.map(|it| it.name))
    }

    /// A sender whose first call has gone alone.
    async fn sender(&self) -> Sender {
        let sender = Sender::default();
        assert!(self.call(&sender, "0").await.is_none());
        sender
    }

    fn begun_and_open(&self) -> (u32, usize) {
        let (begun, open) = &*lock(&self.streams);
        (*begun, Arc::strong_count(open) - 1)
    }
}

#[tokio::test(start_paused = true)]
async fn each_call_gets_its_own_answer_and_the_stream_ends_after_the_last() {
    let replica = Replica::default();
    let (sender, delays) = (replica.sender().await, ["5000", "30", "0", "10"]);
    let answers = join_all(delays.map(|delay| replica.call(&sender, delay))).await;
    assert_eq!(Vec::from_iter(answers.into_iter().map(|it| it.unwrap().unwrap())), delays);
    tokio::time::sleep(LIFE).await;
    assert_eq!(replica.begun_and_open(), (1, 0));

    assert!(replica.call(&sender, "0").await.is_none());
    let refusal = replica.call(&sender, "refuse").await.unwrap().unwrap_err();
    assert_eq!((refusal.code(), refusal.message()), (Code::NotFound, "no pool"));
    assert_eq!(refusal.details(), b"details");
    assert_eq!(replica.begun_and_open(), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn calls_that_are_far_apart_or_large_open_no_stream() {
    let (replica, sender) = (Replica::default(), Sender::default());
    for _ in 0..3 {
        assert!(replica.call(&sender, "0").await.is_none());
        assert!(replica.call(&sender, &"0".repeat(64 << 10)).await.is_none());
        tokio::time::sleep(2 * LIFE).await;
    }
    assert_eq!(replica.begun_and_open(), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_call_without_an_answer_has_an_unknown_outcome() {
    for other in ["break", "hang"] {
        let replica = Replica::default();
        let sender = replica.sender().await;
        for answer in join_all(["hang", other].map(|space| replica.call(&sender, space))).await {
            assert_eq!(answer.unwrap().unwrap_err().code(), Code::Unavailable);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_limit_go_alone() {
    let replica = Replica::default();
    let sender = replica.sender().await;
    let answers = join_all((0..MAX_WAITING + 3).map(|_| replica.call(&sender, "10"))).await;
    assert_eq!(answers.iter().filter(|it| it.is_none()).count(), 3);
}
