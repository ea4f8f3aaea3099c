//! Erasure code of objects: where the records of an array lie in a redundancy group, and how lost ones are made again.
//!
//! A group has a shard for each column and a shard for each parity. Cells of so many records go round the columns:
//!
//! ```text
//!              column 0   column 1   parity
//!   stripe 0    0 ..  4    4 ..  8   rows 0 .. 4
//!   stripe 1    8 .. 12   12 .. 16   rows 4 .. 8
//! ```
//!
//! Each record stands in a row of its column. Parity is made of one row of all columns, byte by byte, so that any part of a
//! cell can be written or restored by itself; a hole counts as zeros. It is right at every epoch: whatever changes a row changes
//! its parity at the same one. So nothing is to be merged or caught up later, and a reader needs any `data` shards at one epoch.
//!
//! The code is Reed-Solomon over GF(2^8) with a Cauchy matrix, by ISA-L, as upstream has it.
#![deny(unsafe_code)] // one fence: `isal`

mod columns;
#[allow(unsafe_code)]
mod isal;
mod ranges;

pub use columns::Columns;
pub use isal::{Rows, add};
pub use ranges::{Ranges, Settled};

use daos_common::oclass::{ObjectClass, Redundancy};
use daos_common::{Der, Recx, Result};
use std::ops::Range;

/// Records of a cell where the container has no `ec_cell_sz`.
const CELL_RECORDS: u64 = 64 << 10;

/// How the arrays of an object are laid out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stripes {
    columns: u32,
    parity: u32,
    cell: u64,
}

/// A run of records in one cell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cell {
    /// Its column: the number of the shard in its group.
    pub column: u32,
    /// The records.
    pub recx: Recx,
    /// The row of the first one; the others follow.
    pub row: u64,
}

impl Stripes {
    /// Of a class, with cells of so many records (`ec_cell_sz`; 0: 65536). `None`: it isn't erasure-coded.
    pub fn of(class: ObjectClass, cell_records: u64) -> Option<Stripes> {
        let Redundancy::Erasure { data, parity } = class.redundancy() else { return None };
        let cell = if cell_records == 0 { CELL_RECORDS } else { cell_records };
        Some(Stripes { columns: data.into(), parity: parity.into(), cell })
    }

    /// Columns: as many shards of a group are enough to read it.
    pub fn columns(self) -> u32 {
        self.columns
    }

    /// Parity shards of a group; they stand behind the columns.
    pub fn parity(self) -> u32 {
        self.parity
    }

    /// Records of a cell.
    pub fn cell_records(self) -> u64 {
        self.cell
    }

    /// Records of a stripe.
    pub fn records(self) -> u64 {
        u64::from(self.columns) * self.cell
    }

    /// An extent, which ends within 64 bits, cell by cell.
    pub fn cells(self, recx: Recx) -> impl Iterator<Item = Cell> {
        let end = recx.idx.saturating_add(recx.nr);
        let mut at = recx.idx;
        std::iter::from_fn(move || {
            if at >= end {
                return None;
            }
            let (number, inside) = (at / self.cell, at % self.cell);
            let nr = (self.cell - inside).min(end - at);
            let (stripe, column) = (number / u64::from(self.columns), (number % u64::from(self.columns)) as u32);
            let cell = Cell { column, recx: Recx { idx: at, nr }, row: stripe * self.cell + inside };
            at += nr;
            Some(cell)
        })
    }

    /// The records of a column in some rows, cell by cell; those that have an index.
    pub fn in_column(self, column: u32, rows: Range<u64>) -> impl Iterator<Item = Cell> {
        let mut row = rows.start;
        std::iter::from_fn(move || {
            if row >= rows.end {
                return None;
            }
            let (stripe, inside) = (row / self.cell, row % self.cell);
            let nr = (self.cell - inside).min(rows.end - row);
            let idx = stripe.checked_mul(self.records())?.checked_add(u64::from(column) * self.cell + inside)?;
            let cell = Cell { column, recx: Recx { idx, nr: nr.min(u64::MAX - idx) }, row };
            row += nr;
            Some(cell).filter(|cell| cell.recx.nr > 0)
        })
    }

    /// The rows of the stripes that an extent covers.
    pub fn whole_rows(self, recx: Recx) -> Range<u64> {
        let first = recx.idx.div_ceil(self.records());
        let last = recx.idx.saturating_add(recx.nr) / self.records();
        first * self.cell..last.max(first) * self.cell
    }

