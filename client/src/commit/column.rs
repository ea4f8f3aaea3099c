//! Column updates (`daos_wire::tx`): a write within one cell goes to its data shard, which has the parity shards updated.

use crate::container::handle::Container;
use crate::object::route::group_of;
use crate::tx::sets::{Change, Committing, Write};
use daos_common::checksum::Sums;
use daos_common::placement::{LAYOUT_VERSION, ShardPlace};
use daos_common::{Der, Iod, IodKind, Result, UnitOid, flags};
use daos_erasure::Cell;
use daos_wire::encode_behind;
use daos_wire::tx::{TxColumnRequest, TxHeader, TxPart, TxTarget, TxWrite};

/// Room in an encoded part for all but its data.
const AROUND_DATA_BYTES: usize = 256;

/// The cell that a commit writes to, if it is one that column updates are for.
pub(super) fn cell_of(container: &Container, work: &Committing) -> Option<Cell> {
    let [Write { oid, route, change: Change::Update { iods, flags, .. } }] = &work.writes[..] else { return None };
    let [iod @ Iod { kind: IodKind::Array, size: 1.., .. }] = &iods[..] else { return None };
    let (stripes, layout) = (container.stripes(*oid).filter(|_| container.is_compact())?, &work.layouts[oid]);
    let suits = flags & flags::COND_ON_KEYS == 0
        && iod.data_bytes().is_ok_and(|bytes| bytes <= TxColumnRequest::BYTES_MAX)
        && crate::object::route::is_all_in_service(layout, *route);
    stripes.cells(*iod.recxs.first()?).next().filter(|cell| suits && iod.recxs == [cell.recx])
}

/// The request for such a commit, and its payload.
///
/// # Errors
/// `NOTSUPPORTED`: by the newest pool map it is none.
pub(super) fn request(
    container: &Container,
    work: &Committing,
    header: TxHeader,
) -> Result<(TxColumnRequest, Vec<u8>)> {
    let Write { oid, route, change } = &work.writes[0];
    let (Some(cell), Some(stripes), Change::Update { dkey, flags, iods, .. }) =
        (cell_of(container, work), container.stripes(*oid), change)
    else {
        return Err(Der::NOTSUPPORTED.err("a column update takes a group with all shards in service"));
    };
    let layout = &work.layouts[oid];
    let (columns, parity) = layout.group(group_of(layout, *route).0).split_at(stripes.columns() as usize);
    let (own, target) =
        (&columns[cell.column as usize], |place: &ShardPlace| TxTarget { rank: place.rank, target: place.index });
    let (oid, data) = (UnitOid { oid: *oid, shard: own.shard, layout: LAYOUT_VERSION }, change.memory().to_vec());
    let sums = container.scheme.map(|scheme| Sums::of(scheme, iods, &[&data])).transpose()?.map(TxWrite::Sums);
    let room = Vec::with_capacity(data.len() + AROUND_DATA_BYTES);
    let writes = sums
        .into_iter()
        .chain([TxWrite::Update { oid, dkey: dkey.clone(), flags: *flags, iods: iods.clone(), data }])
        .collect();
    let request = TxColumnRequest {
        header,
        leader: target(own),
        parity: parity.iter().map(target).collect(),
        bystanders: columns.iter().filter(|place| *place != own).map(target).collect(),
        cell_records: stripes.cell_records(),
    };
    Ok((request, encode_behind(room, &TxPart { target: target(own), reads: Vec::new(), writes })?))
}
