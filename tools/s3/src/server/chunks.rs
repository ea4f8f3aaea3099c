//! Bounds the chunks of `aws-chunked` payloads, each of which s3s holds in memory whole.
//!
//! A chunk is its length in hexadecimal, a signature if it is signed, CRLF, the data and CRLF; one of no length ends them, and the
//! trailer follows. Some SDKs send a whole object as one unsigned chunk: that is cut into as many as it arrives in. A signed one can't be
//! cut, and has a limit.

use bytes::Bytes;
use s3s::{S3Result, s3_error};
use std::collections::VecDeque;

const SIGNED_BYTES_MAX: u64 = 16 << 20;
const LINE_BYTES_MAX: usize = 1024;
const CRLF: Bytes = Bytes::from_static(b"\r\n");

/// Where a payload is.
pub enum Chunks {
    /// In the line before a chunk's data, of which this has come.
    Line(Vec<u8>),
    /// In an unsigned chunk, with so much data to come.
    Cutting(u64),
    /// Behind its data, with this to come.
    Ending(&'static [u8]),
    /// So many bytes go by as they are.
    Passing(u64),
}

impl Default for Chunks {
    fn default() -> Chunks {
        Chunks::Line(Vec::new())
    }
}

impl Chunks {
    /// Takes the next bytes of the payload, and adds what s3s is to get.
    ///
    /// # Errors
    /// IncompleteBody: these are no chunks; EntityTooLarge.
    pub fn push(&mut self, mut bytes: Bytes, out: &mut VecDeque<Bytes>) -> S3Result<()> {
        let malformed = || s3_error!(IncompleteBody, "The payload isn't in the aws-chunked encoding.");
        while let Some(&first) = bytes.first() {
            match self {
                Chunks::Line(line) if line.len() == LINE_BYTES_MAX => return Err(malformed()),
                Chunks::Line(line) => {
                    line.extend(bytes.split_to(1));
                    if first == b'\n' {
                        *self = Chunks::behind(std::mem::take(line), out).ok_or_else(malformed)??;
                    }
                }
                Chunks::Cutting(left) => {
                    let data = take(&mut bytes, left);
                    out.extend([format!("{:x}\r\n", data.len()).into(), data, CRLF]);
                    if *left == 0 {
                        *self = Chunks::Ending(b"\r\n");
                    }
                }
                Chunks::Ending(expected) => {
                    *expected = expected.strip_prefix(&bytes.split_to(1)[..]).ok_or_else(malformed)?;
                    if expected.is_empty() {
                        *self = Chunks::default();
                    }
                }
                Chunks::Passing(left) => {
                    out.push_back(take(&mut bytes, left));
                    if *left == 0 {
                        *self = Chunks::default();
                    }
                }
            }
        }
        Ok(())
    }

    /// The state behind a whole line; `None` if it has no length.
    fn behind(line: Vec<u8>, out: &mut VecDeque<Bytes>) -> Option<S3Result<Chunks>> {
        let text = str::from_utf8(&line).ok()?.strip_suffix("\r\n")?;
        let (length, signature) = text.split_once(';').map_or((text, None), |(length, rest)| (length, Some(rest)));
        // s3s reads at most eight digits: it must not see another length than this.
        let is_plain =
            length.bytes().all(|digit| digit.is_ascii_hexdigit()) && (signature.is_none() || length.len() <= 8);
        let next = match (u64::from_str_radix(length, 16).ok().filter(|_| is_plain)?, signature) {
            (0, _) => Chunks::Passing(u64::MAX),
            (length, None) => return Some(Ok(Chunks::Cutting(length))),
            (length @ ..=SIGNED_BYTES_MAX, Some(_)) => Chunks::Passing(length + CRLF.len() as u64),
            _ => return Some(Err(s3_error!(EntityTooLarge, "A signed chunk has at most 16 MiB."))),
        };
        out.push_back(line.into());
        Some(Ok(next))
    }
}

fn take(bytes: &mut Bytes, left: &mut u64) -> Bytes {
    let taken = bytes.split_to((*left).min(bytes.len() as u64) as usize);
    *left -= taken.len() as u64;
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(payload: &str, step: usize) -> S3Result<String> {
        let (mut chunks, mut out) = (Chunks::default(), VecDeque::new());
        payload.as_bytes().chunks(step).try_for_each(|bytes| chunks.push(Bytes::copy_from_slice(bytes), &mut out))?;
        Ok(String::from_utf8(out.into_iter().flatten().collect()).unwrap())
    }

    /// Aim: however a payload arrives, signed chunks and trailers stay as they are, and unsigned ones keep their data.
    #[test]
    fn any_arrival() {
        let signed = "3;chunk-signature=a\r\nx\r\n\r\n0;chunk-signature=b\r\nname:value\r\n\r\n";
        for step in 1..40 {
            assert_eq!(rewritten(signed, step).unwrap(), signed);
            let cut = rewritten("A\r\nabcdefghij\r\n2\r\nkl\r\n0\r\nname:value\r\n\r\n", step).unwrap();
            let lines: Vec<&str> = cut.strip_suffix("\r\n0\r\nname:value\r\n\r\n").unwrap().split("\r\n").collect();
            assert!(lines.chunks(2).all(|it| it[0] == format!("{:x}", it[1].len()) && it[1].len() <= step), "{cut:?}");
            assert_eq!(lines.chunks(2).map(|it| it[1]).collect::<String>(), "abcdefghijkl");
        }
    }

    /// Aim: what is no chunk, or one that would take much memory, is refused at its first line.
    #[test]
    fn refusals() {
        for payload in ["x\r\n", "+1\r\n", "1\n", "1\r\nab", "1000001;s\r\n", "000000010;s\r\n", &"1".repeat(2000)] {
            assert!(rewritten(payload, 7).is_err(), "{payload:?}");
        }
    }
}
