//! The gRPC codec of all services.

use prost::Message;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// The first size of a buffer, which fits an ADD or its answer. Each call has four buffers, and tonic's 8 KiB push other
/// data out of the processor's caches.
const BUFFER_BYTES: usize = 1 << 10;
/// A stream sends what it has encoded once it has this much. It is tonic's default.
const CHUNK_BYTES: usize = 32 << 10;

/// Protobuf, with buffers that begin small.
#[derive(Default)]
pub(crate) struct SmallBuffers<T, U>(std::marker::PhantomData<(T, U)>);

impl<T, U> Codec for SmallBuffers<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_BYTES, CHUNK_BYTES))
    }

    fn decoder(&mut self) -> ProstDecoder<U> {
        ProstCodec::<T, U>::raw_decoder(BufferSettings::new(BUFFER_BYTES, CHUNK_BYTES))
    }
}
