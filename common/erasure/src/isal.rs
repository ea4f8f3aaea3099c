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

// From isa-l/erasure_code.h.
unsafe extern "C" {
    fn gf_gen_cauchy1_matrix(matrix: *mut u8, rows: c_int, columns: c_int);
    fn gf_invert_matrix(matrix: *mut u8, inverse: *mut u8, size: c_int) -> c_int;
    fn gf_mul(a: u8, b: u8) -> u8;
    fn ec_init_tables(columns: c_int, rows: c_int, matrix: *mut u8, tables: *mut u8);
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

/// The bytes that were made for a shard.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    bytes: Vec<u8>,
    start: usize,
}

impl Rows {
    /// None yet, with room for `len` bytes.
    fn with_room(len: usize) -> Result<Rows> {
        let mut bytes: Vec<u8> = Vec::new();
        let reserved = bytes.try_reserve_exact(len + ALIGN_BYTES);
        reserved.map_err(|_| Der::NOMEM.err(format!("no memory for {len} bytes of a shard")))?;
        let start = bytes.as_ptr().align_offset(ALIGN_BYTES);
        bytes.resize(start, 0);
        Ok(Rows { bytes, start })
    }

    /// Adds so many zeros, and gives them.
    fn grow(&mut self, len: usize) -> &mut [u8] {
        let from = self.bytes.len();
        self.bytes.resize(from + len, 0);
        &mut self.bytes[from..]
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
}

impl Tables {
    /// Of a matrix with so many columns.
    pub(crate) fn new(columns: usize, matrix: &[u8]) -> Tables {
        let (mut matrix, rows) = (matrix.to_vec(), matrix.len() / columns);
        let mut tables = vec![0; TABLE_BYTES * matrix.len()];
        // SAFETY: the matrix has `rows` times `columns` bytes, and the tables 32 for each.
        unsafe { ec_init_tables(columns as c_int, rows as c_int, matrix.as_mut_ptr(), tables.as_mut_ptr()) };
        Tables { columns, tables }
    }

    /// Multiplies: `rows` rows from one for each column, which may go on in another one for each, and so on.
    ///
    /// # Errors
    /// `INVAL`: there are more or fewer, or they aren't equally long; `NOMEM`.
    pub(crate) fn apply(&self, data: &[&[u8]], rows: usize) -> Result<Vec<Rows>> {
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
        let mut made = (0..rows).map(|_| Rows::with_room(len)).collect::<Result<Vec<_>>>()?;
        assert!(rows * self.columns * TABLE_BYTES <= self.tables.len());
        let mut results = vec![std::ptr::null_mut(); rows];
        for (run, from) in runs.flat_map(|run| (0..run[0].len()).step_by(STEP_BYTES).map(move |from| (run, from))) {
            let step = STEP_BYTES.min(run[0].len() - from);
            for (row, result) in made.iter_mut().zip(&mut results) {
                *result = row.grow(step).as_mut_ptr();
            }
            for (column, source) in run.iter().enumerate() {
                let source = &source[from..from + step];
                // SAFETY: the tables are of at least `rows` rows of `columns`, of which `column` is one; the source has `step`
                // bytes, which are only read, and each result has as many, which nobody else holds.
                unsafe {
                    ec_encode_data_update(
                        step as c_int,
                        self.columns as c_int,
                        rows as c_int,
                        column as c_int,
                        self.tables.as_ptr().cast_mut(),
                        source.as_ptr().cast_mut(),
                        results.as_mut_ptr(),
                    );
                }
            }
        }
        Ok(made)
    }
}
