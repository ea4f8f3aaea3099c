//! Three-way merge of a stream's properties into its destination.
//!
//! Properties have no versions, and a stream may be older than what was decided at the destination. So a property follows the streams
//! only while it has the value that the last one had. It follows again once both sides agree.

use super::ledger::{Ledger, PropDigest};
use daos_common::data_format::DataFormat;
use daos_common::hash::murmur64;
use daos_common::props::{self, Prop, PropValue, co};

/// The properties that a stream brings and that people change. The others that it can change belong to its objects.
pub(super) const DECIDED: [u32; 4] = [co::ACL, co::OWNER_GROUP, co::SNAPSHOT_MAX, co::DATA_FORMAT];

/// Of a wrapped key, the name of its master key counts: each wrapping has other bytes.
fn digest(prop: &Prop) -> PropDigest {
    let master = |text| Some(DataFormat::parse(text).ok()?.key?.master);
    let hash = match &prop.value {
        PropValue::Text(text) if prop.number == co::DATA_FORMAT => {
            murmur64(master(text).unwrap_or_default().as_bytes(), 0)
        }
        PropValue::Text(text) => murmur64(text.as_bytes(), 0),
        PropValue::Bytes(bytes) => murmur64(bytes, 0),
        PropValue::Number(number) => *number,
    };
    PropDigest { number: prop.number, hash: hash.to_le_bytes() }
}

/// The outcome of a merge.
pub(super) struct Merged {
    /// What the destination is to have.
    pub(super) taken: Vec<Prop>,
    /// For [`Ledger::received_props`].
    pub(super) received: Vec<PropDigest>,
}

impl Merged {
    /// For a new container, which takes all.
    pub(super) fn whole(stream: Vec<Prop>) -> Merged {
        let received = stream.iter().filter(|prop| DECIDED.contains(&prop.number)).map(digest).collect();
        Merged { taken: stream, received }
    }
}

/// A container that receives an incremental stream.
pub(super) struct Existing<'a> {
    pub(super) props: &'a [Prop],
    pub(super) ledger: &'a Ledger,
    /// What the receiver asks for with this stream.
    pub(super) chosen: &'a [Prop],
    /// Whether this host has the master key of a data format.
    pub(super) has_key: &'a dyn Fn(&Prop) -> bool,
}

impl Existing<'_> {
    /// Decides on each of a stream's properties.
    pub(super) fn merge(&self, stream: Vec<Prop>) -> Merged {
        // A sender that may not read the ACL leaves it out.
        let is_left_out = |it: &PropDigest| props::get(&stream, it.number).is_none();
        let received = self.ledger.received_props.iter().copied().filter(is_left_out).collect();
        let mut merged = Merged { taken: Vec::new(), received };
        for new in stream {
            let Some(old) = self.props.iter().find(|old| old.number == new.number && DECIDED.contains(&new.number))
            else {
                merged.taken.push(new);
                continue;
            };
            let follows = self.chosen.contains(&new) || self.follows(old);
            let keys = (new.number == co::DATA_FORMAT && *old != new).then(|| [old, &new].map(self.has_key));
            let is_taken = match keys {
                Some([opens, would_open]) if opens != would_open => would_open,
                _ => follows,
            };
            // A master key that this host lacks today is tried again with the next stream.
            merged.received.push(digest(if follows && !is_taken { old } else { &new }));
            merged.taken.extend(is_taken.then_some(new));
        }
        merged
    }

    fn follows(&self, prop: &Prop) -> bool {
        match self.ledger.received_props.as_slice() {
            // Copies that release 0.2 has made always followed. An original has its own values.
            [] => !self.ledger.copies.is_empty(),
            received => received.contains(&digest(prop)),
        }
    }
}
