//! Which conditions an update or a fetch may carry.

use daos_common::{Der, Result, flags};

pub(crate) fn check_update_flags(flags: u64) -> Result<()> {
    let foreign = flags & (flags::COND_PUNCH | flags::COND_DKEY_FETCH | flags::COND_AKEY_FETCH);
    let mixed = flags & flags::COND_PER_AKEY != 0 && flags & (flags::COND_AKEY_UPDATE | flags::COND_AKEY_INSERT) != 0;
    if foreign != 0 || mixed {
        return Err(Der::INVAL.err(format!("conditions {flags:#x} do not go with an update")));
    }
    Ok(())
}

pub(crate) fn check_fetch_flags(flags: u64) -> Result<()> {
    let modifying = flags::COND_PUNCH
        | flags::COND_DKEY_INSERT
        | flags::COND_DKEY_UPDATE
        | flags::COND_AKEY_INSERT
        | flags::COND_AKEY_UPDATE;
    let mixed = flags & flags::COND_PER_AKEY != 0 && flags & flags::COND_AKEY_FETCH != 0;
    if flags & modifying != 0 || mixed {
        return Err(Der::INVAL.err(format!("conditions {flags:#x} do not go with a fetch")));
    }
    Ok(())
}
