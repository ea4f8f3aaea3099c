//! Decoder of the `aws-chunked` encoding. It holds no data, so a chunk may have any size.
//!
//! A chunk is its length in hexadecimal, `;chunk-signature=HEX` if it is signed, CRLF, the data and CRLF. One of no length ends them,
//! and the lines `NAME:VALUE` of the trailer follow.

use super::v4::Chain;
use bytes::{Buf, Bytes};
use ring::digest::{Context, SHA256};
use s3s::{S3Error, S3Result, s3_error};
use std::collections::{BTreeMap, VecDeque};

/// Of the line before a chunk, and of the trailer.
const TEXT_BYTES_MAX: usize = 4096;

/// Values by their names in lower case.
pub type Trailer = BTreeMap<String, String>;

/// See the module.
pub struct Chunks {
    state: State,
    /// The line or the trailer so far.
    text: Vec<u8>,
    /// `None` if the chunks aren't signed.
    chain: Option<Chain>,
    /// Of the current chunk.
    hash: Context,
    signature: String,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Length,
    /// So many bytes are to come.
    Data(u64),
    /// The CRLF behind the data.
    End,
    Trailer,
}

impl Chunks {
    /// At the start of a body.
    pub fn new(chain: Option<Chain>) -> Chunks {
        Chunks { state: State::Length, text: Vec::new(), chain, hash: Context::new(&SHA256), signature: String::new() }
    }

    /// Takes the next bytes of the body, and adds their data to `out`.
    ///
    /// # Errors
    /// IncompleteBody: these are no chunks; SignatureDoesNotMatch.
    pub fn push(&mut self, mut bytes: Bytes, out: &mut VecDeque<Bytes>) -> S3Result<()> {
        while !bytes.is_empty() {
            if let State::Data(left) = self.state {
                let data = bytes.split_to(left.min(bytes.len() as u64) as usize);
                if self.chain.is_some() {
                    self.hash.update(&data);
                }
                self.state = if left == data.len() as u64 { State::End } else { State::Data(left - data.len() as u64) };
                out.push_back(data);
                continue;
            }
            if self.text.len() == TEXT_BYTES_MAX {
                return Err(malformed());
            }
            self.text.push(bytes.get_u8());
            if self.state != State::Trailer && self.text.ends_with(b"\n") {
                self.state = self.end_line()?;
            }
        }
        Ok(())
    }

    /// The body has ended.
    ///
    /// # Errors
    /// IncompleteBody: before its last chunk; SignatureDoesNotMatch: of the trailer.
    pub fn finish(self) -> S3Result<Trailer> {
        let text = str::from_utf8(&self.text).ok().filter(|_| self.state == State::Trailer).ok_or_else(malformed)?;
        let field =
            |line: &str| line.split_once(':').map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()));
        let fields = text.lines().filter(|line| !line.is_empty()).map(field);
        let mut trailer = fields.collect::<Option<Trailer>>().ok_or_else(malformed)?;
        let signature = trailer.remove("x-amz-trailer-signature").unwrap_or_default();
        if let Some(mut chain) = self.chain.filter(|_| !trailer.is_empty()) {
            let lines: Vec<_> = trailer.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
            chain.verify_trailer(&lines.concat(), &signature)?;
        }
        Ok(trailer)
    }

    /// The state behind a whole line.
    fn end_line(&mut self) -> S3Result<State> {
        let line = std::mem::take(&mut self.text);
        let line = str::from_utf8(&line).ok().and_then(|line| line.strip_suffix("\r\n")).ok_or_else(malformed)?;
        if self.state == State::End {
            return if line.is_empty() { self.verify().map(|()| State::Length) } else { Err(malformed()) };
        }
        let (digits, signature) = line.split_once(";chunk-signature=").unwrap_or((line, ""));
        signature.clone_into(&mut self.signature);
        match u64::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+')).ok_or_else(malformed)? {
            0 => self.verify().map(|()| State::Trailer),
            length => Ok(State::Data(length)),
        }
    }

    fn verify(&mut self) -> S3Result<()> {
        let Some(chain) = &mut self.chain else { return Ok(()) };
        chain.verify_chunk(std::mem::replace(&mut self.hash, Context::new(&SHA256)).finish(), &self.signature)
    }
}

fn malformed() -> S3Error {
    s3_error!(IncompleteBody, "The payload isn't in the aws-chunked encoding, or ends early.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(payload: &str, step: usize) -> S3Result<(Vec<u8>, Trailer)> {
        let (mut chunks, mut out) = (Chunks::new(None), VecDeque::new());
        payload.as_bytes().chunks(step).try_for_each(|bytes| chunks.push(Bytes::copy_from_slice(bytes), &mut out))?;
        Ok((out.into_iter().flatten().collect(), chunks.finish()?))
    }

    /// Aim: however a payload arrives, it has the same data and trailer.
    #[test]
    fn any_arrival() {
        for step in 1..50 {
            let found = decoded("A\r\nabcdefgh\r\n\r\n2\r\nkl\r\n0\r\nName: value\n\r\n\r\n", step).unwrap();
            assert_eq!(found, (b"abcdefgh\r\nkl".to_vec(), [("name".to_owned(), "value".to_owned())].into()));
        }
    }

    /// Aim: what is no chunk, ends early or would take much memory is refused.
    #[test]
    fn refusals() {
        let long = format!("0\r\na:{}", "b".repeat(TEXT_BYTES_MAX));
        for payload in ["", "x\r\n", "+0\r\n", "0\n", "1\r\nab\r\n0\r\n", "1\r\na\r\n", "0\r\nname\r\n", &long] {
            assert!(decoded(payload, 7).is_err(), "{payload:?}");
        }
    }
}
