//! Enumeration of dkeys together with the first records of one akey, filtered on the engines (`daos_pipeline_run`).

use crate::descriptors::{IOD_ARRAY, iov, iov_mut, sgl};
use crate::{Anchor, ContRef, Object, TxRef, check};
use daos_common::{Der, Result};
use daos_sys as sys;
use std::ptr::null_mut;

/// A part of a condition, which is written in prefix order. Names are those of `daos_pipeline.h`.
#[derive(Clone, Debug)]
pub enum FilterPart {
    /// A function of the two expressions that follow.
    Function(&'static str),
    /// The dkey, as bytes.
    Dkey,
    /// A field of the value: its type, offset and bytes.
    Field(&'static str, usize, usize),
    /// A constant, and its type.
    Constant(&'static str, Vec<u8>),
}

/// Which dkeys to list, and what to read of each.
#[derive(Clone, Debug)]
pub struct Filter {
    /// The akey, an array of bytes.
    pub akey: &'static [u8],
    /// How many of them are read.
    pub value_bytes: usize,
    /// The longest dkey.
    pub dkey_bytes: usize,
    /// Empty: all pass.
    pub condition: Vec<FilterPart>,
}

impl Filter {
    /// The C form of a part; that of a constant points to `constant`.
    fn part(&self, part: &FilterPart, constant: &mut sys::d_iov_t) -> sys::daos_filter_part_t {
        let typed = |kind: &str, data: &str| sys::daos_filter_part_t {
            part_type: iov(kind.as_bytes()),
            data_type: iov(data.as_bytes()),
            ..Default::default()
        };
        match *part {
            FilterPart::Function(name) => {
                sys::daos_filter_part_t { part_type: iov(name.as_bytes()), num_operands: 2, ..Default::default() }
            }
            FilterPart::Dkey => sys::daos_filter_part_t {
                data_len: self.dkey_bytes,
                ..typed("DAOS_FILTER_DKEY", "DAOS_FILTER_TYPE_BINARY")
            },
            FilterPart::Field(kind, data_offset, data_len) => sys::daos_filter_part_t {
                akey: iov(self.akey),
                data_offset,
                data_len,
                ..typed("DAOS_FILTER_AKEY", kind)
            },
            FilterPart::Constant(kind, ref value) => {
                *constant = iov(value);
                sys::daos_filter_part_t { num_constants: 1, constant, ..typed("DAOS_FILTER_CONST", kind) }
            }
        }
    }

    /// Calls `each` with up to `limit` dkeys that pass, from the anchor on, and their values; dkeys without the akey are left out. None
    /// is no end. Gives the number of dkeys that were looked at.
    ///
    /// # Errors
    /// What the pipeline gives.
    pub fn list(
        &self,
        (cont, object): (ContRef, &Object),
        tx: TxRef,
        anchor: &mut Anchor,
        limit: usize,
        mut each: impl FnMut(&[u8], &[u8]),
    ) -> Result<u64> {
        let mut constants = vec![iov(&[]); self.condition.len()];
        let mut parts: Vec<_> =
            self.condition.iter().zip(&mut constants).map(|(part, constant)| self.part(part, constant)).collect();
        let mut parts: Vec<_> = parts.iter_mut().map(|part| &raw mut *part).collect();
        let filter_type = iov(b"DAOS_FILTER_CONDITION");
        let mut filter = sys::daos_filter_t { filter_type, num_parts: parts.len() as u32, parts: parts.as_mut_ptr() };
        let (mut filters, mut pipeline) = ([&raw mut filter], sys::daos_pipeline_t::default());
        // SAFETY: the structure is live.
        unsafe { sys::daos_pipeline_init(&mut pipeline) };
        if !parts.is_empty() {
            (pipeline.num_filters, pipeline.filters) = (1, filters.as_mut_ptr());
        }
        let mut count = u32::try_from(limit).map_err(|_| Der::INVAL)?;
        let mut whole = sys::daos_recx_t { rx_idx: 0, rx_nr: self.value_bytes as u64 };
        let (iod_name, iod_type) = (iov(self.akey), IOD_ARRAY);
        let mut iod =
            sys::daos_iod_t { iod_name, iod_type, iod_size: 1, iod_nr: 1, iod_recxs: &mut whole, iod_flags: 0 };
        let (mut dkeys, mut values) = (vec![0u8; limit * self.dkey_bytes], vec![0u8; limit * self.value_bytes]);
        let (mut lengths, mut sizes) = (vec![sys::daos_key_desc_t::default(); limit], vec![0u64; limit]);
        let mut stats = sys::daos_pipeline_stats_t::default();
        // SAFETY: every pointer is to a live local with room for `count` records, or into the filter, which is only read.
        let rc = unsafe {
            sys::daos_pipeline_run(
                cont.raw(),
                object.raw(),
                &mut pipeline,
                tx,
                0,
                null_mut(),
                &mut 1,
                &mut iod,
                &mut anchor.0,
                &mut count,
                lengths.as_mut_ptr(),
                &mut sgl(&mut [iov_mut(&mut dkeys)]),
                &mut sgl(&mut [iov_mut(&mut values)]),
                sizes.as_mut_ptr(),
                null_mut(),
                &mut stats,
                null_mut(),
            )
        };
        check(rc, "daos_pipeline_run")?;
        let (mut dkeys, mut values) = (&dkeys[..], values.chunks(self.value_bytes.max(1)));
        for (length, size) in lengths.iter().zip(sizes).take(count as usize) {
            let dkey = dkeys.split_off(..length.kd_key_len as usize).ok_or(Der::IO)?;
            if size > 0 {
                each(dkey, values.next().ok_or(Der::IO)?);
            }
        }
        Ok(stats.nr_dkeys)
    }
}
