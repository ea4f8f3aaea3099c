//! The parts of ISA-L that are used: matrices over GF(2^8), and their products with long rows of bytes.

use daos_common::{Der, Result};
use std::ffi::c_int;

/// Bytes that a factor is expanded to.
const TABLE_BYTES: usize = 32;
/// Bytes of a row that are multiplied at a time: results stay in the first cache while column after column is added to them.
/// For eight and more columns that is up to twice as fast as ISA-L's way over whole rows, which reads all columns side by side.
const STEP_BYTES: usize = 4 << 10;
/// Results begin at a multiple of this: stores across such borders take a fifth of the speed.
const ALIGN_BYTES: usize = 64;
/// A processor takes addresses that differ by a multiple of this for the same one at first: a load waits for a store to the other.
/// Results that lie a little behind the columns or each other, counted so, take up to twice as long.
const ALIAS_BYTES: usize = 4 << 10;

// From isa-l/erasure_code.h.
unsafe extern "C" {
    fn gf_gen_cauchy1_matrix(matrix: *mut u8, rows: c_int, columns: c_int);
    fn gf_invert_matrix(matrix: *mut u8, inverse: *mut u8, size: c_int) -> c_int;
    fn gf_mul(a: u8, b: u8) -> u8;
    fn ec_init_tables(columns: c_int, rows: c_int, matrix: *mut u8, tables: *mut u8);
    fn ec_encode_data(
        len: c_int,
        columns: c_int,
        rows: c_int,
        tables: *mut u8,
        data: *mut *mut u8,
        coding: *mut *mut u8,
    );
    fn ec_encode_data_update(
        len: c_int,
        columns: c_int,
        rows: c_int,
        column: c_int,
        tables: *mut u8,
        data: *mut u8,
        coding: *mut *mut u8,
    );
}

/// The matrix of a code: a row for each shard, those of the columns first.
pub(crate) fn cauchy(rows: usize, columns: usize) -> Vec<u8> {
    let mut matrix = vec![0; rows * columns];
    // SAFETY: it writes `rows` times `columns` bytes, which the matrix has.
    unsafe { gf_gen_cauchy1_matrix(matrix.as_mut_ptr(), rows as c_int, columns as c_int) };
    matrix
}

/// The inverse of a square matrix; `None`: it has none.
pub(crate) fn invert(mut matrix: Vec<u8>, size: usize) -> Option<Vec<u8>> {
    assert_eq!(matrix.len(), size * size);
    let mut inverse = vec![0; size * size];
    // SAFETY: both have `size` times `size` bytes, and are ours.
    let singular = unsafe { gf_invert_matrix(matrix.as_mut_ptr(), inverse.as_mut_ptr(), size as c_int) };
    (singular == 0).then_some(inverse)
}

/// The product of two numbers.
pub(crate) fn multiply(a: u8, b: u8) -> u8 {
    // SAFETY: it takes and gives numbers.
    unsafe { gf_mul(a, b) }
}

/// The product of a number and a row of bytes.
pub(crate) fn scale(mut factor: u8, row: &[u8]) -> Vec<u8> {
    let (mut table, mut made) = ([0; TABLE_BYTES], Vec::with_capacity(row.len()));
    // SAFETY: the table is that of one factor. Each piece is only read, and fills as many bytes of the result's spare capacity.
    unsafe {
        ec_init_tables(1, 1, &mut factor, table.as_mut_ptr());
        for piece in row.chunks(STEP_BYTES) {
            let (mut source, mut result) = (piece.as_ptr().cast_mut(), made.spare_capacity_mut().as_mut_ptr().cast());
            ec_encode_data(piece.len() as c_int, 1, 1, table.as_mut_ptr(), &mut source, &mut result);
            made.set_len(made.len() + piece.len());
        }
    }
    made
}

/// Adds one row of bytes to another, as far as both go. In this field that is XOR.
pub fn add(sum: &mut [u8], addend: &[u8]) {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") {
        // SAFETY: the processor has the feature.
        return unsafe { add_with_avx2(sum, addend) };
    }
    add_bytes(sum, addend);
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn add_with_avx2(sum: &mut [u8], addend: &[u8]) {
    add_bytes(sum, addend);
}

#[inline(always)]
fn add_bytes(sum: &mut [u8], addend: &[u8]) {
    sum.iter_mut().zip(addend).for_each(|(byte, other)| *byte ^= other);
}

/// The bytes that were made for a shard.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    bytes: Vec<u8>,
    start: usize,
}

impl Rows {
    /// None yet, with room for `len` bytes, in step with the column that begins at the address `beside`.
    fn with_room(len: usize, beside: usize) -> Result<Rows> {
        let period = if len < ALIAS_BYTES { ALIGN_BYTES } else { ALIAS_BYTES };
        let mut bytes: Vec<u8> = Vec::new();
        let reserved = bytes.try_reserve_exact(len + period);
        reserved.map_err(|_| Der::NOMEM.err(format!("no memory for {len} bytes of a shard")))?;
        let start = (beside - beside % ALIGN_BYTES).wrapping_sub(bytes.as_ptr().addr()) % period;
        bytes.resize(start, 0);
        Ok(Rows { bytes, start })
    }
}

