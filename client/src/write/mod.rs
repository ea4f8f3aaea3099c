//! Update and punch: sent directly, added to a transaction, or made one.

mod column_updates;
pub(crate) mod framed;
pub mod punch;
pub(crate) mod punched;
pub(crate) mod split;
pub mod update;
