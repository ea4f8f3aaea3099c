//! Updates outside a transaction, in a container with frames ([`crate::commit::frames`]).
//!
//! One that needs no old block is sent like any other. Else it is a transaction that has read those blocks, and starts over if one has
//! changed. A large update is split before it is encoded, so no frame is ever written in part.

use crate::commit::frames;
use crate::commit::send::commit_with_parity;
use crate::frame::block::{BLOCK_BYTES, Geometry};
use crate::frame::format::OVERHEAD_BYTES;
use crate::object::handle::Object;
use crate::object::route::Route;
use crate::object::split::{Akeys, Limits};
use crate::read::fetch::DAMAGED_MAX;
use crate::runtime::context::Context;
use crate::tx::sets::{Change, Committing, Data, Write};
use crate::tx::transaction::{RESTARTS_MAX, pause_before};
use crate::write::split::SplitUpdate;
use daos_common::{Der, Iod, IodKind, Result, flags};
use daos_erasure::Ranges;
use std::rc::Rc;
use uuid::Uuid;

/// An update of one dkey whose values are stored in frames.
pub(crate) struct FramedUpdate<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) route: Route,
    pub(crate) flags: u64,
    pub(crate) dkey: &'a [u8],
}

impl FramedUpdate<'_> {
    /// # Errors
    /// As [`Object::update`] and [`frames::encode`]; `TX_BUSY`: others change the same block all the time.
    pub(crate) async fn run(&self, akeys: Akeys) -> Result<()> {
        let FramedUpdate { object, context, route, flags, dkey } = *self;
        let limits = Limits::of_transaction(object, &akeys.iods)?;
        let (recxs, bytes) =
            akeys.iods.iter().map(stored_size_max).fold((0, 0), |all, own| (all.0 + own.0, all.1 + own.1));
        let is_one_value = matches!(&akeys.iods[..], [Iod { kind: IodKind::Single, .. }]);
        if is_one_value || limits.allow(2 * akeys.iods.len(), recxs, bytes) {
            return self.update_frames(akeys).await;
        }
        if flags & flags::COND_ON_KEYS != 0 {
            return SplitUpdate { object, context, route, flags }.run_as_transaction(dkey, akeys).await;
        }
        for piece in limits.before_framing(BLOCK_BYTES).cut(&akeys) {
            self.update_frames(piece.akeys).await?;
        }
        Ok(())
    }

    /// Encodes and sends an update whose frames fit one request.
    async fn update_frames(&self, akeys: Akeys) -> Result<()> {
        let FramedUpdate { object, context, route, flags, dkey } = *self;
        let (container, mut damaged) = (object.container(), 0);
        for restarts in 1..=RESTARTS_MAX {
            let (iods, data) = (akeys.iods.clone(), Data::Borrowed(akeys.data.clone()));
            let write =
                Write { oid: object.oid(), route, change: Change::Update { dkey: dkey.into(), flags, iods, data } };
            let mut work = Committing::of_object(object, vec![write]);
            let attempt = async {
                let _frames = frames::encode(context, container, &mut work).await?;
                if let ([], [Write { change: change @ Change::Update { iods, .. }, .. }]) =
                    (&work.reads[..], &work.writes[..])
                {
                    let rooms = iods.iter().map(Iod::data_bytes).collect::<Result<_>>()?;
                    let stored = Akeys { iods: iods.clone(), rooms, data: change.memory() };
                    let is_one_target = Limits::of_updates(object, route, iods)?.is_one_target;
                    return object.send_update(context, route, flags, dkey, stored, is_one_target).await;
                }
                container.see_epoch(commit_with_parity(context, container, &mut work).await?);
                Ok(())
            };
            match attempt.await {
                Err(error) if error.code() == Der::TX_RESTART => {}
                Err(error) if error.code() == Der::CSUM && !work.reads.is_empty() && damaged < DAMAGED_MAX => {
                    damaged += 1
                }
                outcome => return outcome,
            }
            context.runtime().sleep(pause_before(restarts as u32, Uuid::new_v4().as_u64_pair().0)).await;
        }
        Err(Der::TX_BUSY.err(format!("object {}: others change the same block all the time", object.oid())))
    }
}

/// Most extents and bytes of a descriptor's stored form.
fn stored_size_max(iod: &Iod) -> (usize, u64) {
    let Some(geometry) = Geometry::of(iod.size).filter(|_| iod.kind == IodKind::Array) else {
        // A punch rewrites the blocks at both ends of each extent.
        let ends = 2 * iod.recxs.len();
        return (3 * ends, iod.size + OVERHEAD_BYTES + ends as u64 * (BLOCK_BYTES + BLOCK_BYTES / 4));
    };
    let mut blocks = Ranges::default();
    iod.recxs.iter().map(|recx| geometry.blocks_of(*recx)).for_each(|own| blocks.add(own.start, own.end));
    let blocks: u64 = blocks.settle().iter().map(|run| run.end - run.start).sum();
    (2 * blocks as usize, blocks * geometry.slot_bytes())
}
