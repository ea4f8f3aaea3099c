//! Default object classes of a POSIX container that is copied by its objects: they arrive with the superblock, and may not fit the new pool.

use daos_api::{ContRef, PoolRef};
use daos_common::ids::EPOCH_MAX;
use daos_common::{Der, Result, oclass};
use daos_dfs::layout::classes;
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::Dfs;

/// Checks that a clone can place each default class that its source can.
pub fn check_clone(pool: PoolRef, from: ContRef, to: ContRef) -> Result<()> {
    let Some(dfs) = mount(pool, from) else { return Ok(()) };
    let defaults = [dfs.attributes.class, dfs.attributes.dir_class, dfs.attributes.file_class, root_class(&dfs)];
    let mut usable = defaults.into_iter().filter(|class| classes::check(from, *class, dfs.redundancy).is_ok());
    match usable.find(|class| classes::check(to, *class, dfs.redundancy).is_err()) {
        None => Ok(()),
        Some(class) => Err(Der::INVAL.err(format!(
            "the destination's pool is too small for its default object class {}; choose a larger pool, or use \
             `daos filesystem copy`, which gives files new classes",
            oclass::name(class)
        ))),
    }
}

/// A warning if a restored container can't place what is created in its root. It is no error: the stream may be the only copy of the data.
pub fn restore_warning(pool: PoolRef, cont: ContRef) -> Option<String> {
    let dfs = mount(pool, cont)?;
    let class = [dfs.attributes.dir_class, dfs.attributes.file_class]
        .into_iter()
        .filter_map(|default| dfs.new_class(0, [root_class(&dfs), default]).ok())
        .find(|class| classes::check(cont, *class, dfs.redundancy).is_err())?;
    Some(format!(
        "the default object class {} doesn't fit this pool, so nothing can be created with it; before writing to the container, \
         give its directories another with `daos filesystem set-attr --oclass`",
        oclass::name(class)
    ))
}

/// `None` for other types of containers, which have no defaults, and for a damaged file system, which is copied as it is.
fn mount(pool: PoolRef, cont: ContRef) -> Option<Dfs> {
    Dfs::mount(pool, cont, libc::O_RDONLY | MODE_BALANCED as i32, EPOCH_MAX).ok()
}

fn root_class(dfs: &Dfs) -> u32 {
    dfs.root.directory().map_or(0, |root| root.class())
}