    /// What of an extent is before and behind the stripes that it covers.
    pub fn edges(self, recx: Recx) -> Vec<Recx> {
        let (records, end) = (self.records(), recx.idx.saturating_add(recx.nr));
        let (first, last) = (recx.idx.div_ceil(records).saturating_mul(records), end / records * records);
        if first >= last {
            return vec![recx];
        }
        let between = |from: u64, to: u64| (from < to).then(|| Recx { idx: from, nr: to - from });
        between(recx.idx, first).into_iter().chain(between(last, end)).collect()
    }
}

/// Makes rows of one shard from those of others.
pub struct Codec {
    stripes: Stripes,
    matrix: Vec<u8>,
    /// For all parity at once.
    tables: isal::Tables,
}

impl Codec {
    /// For the groups of a layout.
    pub fn new(stripes: Stripes) -> Codec {
        let columns = stripes.columns as usize;
        let matrix = isal::cauchy(columns + stripes.parity as usize, columns);
        let tables = isal::Tables::new(columns, &matrix[columns * columns..]);
        Codec { stripes, matrix, tables }
    }

    /// The layout.
    pub fn stripes(&self) -> Stripes {
        self.stripes
    }

    /// The parity of some rows, shard by shard; `columns` has those of every column, all equally long, and then perhaps
    /// the next rows of every column likewise.
    ///
    /// # Errors
    /// `INVAL`: they aren't; `NOMEM`.
    pub fn parity(&self, columns: &[&[u8]]) -> Result<Vec<Rows>> {
        self.tables.apply(columns)
    }

    /// The parity of rows that are zeros in all columns but one.
    ///
    /// # Errors
    /// `INVAL`: there is no such column.
    pub fn parity_of_column(&self, column: u32, rows: &[u8]) -> Result<impl Iterator<Item = Vec<u8>>> {
        let columns = self.stripes.columns as usize;
        if column as usize >= columns {
            return Err(Der::INVAL.err(format!("a group of {columns} columns has no column {column}")));
        }
        Ok(self.matrix[columns * columns..]
            .chunks(columns)
            .map(move |factors| isal::scale(factors[column as usize], rows)))
    }

    /// The rows of shard `wanted` from those of as many others as there are columns: (number in the group, rows).
    ///
    /// # Errors
    /// `INVAL`: fewer or more, one twice, or of different lengths; `NOMEM`.
    pub fn restore(&self, wanted: u32, others: &[(u32, &[u8])]) -> Result<Rows> {
        let (numbers, rows): (Vec<u32>, Vec<&[u8]>) = others.iter().copied().unzip();
        self.way_to(wanted, &numbers)?.make(&rows)
    }

    /// How the rows of shard `wanted` follow from those of `others`, as many as there are columns.
    ///
    /// # Errors
    /// `INVAL`: fewer or more, or one twice.
    pub fn way_to(&self, wanted: u32, others: &[u32]) -> Result<Way> {
        let columns = self.stripes.columns as usize;
        let row = |shard: u32| {
            let from = shard as usize * columns;
            let row = self.matrix.get(from..from + columns);
            row.ok_or_else(|| Der::INVAL.err(format!("a group of {columns} columns has no shard {shard}")))
        };
        if others.len() != columns {
            let (given, text) = (others.len(), "shards to restore another from");
            return Err(Der::INVAL.err(format!("{given} {text}; it takes {columns}")));
        }
        let mut known = Vec::with_capacity(columns * columns);
        for shard in others {
            known.extend_from_slice(row(*shard)?);
        }
        let inverse = isal::invert(known, columns);
        let inverse =
            inverse.ok_or_else(|| Der::INVAL.err("a shard can't be restored from one that is given twice"))?;
        // The columns follow from what is known by the inverse, and the wanted shard from the columns by its row.
        let wanted = row(wanted)?;
        let factors: Vec<u8> = (0..columns)
            .map(|other| {
                (0..columns).fold(0, |sum, at| sum ^ isal::multiply(wanted[at], inverse[at * columns + other]))
            })
            .collect();
        Ok(Way { tables: isal::Tables::new(columns, &factors) })
    }
}

/// How the rows of one shard follow from those of certain others.
pub struct Way {
    tables: isal::Tables,
}

