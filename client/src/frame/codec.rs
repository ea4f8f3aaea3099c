//! Compression of one frame's content.

use daos_common::props::COMPRESS_ZSTD;
use daos_common::{Der, Result};
use std::cell::RefCell;

/// Less isn't worth trying.
const INPUT_BYTES_MIN: usize = 64;
const ZSTD_LEVEL: i32 = 3;

thread_local! {
    static ZSTD_WRITER: RefCell<zstd::zstd_safe::CCtx<'static>> = RefCell::default();
    static ZSTD_READER: RefCell<zstd::zstd_safe::DCtx<'static>> = RefCell::default();
}

/// A compression algorithm.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Codec {
    Lz4,
    /// With its level.
    Deflate(u8),
    Zstd,
}

impl Codec {
    /// That of a value of the property `compression`.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: a value of a later version.
    pub(crate) fn of_property(value: u64) -> Result<Option<Codec>> {
        Ok(Some(match value {
            0 => return Ok(None),
            1 => Codec::Lz4,
            2 | 3 => Codec::Deflate(1),
            4 => Codec::Deflate(3),
            5 => Codec::Deflate(6),
            6 => Codec::Deflate(9),
            COMPRESS_ZSTD => Codec::Zstd,
            _ => return Err(Der::NOTSUPPORTED.err(format!("compression {value} is unknown: upgrade this client"))),
        }))
    }

    /// Compresses `input` into `output`, which is as long. The bytes used, if they are fewer.
    pub(crate) fn compress(self, input: &[u8], output: &mut [u8]) -> Option<usize> {
        if input.len() < INPUT_BYTES_MIN {
            return None;
        }
        let mut keep = |bytes: Vec<u8>| {
            output.get_mut(..bytes.len())?.copy_from_slice(&bytes);
            Some(bytes.len())
        };
        let used = match self {
            Codec::Lz4 => keep(lz4_flex::block::compress(input)),
            Codec::Deflate(level) => keep(miniz_oxide::deflate::compress_to_vec(input, level)),
            Codec::Zstd => {
                ZSTD_WRITER.try_with(|zstd| zstd.borrow_mut().compress(output, input, ZSTD_LEVEL).ok()).ok()?
            }
        };
        used.filter(|used| *used < input.len())
    }

    /// Whether `input` decompresses to exactly fill `output`.
    pub(crate) fn decompress(self, input: &[u8], output: &mut [u8]) -> bool {
        let filled = match self {
            Codec::Lz4 => lz4_flex::block::decompress_into(input, output).ok(),
            Codec::Deflate(_) => {
                miniz_oxide::inflate::decompress_slice_iter_to_slice(output, std::iter::once(input), false, true).ok()
            }
            Codec::Zstd => ZSTD_READER
                .try_with(|zstd| zstd.borrow_mut().decompress(output, input))
                .unwrap_or_else(|_| zstd::zstd_safe::decompress(output, input))
                .ok(),
        };
        filled == Some(output.len())
    }
}
