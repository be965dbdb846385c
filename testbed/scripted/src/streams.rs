//! The script gets a call in a stream as if it had come alone.

use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use prost::Message;
use quorate_proto::v1::ipam_server::Ipam as _;
use quorate_proto::v1::streams_server::Streams;
use quorate_proto::v1::{StreamedAnswer, StreamedCall};
use tonic::{Extensions, Request, Response, Status, Streaming};

use super::Service;

#[tonic::async_trait]
impl Streams for Service {
    type ExchangeStream = BoxStream<'static, Result<StreamedAnswer, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<StreamedCall>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let (service, (_, connection, calls)) = (self.clone(), request.into_parts());
        let answers =
            calls.map_ok(move |call| {
                let (service, connection) = (service.clone(), connection.clone());
                async move {
                    Ok(quorate_streams::answer(call.id, service.unpack(call, connection).await))
                }
            });
        Ok(Response::new(answers.try_buffer_unordered(usize::MAX).boxed()))
    }
}

impl Service {
    async fn unpack(&self, call: StreamedCall, connection: Extensions) -> Result<Vec<u8>, Status> {
        Ok(match call.method.strip_prefix("quorate.v1.Ipam/") {
            Some("Allocate") => {
                self.allocate(request(call, connection)?).await?.get_ref().encode_to_vec()
            }
            Some("Release") => {
                self.release(request(call, connection)?).await?.get_ref().encode_to_vec()
            }
            Some("Abort") => {
                self.abort(request(call, connection)?).await?.get_ref().encode_to_vec()
            }
            _ => return Err(Status::unimplemented(call.method)),
        })
    }
}

fn request<Q: Message + Default>(
    call: StreamedCall,
    connection: Extensions,
) -> Result<Request<Q>, Status> {
    let mut request = quorate_streams::request(call)?;
    *request.extensions_mut() = connection;
    Ok(request)
}
