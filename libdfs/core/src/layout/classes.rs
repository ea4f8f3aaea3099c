//! Checks of object classes and hints, at the time they are set for files and directories to come.
//!
//! A mount checks none: containers of earlier releases may have any. Ranks that are out count as part of the pool.

use super::hints;
use super::ids::{TYPE_DIRECTORY, TYPE_FILE, prop};
use super::superblock::{Attributes, DEFAULT_CHUNK_BYTES};
use crate::errno::Result;
use daos_api::{ContRef, PropList, generate_stored_oid};
use daos_common::oclass::{ObjectClass, Redundancy};
use daos_common::props::co;
use daos_common::{Der, ObjectId};

/// Checks that a class stores data, and tolerates as many failures as a redundancy factor says. 0 passes.
///
/// # Errors
/// `INVAL`; `NOTSUPPORTED`: a class of upstream's tests.
pub(crate) fn check_redundancy(class: u32, redundancy: u64) -> daos_common::Result<()> {
    let Some(Ok(class)) = (class != 0).then(|| ObjectClass::from_id(class)) else { return Ok(()) };
    if u64::from(class.tolerated_failures()) < redundancy {
        return Err(Der::INVAL.err(format!(
            "object class {class} survives fewer failures than the container's rd_fac, {redundancy}; choose a class such as \
             RP_{}GX, or a container with a lower rd_fac",
            redundancy + 1
        )));
    }
    if class.is_private() {
        return Err(
            Der::NOTSUPPORTED.err(format!("object class {class} is for tests and stores nothing; choose another"))
        );
    }
    Ok(())
}

/// Checks that a container with this redundancy factor can have objects of a class. 0 passes.
///
/// # Errors
/// `INVAL`: no such class, one that the pool can't place, or one below the factor; `NOTSUPPORTED`: one of upstream's tests.
pub fn check(cont: ContRef, class: u32, redundancy: u64) -> daos_common::Result<()> {
    if class == 0 {
        return Ok(());
    }
    check_redundancy(class, redundancy)?;
    // The ID tells what a registered class stands for.
    check_redundancy(generate_stored_oid(cont, ObjectId::default(), TYPE_FILE, class, 0)?.class(), redundancy)
}

/// Checks the classes and hints of a new superblock; the hint bits for directories.
///
/// # Errors
/// EINVAL, ENOTSUP: as [`check`], or malformed hints; what a query of the container gives.
pub(crate) fn check_defaults(cont: ContRef, attributes: &Attributes) -> Result<u16> {
    // It may be the pool's.
    let mut props = PropList::query(&[prop::REDUN_FAC]);
    cont.query(&mut props)?;
    let redundancy = props.number(prop::REDUN_FAC).unwrap_or(0);
    check(cont, attributes.dir_class, redundancy).map_err(|error| error.at("directories"))?;
    check(cont, attributes.file_class, redundancy).map_err(|error| error.at("files"))?;
    // Only symlinks still use the general class, and they pass over one that is too weak or erasure-coded.
    let is_erasure = ObjectClass::from_id(attributes.class).is_ok_and(ObjectClass::is_erasure);
    if !is_erasure && check_redundancy(attributes.class, redundancy).is_ok() {
        check(cont, attributes.class, redundancy)?;
    }
    if attributes.hints.is_empty() {
        return Ok(0);
    }
    let (dir_hint, file_hint) = hints::parse(&attributes.hints, redundancy)?;
    for (kind, hint) in [(TYPE_DIRECTORY, dir_hint), (TYPE_FILE, file_hint)] {
        generate_stored_oid(cont, ObjectId::default(), kind, 0, hint).map_err(|error| error.at("hints"))?;
    }
    Ok(dir_hint)
}

/// Gives [checked](check_defaults) attributes a chunk size if they have none: the default, rounded up to whole stripes of the files'
/// class. A shorter chunk would leave data shards unused, and take as much parity.
///
/// # Errors
/// What a query of the container gives.
pub(crate) fn with_chunk_size(cont: ContRef, attributes: &Attributes) -> Result<Attributes> {
    if attributes.chunk_bytes != 0 {
        return Ok(attributes.clone());
    }
    let mut props = PropList::query(&[prop::REDUN_FAC, co::EC_CELL_SZ]);
    cont.query(&mut props)?;
    let file_hint = match &attributes.hints[..] {
        "" => 0,
        text => hints::parse(text, props.number(prop::REDUN_FAC).unwrap_or(0))?.1,
    };
    let file = generate_stored_oid(cont, ObjectId::default(), TYPE_FILE, attributes.file_class, file_hint)?;
    let stripe_bytes = match (ObjectClass::from_id(file.class())?.redundancy(), props.number(co::EC_CELL_SZ)) {
        (Redundancy::Erasure { data, .. }, Some(cell_bytes @ 1..)) => u64::from(data) * cell_bytes,
        _ => 1,
    };
    Ok(Attributes { chunk_bytes: DEFAULT_CHUNK_BYTES.next_multiple_of(stripe_bytes), ..attributes.clone() })
}
