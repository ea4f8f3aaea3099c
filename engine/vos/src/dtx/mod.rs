//! One target's part of distributed transactions (DTX).

pub(crate) mod apply;
pub(crate) mod conflicts;
pub(crate) mod entries;
pub(crate) mod out_of_line;
pub(crate) mod precheck;
pub(crate) mod precondition;
pub(crate) mod record;
pub(crate) mod table;
