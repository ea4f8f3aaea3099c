//! Unlink without a lookup: the leader completes a transaction that removes a directory entry with the punch of the file's head.
//!
//! The client's precondition on the entry is a pattern, which no inode equals. If the inode matches it, the leader puts the inode in its
//! place. Otherwise the transaction is refused like any other, with the inode. So a resend needs no special care.

use super::conditions::Files;
use daos_common::{Epoch, ObjectId, Result, UnitOid, flags, head};
use daos_wire as wire;
use daos_wire::direct::encode_parts;
use daos_wire::place::Place;
use daos_wire::tx::{Peek, Precondition, ReadScope, TxPart, TxPartPlace, TxRead, TxWrite, Unlink, split_parts};

impl Files<'_> {
    /// The completed parts, encoded; `None` if the entry doesn't match, or its file isn't in a head beside it.
    ///
    /// # Errors
    /// `PROTO`; what VOS says.
    pub(crate) fn complete_unlink(
        &self,
        unlink: &Unlink,
        places: &[TxPartPlace],
        payload: &[u8],
    ) -> Result<Option<(Vec<TxPartPlace>, Vec<u8>)>> {
        let decoded = split_parts(places, payload)?.into_iter().map(|(_, encoded)| wire::decode(encoded));
        let mut parts = decoded.collect::<Result<Vec<TxPart>>>()?;
        let entry = parts.first().and_then(|own| own.reads.first());
        let Some((inode, head)) = entry.map_or(Ok(None), |entry| self.matching(unlink, entry))? else {
            return Ok(None);
        };
        for part in &mut parts {
            for read in &mut part.reads {
                if let ReadScope::Presumed { precondition: Precondition::Begins { bytes, .. }, .. } = &mut read.scope {
                    bytes.clone_from(&inode);
                }
            }
            for at in 0..part.writes.len() {
                let TxWrite::Punch { oid, .. } = part.writes[at] else { continue };
                // A shard that is being rebuilt checks nothing.
                let flags = if part.reads.iter().any(|read| read.oid == oid) { flags::IN_HEAD } else { 0 };
                part.writes.push(TxWrite::Punch {
                    oid: UnitOid { oid: head, ..oid },
                    dkeys: Vec::new(),
                    akeys: Vec::new(),
                    flags,
                });
            }
        }
        Ok(Some(encode_parts(parts.into_iter().zip(places).map(|(part, place)| (part, place.groups.clone())))))
    }

    /// The inode of an entry, and the head of its file.
    fn matching(&self, unlink: &Unlink, TxRead { oid, scope }: &TxRead) -> Result<Option<(Vec<u8>, ObjectId)>> {
        let ReadScope::Presumed { dkey, precondition: Precondition::Begins { akey, bytes, .. } } = scope else {
            return Ok(None);
        };
        let peek = Peek { akey: akey.clone(), bytes: bytes.len() as u64 };
        let Some(inode) = self.vos.peek(*oid, dkey, &peek)? else { return Ok(None) };
        let matches = inode.iter().zip(&unlink.mask).map(|(byte, mask)| byte & mask).eq(bytes.iter().copied());
        let file = head::named_by(&inode).filter(|file| matches && !unlink.except.contains(file));
        let Some(head) = file.and_then(head::of).filter(|head| head::is_beside(*head, oid.oid)) else {
            return Ok(None);
        };
        Ok((self.place(UnitOid { oid: head, ..*oid }, Epoch::MAX)? == Place::Head).then_some((inode, head)))
    }
}
