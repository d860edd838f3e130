//! Blocking netlink requests.

use netlink_packet_core::{
    NLM_F_REQUEST, NetlinkBuffer, NetlinkDeserializable, NetlinkHeader, NetlinkMessage, NetlinkPayload,
    NetlinkSerializable,
};
use netlink_sys::{Socket, SocketAddr};
use std::io;
use zeroize::Zeroizing;

/// Opens a socket to the kernel in the calling thread's network namespace.
pub(crate) fn open(protocol: i32) -> io::Result<Socket> {
    let socket = Socket::new(protocol)?;
    socket.connect(&SocketAddr::new(0, 0))?;
    // Otherwise an error echoes the request, which may have a private key.
    socket.set_cap_ack(true)?;
    Ok(socket)
}

/// Sends a request with either `NLM_F_ACK` or `NLM_F_DUMP`, and returns the responses.
pub(crate) fn request<M: NetlinkSerializable + NetlinkDeserializable>(
    socket: &Socket,
    message: M,
    flags: u16,
) -> io::Result<Vec<M>> {
    let mut message = NetlinkMessage::new(NetlinkHeader::default(), NetlinkPayload::InnerMessage(message));
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();
    let mut bytes = Zeroizing::new(vec![0u8; message.buffer_len()]);
    message.serialize(&mut bytes);
    socket.send(&bytes, 0)?;

    // Reading continues after a malformed response, so that the next request does not get the rest.
    let mut responses: Vec<io::Result<M>> = Vec::new();
    loop {
        let datagram = Zeroizing::new(socket.recv_from_full()?.0);
        let mut rest = datagram.as_slice();
        while !rest.is_empty() {
            let length = NetlinkBuffer::new_checked(rest).map_err(malformed)?.length() as usize;
            match NetlinkMessage::<M>::deserialize(&rest[..length]).map(|response| response.payload) {
                Ok(NetlinkPayload::InnerMessage(response)) => responses.push(Ok(response)),
                Ok(NetlinkPayload::Error(error)) => return finish(error.raw_code(), responses),
                Ok(NetlinkPayload::Done(done)) => return finish(done.code, responses),
                Ok(_) => {}
                Err(error) => responses.push(Err(malformed(error))),
            }
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

/// Returns the responses, or the error of the final message: zero or a negative errno.
fn finish<M>(code: i32, responses: Vec<io::Result<M>>) -> io::Result<Vec<M>> {
    if code < 0 { Err(io::Error::from_raw_os_error(-code)) } else { responses.into_iter().collect() }
}

/// Drops the decoder's message, which can quote the bytes of a key.
fn malformed<E>(_: E) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the kernel's netlink response is malformed")
}
