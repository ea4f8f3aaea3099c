//! The header of a message on the fabric.
//!
//! All numbers are little-endian. A message is exactly header, sender's address, body, payload. A buffer holds one or more
//! messages, one behind the other; from where something doesn't add up, the rest of it is dropped and counted.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 2 | magic, `0xDA05` |
//! | 2 | 1 | version of this header, [`HEADER_VERSION`] |
//! | 3 | 1 | kind, [`MessageKind`] |
//! | 4 | 2 | version of the data-plane protocol, `daos_wire::VERSION` |
//! | 6 | 2 | opcode of a request, else 0 |
//! | 8 | 4 | status of a reply: 0 or a negative DER_ number; of the answer to a probe: [`UNKNOWN_CALL`] or 0; else 0 |
//! | 12 | 1 | flags: bit 0, the body and payload are to be pulled (below); bit 1, A counts units of 8 bytes; bit 2, what is to be pulled has a raw key |
//! | 13 | 1 | length of the sender's address A; 0 in replies (the asker knows whom it asked) |
//! | 14 | 2 | the oldest version of the protocol that the sender understands, `daos_wire::OLDEST` |
//! | 16 | 8 | id of the call, chosen by the asker; of a probe and its answer: the call that is asked about; of a release: what is released |
//! | 24 | 8 | instance of the sender: random, new for each opened endpoint |
//! | 32 | 8 | instance of the receiver that is meant; 0: any |
//! | 40 | 4 | body length B |
//! | 44 | 4 | payload length P |
//! | 48 | A | the sender's address as libfabric gives it |
//! | 48+A | B, P | body and payload |
//!
//! A message longer than a buffer is sent as its header and address with flag bit 0 and, in place of body and payload,
//! 32 bytes: address, length and key of one region of the sender's memory that holds body and payload (8 bytes each),
//! and the number (8 bytes) by which the receiver releases it once read. B and P are the lengths in that region. With flag bit 2, the 64 bytes
//! of a raw key follow.
//!
//! The receiver's instance tells a process from another that took over its address: a message meant for a former
//! holder is dropped, a probe is answered with the present instance, and the asker fails its calls at once.
//!
//! Connections break, and what was on its way in them is lost without a word. So a call that takes long is asked about: the
//! receiver knows those that it has got and not answered yet.
//!
//! Cost of a call: 48 bytes and the address (16 over TCP) for the request, 48 for the reply; no allocation, one copy
//! of body and payload into the send buffer.

use daos_wire::object::BulkDesc;

/// Version of the header's layout.
pub(crate) const HEADER_VERSION: u8 = 1;
const MAGIC: u16 = 0xDA05;
/// Bytes of the header without the address.
pub(crate) const HEADER_BYTES: usize = 48;
/// Bytes in place of the body of a message that is to be pulled.
pub(crate) const PULL_BYTES: usize = 32;
/// A message of more bytes (body and payload) is malformed: no peer can make a receiver allocate more.
pub(crate) const MAX_MESSAGE_BYTES: usize = 256 << 20;
const FLAG_PULL: u8 = 1;
const FLAG_LONG_ADDRESS: u8 = 2;
const FLAG_RAW_KEY: u8 = 4;
/// Addresses of more than 255 bytes are a multiple of this many.
const ADDRESS_UNIT: usize = 8;
/// The longest address.
pub(crate) const ADDRESS_MAX_BYTES: usize = u8::MAX as usize * ADDRESS_UNIT;
/// Room for the key of a provider whose keys don't fit 64 bits.
pub(crate) const RAW_KEY_BYTES: usize = 64;

/// Status of a probe's answer: the call that it asked about has not come, or is answered.
pub(crate) const UNKNOWN_CALL: i32 = 1;

/// What a message is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(crate) enum MessageKind {
    /// Asks for something.
    Request = 1,
    /// Answers a request.
    Reply = 2,
    /// Asks whether the peer is alive and works on a call; empty.
    Probe = 3,
    /// Answers a probe; empty.
    Alive = 4,
    /// The region of a pulled message was read; empty.
    Release = 5,
}

