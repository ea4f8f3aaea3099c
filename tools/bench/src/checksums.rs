//! What checksums cost: operations in a container with CRC-32 and verification on the server, the default, beside the same in
//! one without.

use crate::Setting;
use crate::interleave::take;
use crate::objects::{Parts, latency, open};
use crate::report::Row;
use daos_api::{Container, PoolRef, PropList};
use daos_common::Result;
use daos_common::checksum::Kind;
use daos_common::flags::OPEN_RW;
use daos_common::props::co;

const PART_BYTES: usize = 1 << 20;
const DEPTH: usize = 8;
const PARTS: usize = 64;

/// The figures of this module.
pub fn measure(setting: &Setting, pool: PoolRef, _: &Container) -> Result<Vec<Row>> {
    let make = |kind: u64| -> Result<(String, Container)> {
        let mut props = PropList::new();
        props.set_number(co::CSUM, kind);
        let name = Container::create(pool, &mut props)?.to_string();
        let cont = Container::open(pool, &name, OPEN_RW as u32)?;
        Ok((name, cont))
    };
    let conts = [make(0)?, make(Kind::Crc32 as u64)?];
    let objects = [open(conts[0].1.as_ref(), 1)?, open(conts[1].1.as_ref(), 1)?];
    let parts = |cont: &Container| Parts::new(cont.as_ref(), 2, PART_BYTES, DEPTH);
    let mut parts = [parts(&conts[0].1)?, parts(&conts[1].1)?];
    let figures = take(setting.rounds(), |round| {
        let mut figures = [0.0; 8];
        for (at, (object, parts)) in objects.iter().zip(&mut parts).enumerate() {
            let [update, fetch] = latency(object, round)?;
            figures[at * 4..][..4].copy_from_slice(&[update, fetch, parts.write(PARTS)?, parts.read(PARTS)?]);
            parts.empty()?;
        }
        Ok(figures)
    })?;
    drop((objects, parts));
    for (name, cont) in conts {
        drop(cont);
        Container::destroy(pool, &name, true)?;
    }
    let names = ["4 KiB update", "4 KiB fetch", "1 MiB array write", "1 MiB array read"];
    let row = |at: usize| {
        let unit = if at < 2 { "µs" } else { "MiB/s" };
        Row::beside(format!("{} with checksums", names[at]), &figures[4 + at], unit, "without", &figures[at])
    };
    Ok((0..4).map(row).collect())
}
