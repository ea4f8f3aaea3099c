//! Paths by which the first release published types that the Rust API uses. The protocol itself is in the crate `daos-wire`.

pub use crate::types::keys::Keys;

/// See [`crate::props`] and [`crate::types::label`].
pub mod pool {
    pub use crate::props::{Prop, PropValue};
    pub use crate::types::label::ContName;
}
