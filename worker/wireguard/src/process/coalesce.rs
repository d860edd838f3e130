//! Merges the UDP datagrams of one flow into one write to the TUN link.
//!
//! The kernel splits such a write again for VXLAN's socket, but within one softirq, so GRO merges the TCP segments inside. The
//! container's network stack then runs once for up to 64 KB, instead of once for each packet.

use nix::{libc::IPPROTO_UDP, sys::utsname::uname};

/// The size of `struct virtio_net_hdr`, which precedes each packet on the link.
pub(super) const VIRTIO_BYTES: usize = 10;
const IP_BYTES: usize = 20;
/// The size of an IPv4 header without options, and a UDP header.
pub(super) const HEADER_BYTES: usize = IP_BYTES + 8;
/// The kernel's `UDP_MAX_SEGMENTS`.
const SEGMENTS_MAX: usize = 64;
const VIRTIO_NET_HDR_F_NEEDS_CSUM: u8 = 1;
const VIRTIO_NET_HDR_GSO_UDP_L4: u8 = 5;

/// Returns whether the kernel splits merged datagrams for a tunnel. Before Linux 6.9 (`udp_unexpected_gso`), VXLAN got them as one.
pub(super) fn is_supported() -> bool {
    uname().is_ok_and(|system| {
        let release = system.release().to_string_lossy();
        release.split('.').map_while(|number| number.parse::<u32>().ok()).ge([6, 9])
    })
}

/// Returns the fields that the datagrams of a run share; `None` unless the packet is a whole UDP datagram over plain IPv4.
fn flow(packet: &[u8]) -> Option<[&[u8]; 3]> {
    let header: &[u8; HEADER_BYTES] = packet.first_chunk().filter(|_| packet.len() > HEADER_BYTES)?;
    let word = |at: usize| usize::from(u16::from_be_bytes([header[at], header[at + 1]]));
    let is_fragment = word(6) & 0x3fff != 0;
    let is_whole = word(2) == packet.len() && word(24) == packet.len() - IP_BYTES && !is_fragment;
    // All but the lengths, the checksums and the ID.
    (header[0] == 0x45 && i32::from(header[9]) == IPPROTO_UDP && is_whole)
        .then(|| [&header[..2], &header[6..10], &header[12..24]])
}

/// Counts the leading packets that can be merged: they have one flow and one size, and the last may be shorter.
pub(super) fn run_length(packets: &[impl AsRef<[u8]>]) -> usize {
    let first = packets[0].as_ref();
    let Some(shared) = flow(first) else { return 1 };
    let most = ((usize::from(u16::MAX) - HEADER_BYTES) / (first.len() - HEADER_BYTES)).min(SEGMENTS_MAX);
    let continues = |[last, next]: &&[_; 2]| {
        let (last, next): (&[u8], &[u8]) = (AsRef::as_ref(last), AsRef::as_ref(next));
        last.len() == first.len() && next.len() <= first.len() && flow(next) == Some(shared)
    };
    1 + packets.array_windows().take(most - 1).take_while(continues).count()
}

/// Returns the virtio, IP and UDP headers that precede the payloads of a [run](run_length).
pub(super) fn headers(run: &[impl AsRef<[u8]>]) -> [u8; VIRTIO_BYTES + HEADER_BYTES] {
    let word = |bytes: usize| u16::try_from(bytes).expect("a run fits one IP packet");
    let payload = |packet: &[u8]| packet.len() - HEADER_BYTES;
    let first = run[0].as_ref();
    let total = HEADER_BYTES + run.iter().map(|packet| payload(packet.as_ref())).sum::<usize>();

    let mut headers = [0; VIRTIO_BYTES + HEADER_BYTES];
    let (virtio, ip) = headers.split_at_mut(VIRTIO_BYTES);
    virtio[..2].copy_from_slice(&[VIRTIO_NET_HDR_F_NEEDS_CSUM, VIRTIO_NET_HDR_GSO_UDP_L4]);
    // `hdr_len`, `gso_size`, `csum_start` and `csum_offset`.
    virtio[2..].copy_from_slice(
        [HEADER_BYTES, payload(first), IP_BYTES, 6].map(|it| word(it).to_ne_bytes()).as_flattened(),
    );

    ip.copy_from_slice(&first[..HEADER_BYTES]);
    ip[2..4].copy_from_slice(&word(total).to_be_bytes());
    ip[10..12].fill(0);
    let checksum = !sum(&ip[..IP_BYTES], 0);
    ip[10..12].copy_from_slice(&checksum.to_be_bytes());
    // A partial checksum covers only the pseudo-header. WireGuard has authenticated the payloads.
    let length = word(total - IP_BYTES);
    let partial = sum(&ip[12..IP_BYTES], u32::from(ip[9]) + u32::from(length));
    ip[24..].copy_from_slice([length, partial].map(u16::to_be_bytes).as_flattened());
    headers
}

/// Returns the one's complement sum of RFC 1071.
fn sum(bytes: &[u8], initial: u32) -> u16 {
    let total =
        bytes.as_chunks().0.iter().fold(initial, |total, word| total + u32::from(u16::from_be_bytes(*word)));
    let folded = (total & 0xffff) + (total >> 16);
    (folded + (folded >> 16)) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    fn datagram(payload: u16, port: u8) -> Vec<u8> {
        let ([total_high, total_low], [udp_high, udp_low]) =
            ((payload + 28).to_be_bytes(), (payload + 8).to_be_bytes());
        let ip = [0x45, 0, total_high, total_low, 1, 2, 0, 0, 64, 17, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2];
        [&ip[..], &[0, port, 0x12, 0xb5, udp_high, udp_low, 0, 0], &vec![7; payload.into()]].concat()
    }

    #[test]
    fn a_run_has_one_flow_and_ends_with_a_shorter_datagram() {
        let length =
            |list: &[(u16, u8)]| run_length(&Vec::from_iter(list.iter().map(|it| datagram(it.0, it.1))));
        assert_eq!(length(&[(100, 1), (100, 1), (40, 1), (40, 1)]), 3);
        assert_eq!(length(&[(100, 1), (100, 2)]), 1);
        assert_eq!(length(&[(100, 1), (101, 1)]), 1);
        assert_eq!(length(&[(0, 1), (0, 1)]), 1);
        assert_eq!(length(&[(100, 1); 100]), SEGMENTS_MAX);
        assert_eq!(length(&[(9000, 1); 10]), 7);
    }

    #[test]
    fn options_wrong_lengths_fragments_and_other_protocols_are_not_merged() {
        for (at, value) in [(0, 0x46), (3, 0), (6, 0x20), (7, 1), (9, 6), (25, 0)] {
            let mut packet = datagram(100, 1);
            packet[at] = value;
            assert_eq!(run_length(&[&packet, &packet]), 1, "byte {at}");
        }
    }

    #[test]
    fn the_headers_describe_one_datagram_with_all_payloads() {
        let headers = headers(&[datagram(100, 1), datagram(40, 1)]);
        let (virtio, ip) = headers.split_at(VIRTIO_BYTES);
        assert_eq!(virtio[4..6], 100u16.to_ne_bytes());
        assert_eq!(flow(&[ip, &[7; 140]].concat()), flow(&datagram(140, 1)));
        assert_eq!(sum(&ip[..IP_BYTES], 0), u16::MAX);
    }
}
