//! VOS beside Debian's RocksDB, which a small program measures (`tools/bench/rocksdb.c`): one thread, the same keys in the same order,
//! values of 64 B, both on the file system of `TMPDIR`. Both write a log and sync nothing. Times are those of the clock. And beside bare
//! copies of as many bytes as a value takes in VOS, to and from places as far apart.

use crate::Setting;
use crate::interleave::take;
use crate::report::{Goal, Row};
use crate::store::{Copies, Store, Value, dkey};
use daos_common::{Der, Error, Result};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Instant;

/// Keys of a round.
const KEYS: u64 = 200_000;
const VALUE_BYTES: usize = 64;

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    let program = setting.rocksdb.as_ref();
    let program = program.ok_or_else(|| Der::INVAL.err("--rocksdb must name the program that measures RocksDB"))?;
    let dir = tempfile::tempdir()?;
    let mut peer = Command::new(program)
        .arg(dir.path().join("rocksdb"))
        .arg(VALUE_BYTES.to_string())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| Error::from(error).at(program.display()))?;
    let (input, output) = (peer.stdin.take(), peer.stdout.take());
    let (mut input, output) = input.zip(output).ok_or_else(|| Der::MISC.err("a process without pipes"))?;
    let mut output = BufReader::new(output);
    let mut store = Store::new((setting.rounds() as u64 + 1) * KEYS * 700)?;
    let mut value = Value::new(VALUE_BYTES);
    let mut copies = Copies::new((setting.rounds() as u64 + 1) * KEYS);
    let [update, fetch, put, get, copy_in, copy_out] = take(setting.rounds(), |round| {
        let keys = round as u64 * KEYS..(round as u64 + 1) * KEYS;
        let started = Instant::now();
        keys.clone().try_for_each(|number| store.put(&dkey(number), &value))?;
        let update = started.elapsed().as_secs_f64();
        let started = Instant::now();
        keys.clone().try_for_each(|number| store.get(&dkey(number), &mut value))?;
        let fetch = started.elapsed().as_secs_f64();
        let mut line = String::new();
        writeln!(input, "{} {}", keys.start, keys.end)?;
        output.read_line(&mut line)?;
        let times: Vec<f64> = line.split_whitespace().flat_map(str::parse).collect();
        let [put, get] = times[..] else { return Err(Der::MISC.err(format!("the peer says {line:?}"))) };
        let (copy_in, copy_out) = (copies.put(keys.clone()), copies.get(keys));
        Ok([update, fetch, put, get, copy_in, copy_out].map(|seconds| KEYS as f64 / seconds))
    })?;
    drop(input);
    peer.wait()?;
    let goal = Goal::RatioAtLeast(3.0);
    Ok(vec![
        Row::beside("VOS update, 64 B, one thread", &update, "op/s", "RocksDB put", &put).reaching(goal),
        Row::beside("VOS update, 64 B, one thread", &update, "op/s", "memcpy of what it takes", &copy_in),
        Row::beside("VOS fetch, 64 B, one thread", &fetch, "op/s", "RocksDB get", &get).reaching(goal),
        Row::beside("VOS fetch, 64 B, one thread", &fetch, "op/s", "memcpy of what it takes", &copy_out),
    ])
}
