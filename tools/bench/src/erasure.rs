//! Making parity, in bytes of data per second, beside copying the data.

use crate::Setting;
use crate::interleave::take;
use crate::limits::memcpy;
use crate::report::{Goal, Row};
use daos_common::oclass::ObjectClass;
use daos_common::{Der, Result};
use daos_erasure::{Codec, Stripes};
use std::hint::black_box;
use std::time::Instant;

/// Data that is coded at once.
const BYTES: usize = 1 << 20;
const TIMES: usize = 256;

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    let codec = |name: &str| -> Result<Codec> {
        let stripes = Stripes::of(ObjectClass::from_name(name)?, 0);
        Ok(Codec::new(stripes.ok_or_else(|| Der::INVAL.err(format!("{name} has no parity")))?))
    };
    let (four, eight) = (codec("EC_4P2G1")?, codec("EC_8P2G1")?);
    let [copy, four, eight] = take(setting.rounds(), |_| Ok([memcpy(BYTES), encode(&four)?, encode(&eight)?]))?;
    let row = |name, series| Row::beside(name, series, "MiB/s", "memcpy", &copy).reaching(Goal::RatioAtLeast(0.4));
    Ok(vec![row("erasure encode 4+2", &four), row("erasure encode 8+2", &eight)])
}

/// MiB of data per second.
fn encode(codec: &Codec) -> Result<f64> {
    let data = vec![7u8; BYTES];
    let columns: Vec<&[u8]> = data.chunks(BYTES / codec.stripes().columns() as usize).collect();
    let started = Instant::now();
    for _ in 0..TIMES {
        black_box(codec.parity(black_box(&columns))?);
    }
    Ok((TIMES * BYTES) as f64 / (1 << 20) as f64 / started.elapsed().as_secs_f64())
}
