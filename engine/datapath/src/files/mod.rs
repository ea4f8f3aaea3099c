//! The layout of files, as far as targets take part in it: heads (`daos_common::head`) and reach (`daos_common::reach`).

pub(crate) mod conditions;
pub(crate) mod crowding;
mod place;
pub(crate) mod registration;
pub(crate) mod unlink;