impl Way {
    /// Makes them; `others` in the order in which they were named.
    ///
    /// # Errors
    /// `INVAL`: fewer or more, or of different lengths; `NOMEM`.
    pub fn make(&self, others: &[&[u8]]) -> Result<Rows> {
        Ok(self.tables.apply(others)?.pop().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn stripes(class: &str, cell: u64) -> Stripes {
        Stripes::of(ObjectClass::from_name(class).unwrap(), cell).unwrap()
    }

    #[test]
    fn only_coded_classes_have_stripes() {
        assert_eq!(Stripes::of(ObjectClass::from_name("RP_2G1").unwrap(), 0), None);
        assert_eq!(stripes("EC_4P2G1", 0).records(), 4 << 16);
    }

    proptest! {
        /// Aim: the cells of an extent are its records, once and in order, and each is found again by its row.
        #[test]
        fn cells_are_found_by_their_rows(idx in 0u64..500, nr in 1u64..300, cell in 1u64..40) {
            let stripes = stripes("EC_4P2G1", cell);
            let mut at = idx;
            for found in stripes.cells(Recx { idx, nr }) {
                prop_assert_eq!(found.recx.idx, at);
                at += found.recx.nr;
                let again: Vec<Cell> = stripes.in_column(found.column, found.row..found.row + found.recx.nr).collect();
                prop_assert_eq!(again, vec![found]);
            }
            prop_assert_eq!(at, idx + nr);
            let whole = stripes.whole_rows(Recx { idx, nr });
            for column in 0..4 {
                let mut inside = stripes.in_column(column, whole.clone());
                prop_assert!(inside.all(|cell| cell.recx.idx >= idx && cell.recx.idx + cell.recx.nr <= idx + nr));
            }
        }

        /// Aim: the edges of an extent are what isn't in the stripes that it covers.
        #[test]
        fn edges_are_the_rest(idx in 0u64..100, nr in 1u64..100, cell in 1u64..12) {
            let stripes = stripes("EC_2P1G1", cell);
            let (recx, whole) = (Recx { idx, nr }, stripes.whole_rows(Recx { idx, nr }));
            let mut all: Vec<u64> = stripes.edges(recx).iter().flat_map(|it| it.idx..it.idx + it.nr).collect();
            for column in 0..2 {
                all.extend(stripes.in_column(column, whole.clone()).flat_map(|it| it.recx.idx..it.recx.idx + it.recx.nr));
            }
            all.sort_unstable();
            prop_assert!(all.into_iter().eq(idx..idx + nr));
        }

        /// Aim: every shard follows from any others that are enough, also part by part.
        #[test]
        fn any_shards_restore_any(
            class in prop::sample::select(vec!["EC_2P1G1", "EC_2P2G1", "EC_4P2G1", "EC_8P3G1", "EC_16P3G1"]),
            len in 1usize..200,
            from in 0usize..100,
            random in prop::collection::vec(any::<u8>(), 16 * 200),
            order in Just((0..19u32).collect::<Vec<_>>()).prop_shuffle(),
        ) {
            let codec = Codec::new(stripes(class, 0));
            let (columns, parity) = (codec.stripes().columns(), codec.stripes().parity());
            let mut shards: Vec<Vec<u8>> = random.chunks(len).take(columns as usize).map(<[u8]>::to_vec).collect();
            let all: Vec<&[u8]> = shards.iter().map(Vec::as_slice).collect();
            let made = codec.parity(&all).unwrap();
            shards.extend(made.into_iter().map(Vec::from));
            let count = columns + parity;
            let from = from % len;
            let mut order = order.into_iter().filter(|shard| *shard < count);
            let wanted = order.next().unwrap();
            let others: Vec<(u32, &[u8])> =
                order.take(columns as usize).map(|shard| (shard, &shards[shard as usize][from..])).collect();
            prop_assert_eq!(&codec.restore(wanted, &others).unwrap()[..], &shards[wanted as usize][from..]);
        }
    }

    /// Aim: too few, doubled, unknown or uneven shards are refused.
    #[test]
    fn bad_shards_are_refused() {
        let codec = Codec::new(stripes("EC_2P1G1", 0));
        let (long, short) = ([1u8; 4], [1u8; 3]);
        for others in
            [&[(0, &long[..])][..], &[(0, &long), (0, &long)], &[(0, &long), (3, &long)], &[(0, &long), (1, &short)]]
        {
            assert_eq!(codec.restore(2, others).unwrap_err().code(), Der::INVAL, "{others:?}");
        }
        assert_eq!(codec.restore(3, &[(0, &long), (1, &long)]).unwrap_err().code(), Der::INVAL);
        assert_eq!(codec.parity(&[&long]).unwrap_err().code(), Der::INVAL);
        assert!(codec.parity(&[&[], &[]]).unwrap()[0].is_empty());
    }
}
