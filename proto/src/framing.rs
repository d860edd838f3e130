//! Length-prefixed protobuf messages on a byte stream, as between an agent and its edge proxies. The length has 4 bytes, big-endian.

use prost::Message;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// The maximum size of a message. It holds the largest site: [`SITE_ROUTES_MAX`](crate::model::route::SITE_ROUTES_MAX) routes
/// with their users, and a certificate.
pub const FRAME_BYTES_MAX: usize = 32 << 20;

const PREFIX_BYTES: usize = 4;

/// The least free space for a read.
const READ_BYTES: usize = 4 << 10;

/// The capacity that an empty buffer keeps after a large message.
const IDLE_BYTES: usize = 16 << 10;

/// Error for a frame that cannot be written or read. The stream is unusable after an error of the [`Decoder`].
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// A length above [`FRAME_BYTES_MAX`].
    #[error("a message of {0} bytes exceeds the limit of {FRAME_BYTES_MAX}")]
    TooLarge(usize),
    /// Bytes that are not the expected message.
    #[error("cannot decode a message")]
    Malformed(#[source] prost::DecodeError),
    /// The end of the stream inside a frame.
    #[error("the connection closed inside a message")]
    Truncated,
    /// An I/O error.
    #[error("cannot read a message")]
    Read(#[source] io::Error),
}

/// Returns a message with its length prefix.
pub fn encode(message: &impl Message) -> Result<Vec<u8>, FrameError> {
    let length = message.encoded_len();
    let prefix = u32::try_from(length).ok().filter(|_| length <= FRAME_BYTES_MAX);
    let mut frame = prefix.ok_or(FrameError::TooLarge(length))?.to_be_bytes().to_vec();
    frame.reserve_exact(length);
    message.encode(&mut frame).expect("a vector grows as needed");
    Ok(frame)
}

/// Splits a stream into messages. Its buffer grows with the bytes that arrive, not with the length that a peer announces.
#[derive(Default)]
pub struct Decoder {
    buffer: Vec<u8>,
}

impl Decoder {
    /// Appends bytes of the stream.
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Removes and returns the next message; `None` until it is complete.
    pub fn decode<M: Message + Default>(&mut self) -> Result<Option<M>, FrameError> {
        let Some((prefix, rest)) = self.buffer.split_first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(FrameError::TooLarge(length));
        }
        let Some(bytes) = rest.get(..length) else { return Ok(None) };
        let message = M::decode(bytes).map_err(FrameError::Malformed)?;
        self.buffer.drain(..PREFIX_BYTES + length);
        if self.buffer.is_empty() {
            self.buffer.shrink_to(IDLE_BYTES);
        }
        Ok(Some(message))
    }

    /// Reads the next message; `None` if the stream ends between messages. Cancellation loses no bytes.
    pub async fn read<M: Message + Default>(
        &mut self,
        reader: &mut (impl AsyncRead + Unpin),
    ) -> Result<Option<M>, FrameError> {
        loop {
            if let Some(message) = self.decode()? {
                return Ok(Some(message));
            }
            self.buffer.reserve(READ_BYTES);
            if reader.read_buf(&mut self.buffer).await.map_err(FrameError::Read)? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(FrameError::Truncated) };
            }
        }
    }
}

impl std::fmt::Debug for Decoder {
    /// Omits the bytes, which may include private keys.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Decoder({} bytes)", self.buffer.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        testing::{damaged, read_frugally},
        wire::EdgeHello,
    };
    use proptest::{collection, prelude::*};

    fn frame(task_id: &str) -> Vec<u8> {
        encode(&EdgeHello { task_id: task_id.to_owned() }).unwrap()
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn messages_are_decoded_however_the_stream_is_split(ids in collection::vec("[a-z]{0,200}", 0..5), size in 1..300usize) {
            let stream: Vec<u8> = ids.iter().flat_map(|id| frame(id)).collect();
            let (mut decoder, mut decoded) = (Decoder::default(), Vec::new());
            for chunk in stream.chunks(size) {
                decoder.extend(chunk);
                while let Some(hello) = decoder.decode::<EdgeHello>().unwrap() {
                    decoded.push(hello.task_id);
                }
            }
            prop_assert_eq!(decoded, ids);
        }

        #[test]
        fn a_damaged_stream_costs_no_more_than_its_size(bytes in damaged(vec![[frame("a"), frame("bcd")].concat()])) {
            read_frugally(&bytes, |bytes| {
                let mut decoder = Decoder::default();
                decoder.extend(bytes);
                while let Ok(Some(_)) = decoder.decode::<EdgeHello>() {}
            });
        }
    }

    #[test]
    fn an_oversized_frame_is_rejected_by_its_prefix() {
        let mut decoder = Decoder::default();
        decoder.extend(&[0xff; 4]);
        assert!(matches!(decoder.decode::<EdgeHello>(), Err(FrameError::TooLarge(_))));
    }

    #[tokio::test]
    async fn a_stream_may_end_only_between_messages() {
        let whole = frame("a");
        let (mut decoder, mut stream) = (Decoder::default(), whole.as_slice());
        assert_eq!(decoder.read::<EdgeHello>(&mut stream).await.unwrap().unwrap().task_id, "a");
        assert!(decoder.read::<EdgeHello>(&mut stream).await.unwrap().is_none());
        let mut partial = &whole[..5];
        assert!(matches!(decoder.read::<EdgeHello>(&mut partial).await, Err(FrameError::Truncated)));
    }
}
