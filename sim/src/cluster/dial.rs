//! The connections of a replica to the other ones.

use std::convert::Infallible;
use std::time::Duration;

use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use quorate_proto::raft::v1::ConsultResponse;
use quorate_server::raft::transport::peers::{Dial, Purpose, Wire, WireError};
use tonic::body::Body;
use tower::ServiceExt;

use super::rollback::ConsultAnswers;
use crate::event::Moment;
use crate::network::Net;
use crate::runtime::{ProcessId, world};

/// How long the remembered answers are used: longer than a process needs for its questions at the start.
const ASKED: Duration = Duration::from_secs(1);

/// Opens the connections of one process of a replica.
pub(super) struct Dialer {
    pub(super) net: Net,
    pub(super) process: ProcessId,
    /// Address of the replica, which is its name in the network.
    pub(super) from: String,
    /// Set if the process continues from a snapshot of its machine.
    pub(super) remembered: Option<RememberedAnswers>,
}

/// What the other replicas had answered when the snapshot of a machine was made.
///
/// The process that runs from the snapshot is a new one, and asks again. It gets the old answers, since the original
/// process would not have asked a second time.
#[derive(Clone, Debug)]
pub(super) struct RememberedAnswers {
    answers: ConsultAnswers,
    until: Moment,
}

impl RememberedAnswers {
    /// Uses the answers from now on.
    pub(super) fn from_now(answers: ConsultAnswers) -> RememberedAnswers {
        RememberedAnswers { answers, until: world::after(ASKED) }
    }
}

impl std::fmt::Debug for Dialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Dialer({})", self.from)
    }
}

impl Dial for Dialer {
    fn dial(&self, _name: &str, address: &str, _purpose: Purpose) -> Wire {
        let wire = self.net.channel(self.process, &self.from, address);
        let Some(RememberedAnswers { answers, until }) = self.remembered.clone() else {
            return wire;
        };
        let Some(answer) = answers.get(address).cloned() else { return wire };
        Wire::new(tower::service_fn(move |request: http::Request<Body>| {
            let wire = wire.clone();
            let is_remembered = request.uri().path().ends_with("/Consult") && world::now() < until;
            let answer = is_remembered.then(|| reply(&answer));
            async move {
                match answer {
                    Some(answer) => Ok::<_, WireError>(answer),
                    None => wire.oneshot(request).await,
                }
            }
        }))
    }
}

/// The HTTP response of a gRPC call that returns this message.
fn reply(answer: &ConsultResponse) -> http::Response<Body> {
    let message = answer.encode_to_vec();
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let mut data = vec![0];
    data.extend(length.to_be_bytes());
    data.extend(message);
    let mut trailers = http::HeaderMap::new();
    trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
    let frames = [Frame::data(data.into()), Frame::trailers(trailers)];
    let frames = futures::stream::iter(frames.map(Ok::<_, Infallible>));
    let mut response = http::Response::new(Body::new(StreamBody::new(frames)));
    let content = http::HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(http::header::CONTENT_TYPE, content);
    response
}
