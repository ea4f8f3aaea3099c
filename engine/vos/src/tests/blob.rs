//! A data tier in memory.

use crate::{Aggregated, Aggregation, BlobFragment, Fetch, Place, Rewrite, VosCont, VosPool};
use std::ops::Range;

pub(super) struct Blob(Vec<u8>);

fn fragments(pool: &VosPool, range: Range<u64>) -> Vec<BlobFragment> {
    pool.fragments(range.clone()).unwrap().unwrap_or(vec![BlobFragment {
        skip: 0,
        offset: range.start,
        len: range.end - range.start,
    }])
}

impl Blob {
    pub(super) fn of(pool: &VosPool) -> Blob {
        Blob(vec![0; pool.space().blob_total as usize])
    }

    pub(super) fn write(&mut self, pool: &VosPool, offset: u64, bytes: &[u8]) {
        assert_eq!(offset % 4096, 0);
        for BlobFragment { skip, offset, len } in fragments(pool, offset..offset + bytes.len() as u64) {
            let blocks = &mut self.0[offset as usize..][..len.next_multiple_of(4096) as usize];
            blocks.fill(0);
            blocks[..len as usize].copy_from_slice(&bytes[skip as usize..][..len as usize]);
        }
    }

    fn read_range(&self, pool: &VosPool, range: Range<u64>) -> Vec<u8> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        for BlobFragment { skip, offset, len } in fragments(pool, range) {
            bytes[skip as usize..][..len as usize].copy_from_slice(&self.0[offset as usize..][..len as usize]);
        }
        bytes
    }

    pub(super) fn read(&self, pool: &VosPool, fetch: &Fetch, place: Place) -> Vec<u8> {
        let bytes = match place {
            Place::Arena { .. } => pool.bytes(fetch, place).to_vec(),
            Place::Blob { offset, len } => self.read_range(pool, offset..offset + len),
            Place::Hole { len } => vec![0; len as usize],
        };
        assert_eq!(bytes.len() as u64, place.len());
        bytes
    }

    /// Returns the bytes written to this tier.
    pub(super) fn rewrite(&mut self, pool: &VosPool, rewrite: Rewrite) -> u64 {
        let read = Vec::from_iter(rewrite.reads().iter().map(|range| self.read_range(pool, range.clone())));
        let Some(rewrite) = rewrite.assemble(&Vec::from_iter(read.iter().map(Vec::as_slice))) else { return 0 };
        let written = rewrite
            .write()
            .inspect(|(offset, bytes)| self.write(pool, *offset, bytes))
            .map_or(0, |(_, bytes)| bytes.len());
        rewrite.commit().unwrap();
        written as u64
    }

    /// A whole pass; the bytes written to this tier.
    pub(super) fn aggregate(&mut self, pool: &VosPool, cont: &VosCont, mut pass: Aggregation) -> u64 {
        let mut written = 0;
        loop {
            match cont.aggregate_with_io(&mut pass, 100).unwrap() {
                Aggregated::Done => return written,
                Aggregated::More => {}
                Aggregated::Rewrite(rewrite) => written += self.rewrite(pool, *rewrite),
            }
        }
    }
}
