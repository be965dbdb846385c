//! What plugin and agent say on the relay's socket. Both have the same release, so this may change with any.
//!
//! 1. The agent sends its [`greeting`].
//! 2. If the plugin's is the same, it sends a [`Call`].
//! 3. The agent sends an [`Answer`].

use std::collections::BTreeMap;
use std::hash::Hash as _;
use std::io;

use prost::Message;
use quorate_client::{CallError, Effect, Reason};
use quorate_proto::v1;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use xxhash_rust::xxh3::Xxh3Default;

use crate::node::NodeFile;

/// Longest message. The plugin sends a longer call to the replicas itself.
pub const MAX_BYTES: usize = 256 << 10;

/// An end of the socket.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A fingerprint of this release, and of the replicas and the certificates with which that node file calls.
pub fn greeting(node: &NodeFile) -> u128 {
    let mut hasher = Xxh3Default::new();
    let certificates = node.tls.as_ref().map(|tls| (&tls.ca, &tls.certificate));
    (env!("CARGO_PKG_VERSION"), &node.endpoints, certificates).hash(&mut hasher);
    hasher.digest128()
}

/// A call that the agent is to pass on.
#[derive(Clone, Message)]
pub struct Call {
    /// The time that it has, counted from the greeting.
    #[prost(uint64, tag = "1")]
    pub budget_us: u64,
    /// The incarnation that the plugin has pinned.
    #[prost(string, tag = "2")]
    pub incarnation: String,
    /// `TRACEPARENT`.
    #[prost(string, optional, tag = "3")]
    pub traceparent: Option<String>,
    /// `TRACESTATE`.
    #[prost(string, optional, tag = "4")]
    pub tracestate: Option<String>,
    /// `BAGGAGE`.
    #[prost(string, optional, tag = "5")]
    pub baggage: Option<String>,
    /// What to ask the cluster.
    #[prost(oneof = "Request", tags = "6, 7, 8")]
    pub request: Option<Request>,
}

/// The requests for which a pod waits.
#[derive(Clone, prost::Oneof)]
pub enum Request {
    /// An ADD.
    #[prost(message, boxed, tag = "6")]
    Allocate(Box<v1::AllocateRequest>),
    /// A DEL.
    #[prost(message, boxed, tag = "7")]
    Release(Box<v1::ReleaseRequest>),
    /// The end of an ADD that has failed.
    #[prost(message, boxed, tag = "8")]
    Abort(Box<v1::AbortRequest>),
}

/// The result of the agent's attempt.
#[derive(Clone, Message)]
pub struct Answer {
    /// After a success: the encoded response.
    #[prost(bytes, optional, tag = "1")]
    response: Option<Vec<u8>>,
    /// After a refusal that the plugin's own call would get too.
    #[prost(message, optional, tag = "2")]
    refusal: Option<Refusal>,
    /// After another failure: whether the call has certainly had no effect.
    #[prost(bool, tag = "3")]
    had_no_effect: bool,
}

#[derive(Clone, Message)]
struct Refusal {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    reason: String,
    #[prost(string, tag = "3")]
    message: String,
    #[prost(btree_map = "string, string", tag = "4")]
    metadata: BTreeMap<String, String>,
    #[prost(string, tag = "5")]
    endpoint: String,
}

/// What an [`Answer`] means for the plugin.
pub enum Outcome<A> {
    /// The cluster has decided.
    Decided(Result<A, CallError>),
    /// The plugin has to ask the replicas.
    Failed {
        /// The agent's attempt may have reached the cluster.
        may_have_effect: bool,
    },
}

impl Answer {
    /// The answer after that attempt.
    pub fn of(result: Result<impl Message, CallError>) -> Answer {
        let error = match result {
            Ok(it) => return Answer { response: Some(it.encode_to_vec()), ..Answer::default() },
            Err(error) => error,
        };
        let CallError { code, reason, message, metadata, effect, endpoint, .. } = error;
        // A replica that is cut off does not learn that a revocation has ended.
        let decisive =
            reason.filter(|it| effect == Effect::Refused && *it != Reason::PermissionDenied);
        let refusal = decisive.map(|reason| Refusal {
            code: code.into(),
            reason: reason.as_str().to_owned(),
            message,
            metadata,
            endpoint,
        });
        Answer { response: None, refusal, had_no_effect: effect != Effect::Unknown }
    }

    /// Whether the cluster has decided the call.
    pub fn is_decided(&self) -> bool {
        self.response.is_some() || self.refusal.is_some()
    }

    /// What it means for a call whose response is an `A`.
    pub fn outcome<A: Message + Default>(self) -> Outcome<A> {
        if let Some(Ok(response)) = self.response.map(|bytes| A::decode(&bytes[..])) {
            return Outcome::Decided(Ok(response));
        }
        let Some(Refusal { code, reason, message, metadata, endpoint }) = self.refusal else {
            return Outcome::Failed { may_have_effect: !self.had_no_effect };
        };
        let (code, reason, effect) = (code.into(), Reason::parse(&reason), Effect::Refused);
        Outcome::Decided(Err(CallError {
            code,
            reason,
            message,
            metadata,
            attempts: 1,
            effect,
            endpoint,
        }))
    }
}

/// Sends a message after its length.
///
/// # Errors
/// If the other end has gone.
pub async fn send(socket: &mut impl Socket, message: &impl Message) -> io::Result<()> {
    let length = u32::try_from(message.encoded_len()).map_err(io::Error::other)?;
    let mut bytes = Vec::from(length.to_be_bytes());
    message.encode(&mut bytes)?;
    socket.write_all(&bytes).await
}

/// Reverses [`send`].
///
/// # Errors
/// If the other end has gone, or the message is too long or malformed.
pub async fn receive<M: Message + Default>(socket: &mut impl Socket) -> io::Result<M> {
    let length = usize::try_from(socket.read_u32().await?).ok().filter(|it| *it <= MAX_BYTES);
    let mut bytes = vec![0; length.ok_or(io::ErrorKind::FileTooLarge)?];
    socket.read_exact(&mut bytes).await?;
    Ok(M::decode(&bytes[..])?)
}
