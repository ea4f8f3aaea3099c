//! What replicas and erasure code cost: arrays of such classes beside one of class S1, on six engines or more.

use crate::Setting;
use crate::interleave::take;
use crate::objects::Parts;
use crate::report::Row;
use daos_api::{Container, Pool, PoolRef, PropList};
use daos_common::Result;
use daos_common::flags::OPEN_RW;
use daos_common::oclass::ObjectClass;
use daos_common::props::co;

const CLASSES: [&str; 3] = ["S1", "RP_2G1", "EC_4P2G1"];
const FIGURES: [&str; 3] = ["1 MiB array write, depth 8", "1 MiB array read, depth 8", "4 KiB array write, depth 32"];
const LARGE_PARTS: usize = 128;
const SMALL_PARTS: usize = 2000;
/// `DAOS_PROP_CO_REDUN_RANK`: the engines may be of one host.
const BY_RANK: u64 = 1;

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    daos_api::init()?;
    let pool = Pool::connect(&setting.pool, None, true)?;
    let series = take(setting.rounds(), |_| {
        let mut all = [0.0; CLASSES.len() * FIGURES.len()];
        for (class, figures) in CLASSES.iter().zip(all.as_chunks_mut().0) {
            *figures = of_class(pool.as_ref(), ObjectClass::from_name(class)?.id())?;
        }
        Ok(all)
    })?;
    drop(pool);
    daos_api::fini()?;
    let row = |at: usize| {
        let (class, figure) = (CLASSES[at / FIGURES.len()], at % FIGURES.len());
        Row::beside(format!("{}, {class}", FIGURES[figure]), &series[at], "MiB/s", "class S1", &series[figure])
    };
    Ok((FIGURES.len()..series.len()).map(row).collect())
}

/// MiB per second, in a container that leaves its space to the next one.
fn of_class(pool: PoolRef, class: u32) -> Result<[f64; FIGURES.len()]> {
    let mut props = PropList::new();
    props.set_number(co::REDUN_LVL, BY_RANK);
    let name = Container::create(pool, &mut props)?.to_string();
    let cont = Container::open(pool, &name, OPEN_RW as u32)?;
    let mut large = Parts::of_class(cont.as_ref(), 1, class, 1 << 20, 8)?;
    let mut small = Parts::of_class(cont.as_ref(), 2, class, 4 << 10, 32)?;
    let figures = [large.write(LARGE_PARTS)?, large.read(LARGE_PARTS)?, small.write(SMALL_PARTS)?];
    drop((large, small, cont));
    Container::destroy(pool, &name, true)?;
    Ok(figures)
}
