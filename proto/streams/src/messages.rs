//! Calls and answers in the form in which a stream carries them.

use prost::Message;
use quorate_proto::v1::{CallHeader, StreamedAnswer, StreamedCall};
use tonic::metadata::{AsciiMetadataKey, MetadataMap};
use tonic::{Code, Extensions, Request, Status};

/// The RPCs that a stream carries. Pods wait for them, and they are safe to repeat.
pub const METHODS: [&str; 3] =
    ["quorate.v1.Ipam/Allocate", "quorate.v1.Ipam/Release", "quorate.v1.Ipam/Abort"];
/// The size of a call with the largest request and headers. A larger one would end the stream, so it goes alone.
pub const MAX_CALL_BYTES: usize = 2 * MAX_REQUEST_BYTES;
const MAX_REQUEST_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 16;

/// A request as a call without an id. `None` if a stream cannot carry it.
pub(crate) fn call(method: &str, request: &Request<impl Message>) -> Option<StreamedCall> {
    let headers = request.metadata().as_ref();
    if !METHODS.contains(&method) || headers.len() > MAX_HEADERS {
        return None;
    }
    let headers = headers.iter().map(|(name, value)| {
        Some(CallHeader { name: name.as_str().to_owned(), value: value.to_str().ok()?.to_owned() })
    });
    let call = StreamedCall {
        id: u64::MAX,
        method: method.to_owned(),
        headers: headers.collect::<Option<_>>()?,
        request: request.get_ref().encode_to_vec().into(),
    };
    (call.request.len() <= MAX_REQUEST_BYTES && call.encoded_len() <= MAX_CALL_BYTES)
        .then_some(call)
}

/// The request in a call.
///
/// # Errors
/// `INVALID_ARGUMENT` if its headers or its message are malformed.
pub fn request<Q: Message + Default>(call: StreamedCall) -> Result<Request<Q>, Status> {
    let invalid = || {
        Status::invalid_argument(format!(
            "a call can have {MAX_HEADERS} headers, all of ASCII text"
        ))
    };
    if call.headers.len() > MAX_HEADERS {
        return Err(invalid());
    }
    let mut metadata = MetadataMap::with_capacity(call.headers.len());
    for CallHeader { name, value } in call.headers {
        let name = name.parse::<AsciiMetadataKey>().map_err(|_malformed| invalid())?;
        metadata.append(name, value.try_into().map_err(|_malformed| invalid())?);
    }
    let message =
        Q::decode(call.request).map_err(|error| Status::invalid_argument(error.to_string()))?;
    Ok(Request::from_parts(metadata, Extensions::new(), message))
}

/// The answer to the call with that id. `result` has the encoded response.
pub fn answer(id: u64, result: Result<Vec<u8>, Status>) -> StreamedAnswer {
    match result {
        Ok(response) => StreamedAnswer { id, response: response.into(), ..Default::default() },
        Err(status) => StreamedAnswer {
            id,
            code: status.code().into(),
            message: status.message().to_owned(),
            details: status.details().to_vec().into(),
            ..Default::default()
        },
    }
}

/// Reverses [`answer`].
pub(crate) fn response<A: Message + Default>(answer: StreamedAnswer) -> Result<A, Status> {
    match Code::from_i32(answer.code) {
        Code::Ok => A::decode(answer.response).map_err(|error| Status::internal(error.to_string())),
        code => Err(Status::with_details(code, answer.message, answer.details)),
    }
}