/// A header, decoded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Header {
    pub(crate) kind: MessageKind,
    pub(crate) protocol: u16,
    pub(crate) oldest: u16,
    pub(crate) opcode: u16,
    pub(crate) status: i32,
    pub(crate) pull: bool,
    pub(crate) raw_key: bool,
    pub(crate) address_len: u16,
    pub(crate) id: u64,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) body_len: u32,
    pub(crate) payload_len: u32,
}

impl Header {
    pub(crate) fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut out = [0u8; HEADER_BYTES];
        out[0..2].copy_from_slice(&MAGIC.to_le_bytes());
        out[2] = HEADER_VERSION;
        out[3] = self.kind as u8;
        out[4..6].copy_from_slice(&self.protocol.to_le_bytes());
        out[6..8].copy_from_slice(&self.opcode.to_le_bytes());
        out[8..12].copy_from_slice(&self.status.to_le_bytes());
        let (long_address, units) = match u8::try_from(self.address_len) {
            Ok(bytes) => (0, bytes),
            Err(_) => (FLAG_LONG_ADDRESS, (self.address_len / ADDRESS_UNIT as u16) as u8),
        };
        out[12] = (u8::from(self.pull) * FLAG_PULL) | (u8::from(self.raw_key) * FLAG_RAW_KEY) | long_address;
        out[13] = units;
        out[14..16].copy_from_slice(&self.oldest.to_le_bytes());
        out[16..24].copy_from_slice(&self.id.to_le_bytes());
        out[24..32].copy_from_slice(&self.from.to_le_bytes());
        out[32..40].copy_from_slice(&self.to.to_le_bytes());
        out[40..44].copy_from_slice(&self.body_len.to_le_bytes());
        out[44..48].copy_from_slice(&self.payload_len.to_le_bytes());
        out
    }

    /// The header of the first message in `bytes`; `None` when anything about it is not as specified, or it isn't whole.
    pub(crate) fn first(bytes: &[u8]) -> Option<Header> {
        let h: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        if u16_at(h, 0) != MAGIC
            || h[2] != HEADER_VERSION
            || h[12] & !(FLAG_PULL | FLAG_LONG_ADDRESS | FLAG_RAW_KEY) != 0
        {
            return None;
        }
        let kind = match h[3] {
            1 => MessageKind::Request,
            2 => MessageKind::Reply,
            3 => MessageKind::Probe,
            4 => MessageKind::Alive,
            5 => MessageKind::Release,
            _ => return None,
        };
        let header = Header {
            kind,
            protocol: u16_at(h, 4),
            oldest: u16_at(h, 14),
            opcode: u16_at(h, 6),
            status: u32_at(h, 8) as i32,
            pull: h[12] & FLAG_PULL != 0,
            raw_key: h[12] & FLAG_RAW_KEY != 0,
            address_len: u16::from(h[13]) * if h[12] & FLAG_LONG_ADDRESS == 0 { 1 } else { ADDRESS_UNIT as u16 },
            id: u64_at(h, 16),
            from: u64_at(h, 24),
            to: u64_at(h, 32),
            body_len: u32_at(h, 40),
            payload_len: u32_at(h, 44),
        };
        let is_whole = header.content_len() <= MAX_MESSAGE_BYTES && header.message_len() <= bytes.len();
        is_whole.then_some(header)
    }

    /// Bytes of the message on its way; of one to be pulled, without what is pulled.
    pub(crate) fn message_len(&self) -> usize {
        self.content_start()
            + if self.pull { PULL_BYTES + usize::from(self.raw_key) * RAW_KEY_BYTES } else { self.content_len() }
    }

    /// Bytes of body and payload.
    pub(crate) fn content_len(&self) -> usize {
        self.body_len as usize + self.payload_len as usize
    }

    /// Where body and payload (or what stands for them) begin.
    pub(crate) fn content_start(&self) -> usize {
        HEADER_BYTES + self.address_len as usize
    }
}

/// The length with which an address of so many bytes is sent.
pub(crate) fn padded_address_len(len: usize) -> usize {
    if len > usize::from(u8::MAX) { len.next_multiple_of(ADDRESS_UNIT) } else { len }
}

/// The empty descriptors that carry a raw key behind that of its region.
pub(crate) fn raw_key_descriptors(key: &[u8; RAW_KEY_BYTES]) -> [BulkDesc; RAW_KEY_BYTES / 16] {
    std::array::from_fn(|at| BulkDesc { addr: u64_at(key, 16 * at), len: 0, key: u64_at(key, 16 * at + 8) })
}

