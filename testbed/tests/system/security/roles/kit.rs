//! A low-level gRPC client for any identity. Unlike `quorate-client`, it can send forged headers and call unknown RPCs.

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::{Buf as _, BufMut as _};
use hyper_util::rt::TokioIo;
use prost::Message as _;
use prost_types::FileDescriptorSet;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_proto::v1::streams_client::StreamsClient;
use quorate_testbed::cluster::Cluster;
use quorate_tls::Expect;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;
use tower::service_fn;

pub(crate) const BUDGET: Duration = Duration::from_secs(5);

/// A connection to one replica, with the certificate of an identity.
pub(crate) struct Connection(Channel);

impl Connection {
    pub(crate) async fn open(cluster: &Cluster, i: usize, identity: &str) -> Result<Connection> {
        Connection::with(cluster, i, cluster.files(identity)?.client()?).await
    }

    pub(crate) async fn with(
        cluster: &Cluster,
        i: usize,
        tls: quorate_tls::Client,
    ) -> Result<Connection> {
        let expected = Expect::Peer(cluster.endpoint(i).name.clone());
        let address = cluster.endpoint(i).address.clone();
        let connector = service_fn(move |_uri| {
            let (tls, expected, address) = (tls.clone(), expected.clone(), address.clone());
            async move {
                let stream = tokio::net::TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                let stream = tls.connect(stream, expected).await.map_err(std::io::Error::other)?;
                Ok::<_, std::io::Error>(TokioIo::new(stream))
            }
        });
        let endpoint = Endpoint::from_static("http://replica");
        Ok(Connection(endpoint.connect_with_connector(connector).await?))
    }

    /// Calls any RPC with one encoded message. It succeeds if the answer begins. If a stream can carry the call, it must
    /// end in the same way there.
    pub(crate) async fn call(
        &self,
        path: &str,
        message: Vec<u8>,
        headers: &[(&'static str, &str)],
    ) -> Result<(), Status> {
        let alone = self.call_alone(path, message.clone(), headers).await;
        if let Some(method) = quorate_streams::METHODS.into_iter().find(|it| path.ends_with(it)) {
            let code = alone.as_ref().map_or_else(Status::code, |()| Code::Ok);
            let streamed = self.call_in_stream(method, message, headers).await;
            assert_eq!(streamed.unwrap_or_else(|it| it.code()), code, "{method} with {headers:?}");
        }
        alone
    }

    async fn call_in_stream(
        &self,
        method: &str,
        message: Vec<u8>,
        headers: &[(&'static str, &str)],
    ) -> Result<Code, Status> {
        let headers = headers
            .iter()
            .map(|&(name, value)| v1::CallHeader { name: name.into(), value: value.into() });
        let call = v1::StreamedCall {
            id: 1,
            method: method.into(),
            headers: headers.collect(),
            request: message.into(),
        };
        let answers =
            StreamsClient::new(self.0.clone()).exchange(futures::stream::iter([call])).await?;
        Ok(answers.into_inner().message().await?.map_or(Code::Unknown, |it| it.code.into()))
    }

    async fn call_alone(
        &self,
        path: &str,
        message: Vec<u8>,
        headers: &[(&'static str, &str)],
    ) -> Result<(), Status> {
        let mut request = Request::new(message);
        request.set_timeout(BUDGET);
        for (key, value) in headers {
            let value =
                MetadataValue::try_from(*value).map_err(|e| Status::internal(e.to_string()))?;
            request.metadata_mut().append(*key, value);
        }
        let path = path.parse().map_err(|_bad| Status::internal("not a path"))?;
        let mut grpc = Grpc::new(self.0.clone());
        grpc.ready().await.map_err(|error| Status::unknown(error.to_string()))?;
        grpc.server_streaming(request, path, Bytes).await.map(drop)
    }
}

/// A codec that passes encoded messages through.
struct Bytes;

impl Codec for Bytes {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Bytes;
    type Decoder = Bytes;

    fn encoder(&mut self) -> Bytes {
        Bytes
    }

    fn decoder(&mut self) -> Bytes {
        Bytes
    }
}

impl Encoder for Bytes {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Bytes {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining()).to_vec()))
    }
}

/// The service and the method of every RPC that a replica serves.
pub(crate) fn rpcs() -> Result<Vec<(String, String)>> {
    let mut rpcs = Vec::new();
    for set in [
        quorate_proto::EVERY_DESCRIPTOR,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ] {
        for file in FileDescriptorSet::decode(set)?.file {
            for service in &file.service {
                let name = format!("{}.{}", file.package(), service.name());
                for method in &service.method {
                    rpcs.push((name.clone(), method.name().to_owned()));
                }
            }
        }
    }
    Ok(rpcs)
}

/// Checks that the status is `PERMISSION_DENIED`, with its reason.
pub(crate) fn denied(status: &Status) -> Result<()> {
    let info = status.get_details_error_info();
    let reason = info.and_then(|info| Reason::parse(&info.reason));
    ensure!(
        status.code() == Code::PermissionDenied && reason == Some(Reason::PermissionDenied),
        "{status}"
    );
    Ok(())
}
