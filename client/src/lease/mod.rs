//! The holder's side of leases (`daos_wire::lease`): asking for them, and giving them back when they are recalled.

pub(crate) mod acquire;
mod recall;
