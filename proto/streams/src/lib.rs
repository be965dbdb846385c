//! Many calls in one gRPC stream (docs/develop/decisions/0021-streams.md). A call of its own costs both ends headers, a task
//! and buffers. In a stream, all calls that wait go out in one frame.
//!
//! - `messages`: calls and answers in the form in which a stream carries them.
//! - `sender`: the end that calls. The other end is `server/src/streams.rs`.

mod messages;
mod sender;

pub use messages::{MAX_CALL_BYTES, METHODS, answer, request};
pub use sender::{Sender, Tasks};
