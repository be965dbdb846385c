//! Properties of each RPC that the retry policy needs: how it is sent, whether it may be repeated
//! after an unknown outcome, and where its response names the leader.

use std::time::Duration;

use quorate_proto::v1;
use quorate_streams::{Sender, Tasks};
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

/// Whether a request may be sent again if the first one may have taken effect. The `.proto` files
/// say it for each RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Yes: it changes nothing. The outcome of a read is never unknown.
    Read,
    /// Yes: a repetition changes nothing, and returns the same response.
    Idempotent,
    /// Like `Idempotent`, but the call is slow: a late answer is no reason to call another replica
    /// too.
    Patient,
    /// No: a repetition could return another response, or undo a change that was made in between.
    Once,
}

/// A request message that identifies its RPC.
pub(crate) trait Rpc: Clone + Send + Sync + 'static {
    type Response: Send;
    const REPEAT: Repeat;

    /// The field `caller`, if the request has one.
    fn caller(&mut self) -> Option<&mut Option<v1::Caller>> {
        None
    }

    /// The header of a response. A stream has none.
    fn header(_response: &Self::Response) -> Option<&v1::Header> {
        None
    }

    fn send(
        channel: Channel,
        request: Request<Self>,
    ) -> impl Future<Output = Result<Self::Response, Status>> + Send;

    /// Sends it in a stream with other calls. `None` if it must be sent alone.
    fn send_in_stream(
        _streams: &Sender,
        _channel: &Channel,
        _request: &Request<Self>,
    ) -> impl Future<Output = Option<Result<Self::Response, Status>>> + Send {
        std::future::ready(None)
    }
}

struct Tokio;

impl Tasks for Tokio {
    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    fn sleep(time: Duration) -> impl Future<Output = ()> + Send {
        tokio::time::sleep(time)
    }
}

/// Largest response. A page of addresses has less than 2 MiB.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

macro_rules! send {
    ($client:path, $method:ident) => {
        async fn send(channel: Channel, request: Request<Self>) -> Result<Self::Response, Status> {
            let mut client = $client(channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
            client.$method(request).await.map(tonic::Response::into_inner)
        }
    };
}

macro_rules! rpcs {
    ($($_service:ident($client:path, $_server:path) {
        $($_rpc:ident $name:literal $method:ident($request:ident) -> $response:ident
            { $repeat:ident, $_doc:literal $(, $caller:ident)? })*
    } streams {
        $($_s_rpc:ident $_s_name:literal $s_method:ident($s_request:ident) -> $part:ident as $_stream:ident
            { $s_repeat:ident, $_s_doc:literal })*
    })*) => {$(
        $(impl Rpc for v1::$request {
            type Response = v1::$response;
            const REPEAT: Repeat = Repeat::$repeat;

            $(fn caller(&mut self) -> Option<&mut Option<v1::Caller>> {
                Some(&mut self.$caller)
            })?

            fn header(response: &v1::$response) -> Option<&v1::Header> {
                response.header.as_ref()
            }

            send!($client, $method);

            async fn send_in_stream(
                streams: &Sender,
                channel: &Channel,
                request: &Request<Self>,
            ) -> Option<Result<Self::Response, Status>> {
                streams.call::<Tokio, _>(channel, $name, request).await
            }
        })*

        $(impl Rpc for v1::$s_request {
            type Response = Streaming<v1::$part>;
            const REPEAT: Repeat = Repeat::$s_repeat;

            send!($client, $s_method);
        })*
    )*};
}

quorate_proto::public_rpcs!(rpcs);
