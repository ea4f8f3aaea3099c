//! Iteration over a container's object table.

use daos_api::{Anchor, ObjectTable};
use daos_common::{ObjectId, Result};

/// Objects listed at once.
const LISTED: u32 = 512;

/// Visits the objects of a table.
pub fn each_object(table: &ObjectTable, mut visit: impl FnMut(ObjectId) -> Result<()>) -> Result<()> {
    let mut anchor = Anchor::default();
    while !anchor.is_eof() {
        table.list(&mut anchor, LISTED)?.into_iter().try_for_each(&mut visit)?;
    }
    Ok(())
}
