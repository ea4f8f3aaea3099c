//! What all columns hold in some rows, for making their parity: whole cells stay where they are.

use crate::{Cell, Settled, Stripes};
use daos_common::{Der, Result};
use std::borrow::Cow;
use std::ops::Range;

/// The records of all columns in some rows; zeros where nothing was put.
pub struct Columns<'a> {
    count: usize,
    record_bytes: u64,
    /// The rows, cut where stripes end.
    runs: Vec<Range<u64>>,
    /// By run and column; empty: zeros.
    data: Vec<Cow<'a, [u8]>>,
}

impl<'a> Columns<'a> {
    /// Of records with so many bytes.
    pub fn new(stripes: Stripes, rows: &Settled, record_bytes: u64) -> Columns<'a> {
        let cells = rows.iter().flat_map(|rows| stripes.in_column(0, rows.clone()));
        let runs: Vec<_> = cells.map(|cell| cell.row..cell.row + cell.recx.nr).collect();
        let count = stripes.columns() as usize;
        Columns { count, record_bytes, data: vec![Cow::default(); runs.len() * count], runs }
    }

    /// Puts the records of a cell over what is there.
    ///
    /// # Errors
    /// `INVAL`: they are in other rows, or `data` has another length.
    pub fn put(&mut self, cell: &Cell, data: Cow<'a, [u8]>) -> Result<()> {
        let index = self.runs.partition_point(|run| run.end <= cell.row);
        let bytes = |records: u64| (records * self.record_bytes) as usize;
        let run = self.runs.get(index).filter(|run| run.start <= cell.row && cell.row + cell.recx.nr <= run.end);
        let Some(run) = run.filter(|_| data.len() == bytes(cell.recx.nr)) else {
            return Err(Der::INVAL.err(format!(
                "{} bytes don't fit {} rows from {}",
                data.len(),
                cell.recx.nr,
                cell.row
            )));
        };
        let (place, len) = (&mut self.data[index * self.count + cell.column as usize], bytes(run.end - run.start));
        if data.len() == len {
            *place = data;
            return Ok(());
        }
        let place = place.to_mut();
        place.resize(len, 0);
        place[bytes(cell.row - run.start)..][..data.len()].copy_from_slice(&data);
        Ok(())
    }

    /// All, as [`crate::Codec::parity`] takes it.
    pub fn slices(&mut self) -> Vec<&[u8]> {
        for (run, columns) in self.runs.iter().zip(self.data.chunks_mut(self.count)) {
            let len = ((run.end - run.start) * self.record_bytes) as usize;
            columns.iter_mut().filter(|data| data.is_empty()).for_each(|data| data.to_mut().resize(len, 0));
        }
        self.data.iter().map(|data| &data[..]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Codec, Ranges};
    use daos_common::Recx;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        /// Aim: the parity of extents that are put over each other is, row by row, that of a flat array.
        #[test]
        fn as_a_flat_array(cell in 1u64..9, puts in vec((0u64..60, vec(any::<[u8; 2]>(), 1..70)), 1..5)) {
            let stripes = Stripes { columns: 4, parity: 2, cell };
            let cells = |idx: u64, records: usize| stripes.cells(Recx { idx, nr: records as u64 });
            let (mut flat, mut rows) = ([[0; 2]; 200], Ranges::default());
            for (idx, data) in &puts {
                flat[*idx as usize..][..data.len()].copy_from_slice(data);
                cells(*idx, data.len()).for_each(|cell| rows.add(cell.row, cell.row + cell.recx.nr));
            }
            let (rows, codec) = (rows.settle(), Codec::new(stripes));
            let mut columns = Columns::new(stripes, &rows, 2);
            for (idx, data) in &puts {
                for cell in cells(*idx, data.len()) {
                    let data = &data[(cell.recx.idx - idx) as usize..][..cell.recx.nr as usize];
                    prop_assert!(columns.put(&cell, data.as_flattened()[1..].into()).is_err());
                    columns.put(&cell, data.as_flattened().into()).unwrap();
                }
            }
            let mut expected = Vec::new();
            for row in rows.iter().flat_map(|rows| rows.clone()) {
                let record = |column| &flat[((row / cell * 4 + column) * cell + row % cell) as usize][..];
                expected.extend_from_slice(&codec.parity(&[0, 1, 2, 3].map(record)).unwrap()[1]);
            }
            prop_assert_eq!(&codec.parity(&columns.slices()).unwrap()[1][..], expected);
        }
    }
}
