//! The server side of the WebSocket wire format (RFC 6455), for attaching to a container.

use base64::{Engine, engine::general_purpose::STANDARD};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

/// The opcode of a text message.
pub const TEXT: u8 = 1;
/// The opcode of a binary message.
pub const BINARY: u8 = 2;
/// The opcode that closes the connection.
pub const CLOSE: u8 = 8;
/// The opcode of the reply to a ping.
pub const PONG: u8 = 10;
const CONTINUATION: u8 = 0;
const PING: u8 = 9;

/// The bit of the first byte that ends a message, and the bit of the second that announces a mask.
const HIGH_BIT: u8 = 0x80;
/// The largest frame that a client may send, in bytes.
const FRAME_BYTES_MAX: usize = 4 << 20;

/// A frame from a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// A part of a text or binary message.
    Data(Vec<u8>),
    /// A request for a pong with this payload.
    Ping(Vec<u8>),
    /// An unsolicited heartbeat.
    Pong,
    /// The end of the connection.
    Close,
}

/// A frame that is unmasked, too large, or has an unknown opcode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid WebSocket frame")]
pub struct FrameError;

/// Returns `Sec-WebSocket-Accept` for a client's `Sec-WebSocket-Key`.
pub fn accept_key(key: &[u8]) -> String {
    let salted = [key, b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11".as_slice()].concat();
    STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &salted))
}

/// Encodes a message as one unmasked frame.
pub fn encode(opcode: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![HIGH_BIT | opcode];
    match (u8::try_from(payload.len()), u16::try_from(payload.len())) {
        (Ok(length @ ..126), _) => frame.push(length),
        (_, Ok(length)) => {
            frame.push(126);
            frame.extend(length.to_be_bytes());
        }
        _ => {
            frame.push(127);
            frame.extend((payload.len() as u64).to_be_bytes());
        }
    }
    frame.extend_from_slice(payload);
    frame
}

/// Removes the first frame from the received bytes. Returns `None` while it is incomplete.
pub fn decode(received: &mut Vec<u8>) -> Result<Option<Frame>, FrameError> {
    let [first, second, ..] = received[..] else { return Ok(None) };
    if second & HIGH_BIT == 0 {
        return Err(FrameError);
    }
    let short_length = second & !HIGH_BIT;
    let mask_at = match short_length {
        126 => 4,
        127 => 10,
        _ => 2,
    };
    let Some(mask) = received.get(mask_at..mask_at + 4) else { return Ok(None) };
    let length = match &received[2..mask_at] {
        [] => u64::from(short_length),
        bytes => bytes.iter().fold(0u64, |length, byte| (length << 8) | u64::from(*byte)),
    };
    let length =
        usize::try_from(length).ok().filter(|length| *length <= FRAME_BYTES_MAX).ok_or(FrameError)?;
    let end = mask_at + 4 + length;
    let Some(masked) = received.get(mask_at + 4..end) else { return Ok(None) };
    let payload: Vec<u8> = masked.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect();
    received.drain(..end);
    // No extension is negotiated, so the reserved bits must be zero.
    match first & !HIGH_BIT {
        CONTINUATION | TEXT | BINARY => Ok(Some(Frame::Data(payload))),
        PING => Ok(Some(Frame::Ping(payload))),
        PONG => Ok(Some(Frame::Pong)),
        CLOSE => Ok(Some(Frame::Close)),
        _ => Err(FrameError),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn client_frame(payload: &[u8], mask: [u8; 4]) -> Vec<u8> {
        let mut frame = encode(BINARY, payload);
        frame.truncate(frame.len() - payload.len());
        frame[1] |= HIGH_BIT;
        frame.extend(mask);
        frame.extend(payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask));
        frame
    }

    #[test]
    fn the_examples_of_the_rfc_hold() {
        assert_eq!(accept_key(b"dGhlIHNhbXBsZSBub25jZQ=="), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!(encode(TEXT, b"Hello"), b"\x81\x05Hello");
        let mut masked = b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58".to_vec();
        assert_eq!(decode(&mut masked), Ok(Some(Frame::Data(b"Hello".to_vec()))));
        assert_eq!(decode(&mut encode(TEXT, b"unmasked")), Err(FrameError));
    }

    proptest! {
        #[test]
        fn a_frame_is_decoded_once_it_is_complete(
            length in prop_oneof![0usize..300, 65_530usize..65_540],
            mask in any::<[u8; 4]>(),
            cut in any::<prop::sample::Index>(),
        ) {
            let payload: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
            let mut frame = client_frame(&payload, mask);
            prop_assert_eq!(decode(&mut frame[..cut.index(frame.len())].to_vec()), Ok(None));
            prop_assert_eq!(decode(&mut frame), Ok(Some(Frame::Data(payload))));
            prop_assert!(frame.is_empty());
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(mut bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            while let Ok(Some(_)) = decode(&mut bytes) {}
        }
    }
}
