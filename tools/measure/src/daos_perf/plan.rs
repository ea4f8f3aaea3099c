//! The tests that `-R` names: `U;p F;i=5;p V`.

use daos_common::size::parse_size;
use daos_common::{Der, Result};

/// What a test does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Update,
    Fetch,
    /// Fetches, and compares with what an update writes.
    Verify,
    /// Makes and lists the table of objects.
    ObjectTable,
}

/// A test with its parameters.
pub struct Test {
    pub action: Action,
    /// Whether its figures are printed.
    pub is_timed: bool,
    pub iterations: u64,
    /// Whether each iteration has dkeys of its own.
    pub has_new_keys: bool,
    /// Where in each stride its bytes begin.
    pub offset: u64,
    /// Bytes of each request.
    pub bytes: u64,
}

impl Test {
    pub fn title(&self) -> &'static str {
        match self.action {
            Action::Update => "UPDATE",
            Action::Fetch => "FETCH",
            Action::Verify => "VERIFY",
            Action::ObjectTable => "OIT",
        }
    }
}

/// Reads the tests, for values or strides of so many bytes.
pub fn parse(text: &str, stride_bytes: u64) -> Result<Vec<Test>> {
    let test = |word: &str| parse_test(word, stride_bytes).map_err(|error| error.at(format!("-R {word}")));
    text.split_whitespace().map(test).collect()
}

fn parse_test(word: &str, stride_bytes: u64) -> Result<Test> {
    let mut parts = word.split(';');
    let action = match parts.next() {
        Some("U") => Action::Update,
        Some("F") => Action::Fetch,
        Some("V") => Action::Verify,
        Some("O") => Action::ObjectTable,
        _ => return Err(Der::INVAL.err("the tests are U, F, V and O")),
    };
    let (mut test, mut bytes) =
        (Test { action, is_timed: false, iterations: 1, has_new_keys: false, offset: 0, bytes: 0 }, None);
    for part in parts {
        match part.split_once('=') {
            None if part == "p" => test.is_timed = true,
            None if part == "k" => test.has_new_keys = true,
            Some(("i", text)) => test.iterations = count(text).map_err(|error| Der::INVAL.err(error))?,
            Some(("o", text)) => test.offset = size(text)?,
            Some(("s", text)) => bytes = Some(size(text)?),
            _ => return Err(Der::INVAL.err("the parameters are p, k, i=N, o=N and s=N")),
        }
    }
    test.bytes = bytes.unwrap_or(stride_bytes.saturating_sub(test.offset));
    if test.bytes == 0 || test.offset.saturating_add(test.bytes) > stride_bytes {
        return Err(Der::INVAL.err(format!("offset and size must lie within the {stride_bytes} bytes of -s")));
    }
    Ok(test)
}

/// A number above 0, with `k` for a thousand or `m` for a million.
pub fn count(text: &str) -> Result<u64, String> {
    let (digits, factor) = [('k', 1000), ('m', 1_000_000)]
        .into_iter()
        .find_map(|(letter, factor)| Some((text.strip_suffix(letter)?, factor)))
        .unwrap_or((text, 1));
    let number = digits.parse::<u64>().ok().and_then(|number| number.checked_mul(factor));
    number.filter(|number| *number > 0).ok_or_else(|| format!("{text:?} is no count such as 16, 4k or 1m"))
}

/// Bytes; `K`, `M` and `G` are powers of 1024.
pub fn size(text: &str) -> Result<u64> {
    if text.ends_with(['K', 'M', 'G']) { parse_size(&format!("{text}iB")) } else { parse_size(text) }
}
