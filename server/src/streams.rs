//! `quorate.v1.Streams`: reads the calls of a stream, and sends each answer when it is ready.

use std::convert::identity;
use std::time::Duration;

use futures::FutureExt as _;
use futures::stream::{self, BoxStream, StreamExt as _};
use quorate_bugs::planted;
use quorate_proto::v1::streams_server::{Streams, StreamsServer};
use quorate_proto::v1::{StreamedAnswer, StreamedCall};
use tokio::sync::mpsc;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::api::Edge;
use crate::api::access::rpc::Rpc;
use crate::api::access::{Caller, FORWARDED_BY};
use crate::metrics::Calls;
use crate::runtime::Runtime;

/// For how long a stream is read. It keeps its connection open, and only a new one checks the certificate's dates again.
const LIFE: Duration = Duration::from_secs(10);
/// Most calls of a stream that run, or whose answers the caller has not taken. Further ones are not read meanwhile.
const MAX_OPEN: usize = 1_024;

type Answers = mpsc::Sender<Result<StreamedAnswer, Status>>;

/// The service.
pub struct StreamService<RT: Runtime> {
    edge: Edge<RT>,
    calls: Calls,
}

impl<RT: Runtime> StreamService<RT> {
    /// The service of that replica. It counts each call as if it had come alone.
    pub fn server(edge: Edge<RT>, calls: Calls) -> StreamsServer<StreamService<RT>> {
        StreamsServer::new(StreamService { edge, calls })
            .max_decoding_message_size(quorate_streams::MAX_CALL_BYTES)
    }

    /// A call is read only when its answer has room. So a caller that does not read keeps no handler from ending.
    async fn serve(self, caller: Caller, calls: Streaming<StreamedCall>, answers: Answers) {
        let _running = self.calls.begin();
        let (service, caller) = (&self, &caller);
        let with_room = stream::unfold(calls, |mut calls| async {
            let room = answers.reserve().await.ok()?;
            let call = calls.message().await.ok()??;
            let handled = async move { room.send(Ok(service.answer(caller.clone(), call).await)) };
            Some((handled.boxed(), calls))
        });
        with_room.take_until(RT::sleep(LIFE)).for_each_concurrent(None, identity).await;
    }

    async fn answer(&self, caller: Caller, call: StreamedCall) -> StreamedAnswer {
        let is_forwarded = call.headers.iter().any(|header| header.name == FORWARDED_BY);
        let (id, counted) = (call.id, self.calls.start(Rpc::of_name(&call.method), is_forwarded));
        let result = self.edge.handle_streamed(caller, call).await;
        counted.end(result.as_ref().map_or_else(Status::code, |_| Code::Ok));
        planted!(MixesAnswers => let id = id ^ 1);
        quorate_streams::answer(id, result)
    }
}

#[tonic::async_trait]
impl<RT: Runtime> Streams for StreamService<RT> {
    type ExchangeStream = BoxStream<'static, Result<StreamedAnswer, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<StreamedCall>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let caller = request.extensions().get().cloned().unwrap_or_default();
        let (answers, mut ready) = mpsc::channel(MAX_OPEN);
        let own = StreamService { edge: self.edge.clone(), calls: self.calls.clone() };
        drop(RT::spawn(own.serve(caller, request.into_inner(), answers)));
        Ok(Response::new(stream::poll_fn(move |context| ready.poll_recv(context)).boxed()))
    }
}
