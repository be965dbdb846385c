//! All methods of the public services: a variant of [`Call`] for each, and the conversion of an answer to its response.
#![allow(clippy::needless_update, reason = "some responses contain only a header")]

use std::fmt::Debug;

use quorate_proto::v1;
use tonic::{Request, Response, Status};

use super::{Content, Service};

macro_rules! services {
    ($($_service:ident($_client:path, $server:path) {
        $($rpc:ident $_name:literal $method:ident($request:ident) -> $response:ident
            { $_repeat:ident, $doc:literal $(, $caller:ident)? })*
    } streams {
        $($s_rpc:ident $s_name:literal $s_method:ident($s_request:ident) -> $part:ident as $stream:ident $_details:tt)*
    })*) => {
        /// A call: the method and its request.
        #[derive(Clone, Debug)]
        pub enum Call {
            $($(#[doc = $doc] $rpc(Box<v1::$request>),)*)*
            $($(#[doc = $s_name] $s_rpc(Box<v1::$s_request>),)*)*
        }

        impl Call {
            /// The name of the method, such as `list_pools`.
            pub fn name(&self) -> &'static str {
                match self {
                    $($(Call::$rpc(_) => stringify!($method),)*)*
                    $($(Call::$s_rpc(_) => stringify!($s_method),)*)*
                }
            }

            /// The request.
            pub fn request(&self) -> &dyn Debug {
                match self {
                    $($(Call::$rpc(request) => request,)*)*
                    $($(Call::$s_rpc(request) => request,)*)*
                }
            }

            /// The caller field of the request. Only requests of nodes have one.
            pub fn caller(&self) -> Option<&v1::Caller> {
                match self {
                    $($($(Call::$rpc(request) => request.$caller.as_ref(),)?)*)*
                    _ => None,
                }
            }
        }

        $(#[tonic::async_trait]
        impl $server for Service {
            $(async fn $method(&self, request: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                let response = match self.ask(request.map(Box::new).map(Call::$rpc)).await? {
                    Content::Header(header) => v1::$response { header: Some(header), ..v1::$response::default() },
                    Content::Response(response) => {
                        *response.downcast().map_err(|_other| mistaken(stringify!($response)))?
                    }
                };
                Ok(Response::new(response))
            })*

            $(type $stream = Parts<v1::$part>;

            async fn $s_method(&self, request: Request<v1::$s_request>) -> Result<Response<Self::$stream>, Status> {
                parts(self.ask(request.map(Box::new).map(Call::$s_rpc)).await?)
            })*
        })*
    };
}

quorate_proto::public_rpcs!(services);

type Parts<T> = tokio_stream::Iter<std::vec::IntoIter<Result<T, Status>>>;

/// The answer of a script as a stream.
fn parts<T: 'static>(content: Content) -> Result<Response<Parts<T>>, Status> {
    let parts = match content {
        Content::Header(_) => Vec::new(),
        Content::Response(parts) => {
            *parts.downcast::<Vec<_>>().map_err(|_other| mistaken("the parts of a stream"))?
        }
    };
    Ok(Response::new(tokio_stream::iter(parts)))
}

/// Error for a script that answers with the response of another method.
fn mistaken(expected: &str) -> Status {
    Status::internal(format!("the script of this test must answer with {expected}"))
}
