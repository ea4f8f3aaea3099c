//! Who gets at the control plane: connections ([`serve`]), what each component may call
//! (`rights`), the record of what was done ([`Guard`]), and whether a user is who the agent says ([`credential`]).

pub mod credential;
pub mod guard;
pub(crate) mod incoming;
mod rights;

pub use guard::Guard;
pub use incoming::serve;
