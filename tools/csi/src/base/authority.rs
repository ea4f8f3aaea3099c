//! Replaces the `:authority` of HTTP/2 requests. The kubelet's plugin registration sends the socket's path there, which is no host
//! name, so that the `h2` crate resets the stream.
//!
//! Header blocks (RFC 7541) are only stepped through, not decoded. The new value is never longer than the old, so the server's dynamic
//! table holds all that the client's does, at the same indices.

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::net::UnixStream;

const PREFACE_BYTES: usize = 24;
const BUFFER_BYTES: usize = 16 << 10;
const HEADERS_FRAME: u8 = 1;
/// Flags of a frame that has more than a header block.
const PADDED_OR_PRIORITY: u8 = 0x28;
/// Of `:authority` in the static table.
const AUTHORITY_INDEX: usize = 1;
/// A string literal of one byte.
const REPLACEMENT: &[u8] = b"\x01x";

/// The connection as the server is to see it. It ends when either side does.
pub fn filter(mut client: UnixStream) -> DuplexStream {
    let (outer, inner) = tokio::io::duplex(BUFFER_BYTES);
    tokio::spawn(async move {
        let ((from_client, mut to_client), (mut from_server, to_server)) = (client.split(), tokio::io::split(inner));
        tokio::select! {
            _ = copy_frames(from_client, to_server) => {}
            _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
        }
    });
    outer
}

async fn copy_frames(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> std::io::Result<()> {
    let mut preface = [0; PREFACE_BYTES];
    from.read_exact(&mut preface).await?;
    to.write_all(&preface).await?;
    loop {
        // Length (3 bytes), type, flags, stream.
        let mut head = [0; 9];
        from.read_exact(&mut head).await?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        from.read_exact(&mut payload).await?;
        if head[3] == HEADERS_FRAME && head[4] & PADDED_OR_PRIORITY == 0 {
            payload = replace(&payload).unwrap_or(payload);
            head[..3].copy_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
        }
        to.write_all(&[&head[..], &payload].concat()).await?;
    }
}

/// A header block with the other authority; `None` if it spells none out.
fn replace(block: &[u8]) -> Option<Vec<u8>> {
    let mut rest = block;
    loop {
        let (prefix_bits, is_literal) = match rest.first()? {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let index = integer(&mut rest, prefix_bits)?;
        if !is_literal {
            continue;
        }
        if index == 0 {
            skip_string(&mut rest)?;
        }
        let before = &block[..block.len() - rest.len()];
        if skip_string(&mut rest)? > 0 && index == AUTHORITY_INDEX {
            return Some([before, REPLACEMENT, rest].concat());
        }
    }
}

fn integer(rest: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let mask = (1 << prefix_bits) - 1;
    let mut value = usize::from(*rest.split_off_first()?) & mask;
    if value < mask {
        return Some(value);
    }
    for shift in [0, 7, 14] {
        let byte = *rest.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Its length.
fn skip_string(rest: &mut &[u8]) -> Option<usize> {
    let length = integer(rest, 7)?;
    rest.split_off(..length).map(<[u8]>::len)
}

#[cfg(test)]
mod tests {
    use super::replace;

    /// Aim: the authority is found behind every kind of field, nothing else changes, and blocks that are cut off are left alone.
    #[test]
    fn only_the_authority_changes() {
        let before = b"\x3f\xe1\x1f\x83\x44\x02\x41\x01\x00\x01a\x01b\x41";
        let block = [&before[..], b"\x7f\x01", &[b'/'; 128], b"\xbe"].concat();
        assert_eq!(replace(&block), Some([&before[..], b"\x01x\xbe"].concat()));
        assert!((0..block.len() - 1).all(|length| replace(&block[..length]).is_none()));
        assert_eq!(replace(b"\x83\xbe\x41\x00"), None);
        assert_eq!(replace(&[0xff; 20]), None);
    }
}