/// The raw key that these descriptors begin with.
pub(crate) fn raw_key_of(descriptors: &[BulkDesc]) -> Option<[u8; RAW_KEY_BYTES]> {
    let parts = descriptors.iter().take(RAW_KEY_BYTES / 16).take_while(|part| part.len == 0);
    parts.flat_map(|part| [part.addr, part.key]).flat_map(u64::to_le_bytes).collect::<Vec<u8>>().try_into().ok()
}

/// What stands in place of the body of a message to be pulled; `region` is one descriptor, and perhaps those of its raw key.
pub(crate) fn encode_pull(region: &[BulkDesc], release: u64) -> Vec<u8> {
    let numbers = [region[0].addr, region[0].len, region[0].key, release];
    numbers.into_iter().flat_map(u64::to_le_bytes).chain(raw_key_of(&region[1..]).into_iter().flatten()).collect()
}

/// The region and the release number of a message to be pulled; `content` is what follows the address.
pub(crate) fn decode_pull(content: &[u8]) -> Option<(Vec<BulkDesc>, u64)> {
    let (c, raw_key) = content.split_first_chunk::<PULL_BYTES>()?;
    let mut region = vec![BulkDesc { addr: u64_at(c, 0), len: u64_at(c, 8), key: u64_at(c, 16) }];
    if !raw_key.is_empty() {
        region.extend(raw_key_descriptors(raw_key.try_into().ok()?));
    }
    Some((region, u64_at(c, 24)))
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from(u16_at(bytes, at)) | u32::from(u16_at(bytes, at + 2)) << 16
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from(u32_at(bytes, at)) | u64::from(u32_at(bytes, at + 4)) << 32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> Header {
        Header {
            kind: MessageKind::Request,
            protocol: 2,
            oldest: 1,
            opcode: 60,
            status: -1011,
            pull: false,
            raw_key: false,
            address_len: 16,
            id: 0x0102_0304_0506_0708,
            from: u64::MAX,
            to: 3,
            body_len: 5,
            payload_len: 7,
        }
    }

    /// Aim: what is encoded decodes to itself, also with something behind it, and a part of it is refused.
    #[test]
    fn round_trip_and_length() {
        let header = request();
        let mut message = header.encode().to_vec();
        message.resize(HEADER_BYTES + 16 + 12, 9);
        assert_eq!(Header::first(&message), Some(header.clone()));
        assert_eq!(header.message_len(), message.len());
        message.push(0);
        assert_eq!(Header::first(&message), Some(header));
        message.truncate(HEADER_BYTES + 16 + 11);
        assert_eq!(Header::first(&message), None);
    }

    /// Aim: long addresses and raw keys come back as they were.
    #[test]
    fn long_addresses_and_raw_keys() {
        let header = Header { pull: true, raw_key: true, address_len: padded_address_len(1021) as u16, ..request() };
        let key = std::array::from_fn(|at| at as u8 + 1);
        let region = [&[BulkDesc { addr: 1, len: 12, key: 40 }][..], &raw_key_descriptors(&key)].concat();
        let message = [&header.encode()[..], &[7; 1024], &encode_pull(&region, 9)].concat();
        assert_eq!((Header::first(&message), header.message_len()), (Some(header.clone()), message.len()));
        assert_eq!(decode_pull(&message[header.content_start()..]), Some((region.clone(), 9)));
        assert_eq!((raw_key_of(&region[1..]), raw_key_of(&region[2..]), raw_key_of(&region)), (Some(key), None, None));
    }

    /// Aim: no bytes panic the decoder; a wrong magic, version, kind or flag is refused.
    #[test]
    fn garbage_is_refused() {
        let mut message = request().encode().to_vec();
        message.resize(HEADER_BYTES + 16 + 12, 0);
        for (at, value) in [(0, 0), (2, 2), (3, 0), (3, 6), (12, 8), (40, 255), (47, 255), (13, 255)] {
            let mut bad = message.clone();
            bad[at] = value;
            assert_eq!(Header::first(&bad), None, "byte {at} = {value}");
        }
        for len in 0..HEADER_BYTES {
            assert_eq!(Header::first(&message[..len]), None);
        }
        assert_eq!(decode_pull(&[0; 31]), None);
    }
}
