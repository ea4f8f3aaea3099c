//! A short write of a file across two EC cells: it becomes a column update of each.
//!
//! As one update it would read its rows of all k columns, and restart if a neighbour writes them meanwhile: k + p times its bytes for each
//! attempt, instead of 1 + p. The parts are stored in order, as those in two chunks are.

use crate::object::handle::Object;
use crate::object::route::{Route, is_all_in_service};
use crate::object::split::Akeys;
use crate::runtime::context::Context;
use daos_common::{Iod, IodKind, Recx, Result};
use daos_wire::tx::TxColumnRequest;
use smallvec::smallvec;
use std::rc::Rc;

impl Object {
    /// The two parts of an update outside any transaction, if it is better written so.
    pub(super) fn cells_to_split(&self, route: Route, flags: u64, iods: &[Iod]) -> Option<[Recx; 2]> {
        let stripes = self.codec()?.stripes();
        let [Iod { kind: IodKind::Array, size: 1, recxs, .. }] = iods else { return None };
        // The start of a chunk is taken for new, and needs no read.
        let [recx @ Recx { idx: 1.., .. }] = recxs[..] else { return None };
        if !self.may_split_write(flags) {
            return None;
        }
        let mut cells = stripes.cells(recx).map(|cell| cell.recx);
        let parts = [cells.next()?, cells.next()?];
        let fit = cells.next().is_none() && parts.iter().all(|part| part.nr <= TxColumnRequest::BYTES_MAX);
        (fit && is_all_in_service(&self.current_layout(), route)).then_some(parts)
    }

    /// Writes the parts that [`Object::cells_to_split`] has given.
    pub(super) async fn update_cells(
        &self,
        context: &Rc<Context>,
        route: Route,
        flags: u64,
        dkey: &[u8],
        akeys: Akeys,
        parts: [Recx; 2],
    ) -> Result<()> {
        for recx in parts {
            let iods = smallvec![Iod { recxs: vec![recx], ..akeys.iods[0].clone() }];
            let part =
                Akeys { iods, rooms: smallvec![recx.nr], data: akeys.data.slice(recx.idx - parts[0].idx, recx.nr) };
            self.send_update(context, route, flags, dkey, part, false).await?;
        }
        Ok(())
    }
}
