//! Brings a call that has come in a stream to the same checks and the same handler as one that has come alone.

use prost::Message;
use quorate_proto::v1;
use tonic::Status;

use super::access::Caller;
use super::access::rpc::Rpc;
use super::edge::Edge;
use super::route::Handler;
use crate::runtime::Runtime;

impl<RT: Runtime> Edge<RT> {
    /// Handles a call in a stream of that caller, and returns the encoded response.
    pub(crate) async fn handle_streamed(
        &self,
        stream: Caller,
        call: v1::StreamedCall,
    ) -> Result<Vec<u8>, Status> {
        match Rpc::of_name(&call.method) {
            Some(Rpc::Allocate) => self.handle_as::<v1::AllocateRequest>(stream, call).await,
            Some(Rpc::Release) => self.handle_as::<v1::ReleaseRequest>(stream, call).await,
            Some(Rpc::Abort) => self.handle_as::<v1::AbortRequest>(stream, call).await,
            _ => Err(Status::unimplemented("a stream does not carry this method; call it alone")),
        }
    }

    async fn handle_as<Q: Handler<Response: Message> + Message + Default>(
        &self,
        stream: Caller,
        call: v1::StreamedCall,
    ) -> Result<Vec<u8>, Status> {
        let mut request = quorate_streams::request::<Q>(call)?;
        self.access.admit_streamed(Q::RPC, stream, &mut request)?;
        Ok(Q::receive(self, request).await?.get_ref().encode_to_vec())
    }
}
