//! What a container remembers of the streams that it has received: which of its snapshots are copies, and a receive that has not ended.
//!
//! It is one hidden attribute in [`daos_common::stored`] encoding, so each change of it is atomic. It is never sent.

use crate::container::handle::Container;
use crate::runtime::context::Context;
use daos_common::props::Prop;
use daos_common::{Der, Epoch, Result, stored};
use daos_wire::pool::AttrAction;
use daos_wire::stream::{Position, Snapshot, SnapshotId, Subject};
use serde::{Deserialize, Serialize};
use std::rc::Rc;
use uuid::Uuid;

/// Name of the attribute; it begins with [`crate::container::class::HIDDEN_PREFIX`].
pub(super) const ATTRIBUTE: &str = "\u{1}daos.received";

/// Its version, which has parted from that of other records.
const VERSION: u8 = 16;

/// The attribute's value.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    /// Epochs of received snapshots, ascending, and what each is a copy of.
    pub(super) copies: Vec<(Epoch, SnapshotId)>,
    /// The snapshot that was received last, and a hash of the attributes that came with it.
    pub(super) attributes: Option<(Epoch, u64)>,
    /// Properties that the receiver has chosen; streams don't change them.
    pub(super) overrides: Vec<Prop>,
    pub(super) unfinished: Option<Unfinished>,
    /// What the last stream had for the properties that can change. Since version 16; older readers pass over at most 64 bytes.
    pub(super) received_props: Vec<PropDigest>,
}

/// Stands for the value of a property.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct PropDigest {
    pub(super) number: u32,
    pub(super) hash: [u8; 8],
}

/// A receive that has begun.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Unfinished {
    pub(super) subject: Subject,
    /// Epoch of the base here; 0: the stream is whole.
    pub(super) base: Epoch,
    /// What has arrived is kept after a failure.
    pub(super) is_resumable: bool,
    pub(super) checkpoint: Option<Checkpoint>,
}

/// A snapshot that holds exactly what a stream has brought up to a position.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) epoch: Epoch,
    /// [`daos_wire::stream::Begin::id`].
    pub(super) stream: Uuid,
    pub(super) position: Position,
}

impl Ledger {
    fn decode(bytes: &[u8]) -> Result<Ledger> {
        stored::decode_as::<_, ()>(VERSION.into(), bytes)
    }

    fn encode(&self) -> Result<Vec<u8>> {
        let mut bytes = stored::encode(self)?;
        bytes[0] = VERSION;
        Ok(bytes)
    }

    /// That of a container; empty if it has received nothing.
    ///
    /// # Errors
    /// `DF_INVAL`; as [`Container::attributes`].
    pub(super) async fn load(context: &Rc<Context>, container: &Container) -> Result<Ledger> {
        match container.raw_attributes(context, AttrAction::Get(vec![ATTRIBUTE.to_owned()])).await {
            Ok(reply) => Ledger::decode(reply.values.first().map_or(&[], Vec::as_slice)),
            Err(error) if error.code() == Der::NONEXIST => Ok(Ledger::default()),
            Err(error) => Err(error),
        }
    }

    /// Makes it durable.
    ///
    /// # Errors
    /// As [`Container::attributes`].
    pub(super) async fn save(&self, context: &Rc<Context>, container: &Container) -> Result<()> {
        let action = AttrAction::Set(vec![(ATTRIBUTE.to_owned(), self.encode()?)]);
        container.raw_attributes(context, action).await.map(drop)
    }

    /// The container's snapshots by their epochs in it, oldest first.
    ///
    /// # Errors
    /// As [`Container::list_snapshots`].
    pub(super) async fn snapshots(
        &self,
        context: &Rc<Context>,
        container: &Container,
    ) -> Result<Vec<(Epoch, Snapshot)>> {
        let listed = container.list_snapshots(context).await?.into_iter().map(|entry| {
            let copy = self.copies.binary_search_by_key(&entry.epoch, |copy| copy.0);
            let id = copy.map_or(SnapshotId { cont: container.uuid, epoch: entry.epoch }, |at| self.copies[at].1);
            (entry.epoch, Snapshot { id, name: entry.name })
        });
        Ok(listed.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::container::class::HIDDEN_PREFIX;

    /// Aim: a ledger as it was first stored is read, and users don't see it.
    #[test]
    fn first_stored_form() {
        let uuid = |byte: u8| [&[16][..], &[byte; 16]].concat();
        let (id, subject) = ([uuid(1), vec![9]].concat(), [uuid(2), uuid(1), vec![11, 0]].concat());
        let bytes = [&[15, 1, 5][..], &id, &[1, 5, 77, 0, 1], &subject, &[5, 1, 1, 6], &uuid(3), &[2]].concat();
        let [one, source, stream] = [1, 2, 3].map(|byte| Uuid::from_bytes([byte; 16]));
        let subject = Subject { source, snapshot: SnapshotId { cont: one, epoch: 11 }, base: None };
        let checkpoint = Some(Checkpoint { epoch: 6, stream, position: Position::End });
        let expected = Ledger {
            copies: vec![(5, SnapshotId { cont: one, epoch: 9 })],
            attributes: Some((5, 77)),
            overrides: Vec::new(),
            unfinished: Some(Unfinished { subject, base: 5, is_resumable: true, checkpoint }),
            received_props: Vec::new(),
        };
        assert_eq!(Ledger::decode(&bytes).unwrap(), expected);
        assert!(ATTRIBUTE.starts_with(HIDDEN_PREFIX));
    }

    /// Aim: version 16 is stored like this, and a client of release 0.2 reads it with a digest for every property.
    #[test]
    fn second_stored_form() {
        let with = |numbers: &[u32]| Ledger {
            received_props: numbers.iter().map(|&number| PropDigest { number, hash: [7; 8] }).collect(),
            ..Ledger::default()
        };
        assert_eq!(Ledger::decode(&[16, 0, 0, 0, 0, 1, 5, 7, 7, 7, 7, 7, 7, 7, 7]).unwrap(), with(&[5]));
        type Released = (Vec<(Epoch, SnapshotId)>, Option<(Epoch, u64)>, Vec<Prop>, Option<Unfinished>);
        let bytes = with(&super::super::three_way::DECIDED).encode().unwrap();
        assert_eq!(stored::decode_as::<Released, ()>(15, &bytes).unwrap(), Released::default());
    }
}
