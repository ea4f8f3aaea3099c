//! The spelling of a container's owners.
//!
//! Engines store and tell a creator with a domain as its credential has it, `name@domain@`: gateways of release 0.3 compare that literally.

use daos_common::acl;
use daos_common::props::{Prop, PropValue, co};

/// Gives the owners among these properties the spelling that ACLs have.
pub(crate) fn canonicalize(props: &mut [Prop]) {
    for prop in props.iter_mut().filter(|prop| [co::OWNER, co::OWNER_GROUP].contains(&prop.number)) {
        if let PropValue::Text(name) = &mut prop.value {
            name.truncate(acl::canonical(name).len());
        }
    }
}