impl From<Rows> for Vec<u8> {
    fn from(mut rows: Rows) -> Vec<u8> {
        rows.bytes.drain(..rows.start);
        rows.bytes
    }
}

impl std::ops::Deref for Rows {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}

/// A matrix made ready to be multiplied with rows.
pub(crate) struct Tables {
    columns: usize,
    tables: Vec<u8>,
    /// Those of the first column alone. Its products begin the results, which so need no zeros.
    first: Vec<u8>,
}

/// The tables of a matrix with so many columns.
fn expand(columns: usize, mut matrix: Vec<u8>) -> Vec<u8> {
    let (rows, mut tables) = (matrix.len() / columns, vec![0; TABLE_BYTES * matrix.len()]);
    // SAFETY: the matrix has `rows` times `columns` bytes, and the tables 32 for each.
    unsafe { ec_init_tables(columns as c_int, rows as c_int, matrix.as_mut_ptr(), tables.as_mut_ptr()) };
    tables
}

impl Tables {
    /// Of a matrix with so many columns.
    pub(crate) fn new(columns: usize, matrix: &[u8]) -> Tables {
        let first = expand(1, matrix.iter().copied().step_by(columns).collect());
        Tables { columns, tables: expand(columns, matrix.to_vec()), first }
    }

    /// Multiplies: a row for each of the matrix from one for each column, which may go on in another one for each, and so on.
    ///
    /// # Errors
    /// `INVAL`: there are more or fewer, or they aren't equally long; `NOMEM`.
    pub(crate) fn apply(&self, data: &[&[u8]]) -> Result<Vec<Rows>> {
        let runs = data.chunks(self.columns);
        let is_whole = |run: &[&[u8]]| run.len() == self.columns && run.iter().all(|row| row.len() == run[0].len());
        if !runs.clone().all(is_whole) {
            return Err(Der::INVAL.err(format!(
                "{} rows of a code of {}, or of different lengths",
                data.len(),
                self.columns
            )));
        }
        let len = runs.clone().map(|run| run[0].len()).sum();
        let (rows, beside) = (self.first.len() / TABLE_BYTES, data.first().map_or(0, |column| column.as_ptr().addr()));
        let mut made = (0..rows).map(|_| Rows::with_room(len, beside)).collect::<Result<Vec<_>>>()?;
        let mut results = vec![std::ptr::null_mut(); rows];
        for (run, from) in runs.flat_map(|run| (0..run[0].len()).step_by(STEP_BYTES).map(move |from| (run, from))) {
            let step = STEP_BYTES.min(run[0].len() - from);
            for (row, result) in made.iter_mut().zip(&mut results) {
                *result = row.bytes.spare_capacity_mut()[..step].as_mut_ptr().cast();
            }
            let source = |column: usize| run[column][from..from + step].as_ptr().cast_mut();
            let (len, columns, rows) = (step as c_int, self.columns as c_int, rows as c_int);
            let (first, tables) = (self.first.as_ptr().cast_mut(), self.tables.as_ptr().cast_mut());
            // SAFETY: the tables are of `rows` rows, of one column and of `columns`. They are only read, as are the `step` bytes
            // of each source. Each result is room for as many behind its row, which the first call fills.
            unsafe {
                ec_encode_data(len, 1, rows, first, &mut source(0), results.as_mut_ptr());
                for column in 1..self.columns {
                    ec_encode_data_update(
                        len,
                        columns,
                        rows,
                        column as c_int,
                        tables,
                        source(column),
                        results.as_mut_ptr(),
                    );
                }
                made.iter_mut().for_each(|row| row.bytes.set_len(row.bytes.len() + step));
            }
        }
        Ok(made)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Aim: results are the sums of products byte by byte, over several steps and wherever the columns begin; long ones are in
        /// step with the first column.
        #[test]
        fn as_byte_by_byte(columns in 1usize..9, rows in 1usize..4, len in prop_oneof![0usize..130, 4000usize..8300], from in 0usize..4096) {
            let matrix = &cauchy(columns + rows, columns)[columns * columns..];
            let bytes: Vec<u8> = (0..from + columns * len).map(|at| (at * at / 7) as u8).collect();
            let data: Vec<&[u8]> = (0..columns).map(|column| &bytes[from + column * len..][..len]).collect();
            let made = Tables::new(columns, matrix).apply(&data).unwrap();
            prop_assert_eq!(made.len(), rows);
            for (row, factors) in made.iter().zip(matrix.chunks(columns)) {
                let sum = |at: usize| factors.iter().zip(&data).fold(0, |sum, (factor, column)| sum ^ multiply(*factor, column[at]));
                prop_assert!(row.iter().copied().eq((0..len).map(sum)));
                let mut by_columns = vec![0; len];
                factors.iter().zip(&data).for_each(|(factor, column)| add(&mut by_columns, &scale(*factor, column)));
                prop_assert_eq!(&by_columns[..], &row[..]);
                let behind = data[0].as_ptr().addr().wrapping_sub(row.as_ptr().addr()) % ALIAS_BYTES;
                prop_assert!(row.as_ptr().addr() % ALIGN_BYTES == 0 && (len < ALIAS_BYTES || behind < ALIGN_BYTES));
            }
        }
    }
}
