//! Column updates (`daos_wire::tx`): a write within one cell goes to its data shard, which has the parity shards updated.

use crate::container::handle::Container;
use crate::object::route::{group_of, is_all_in_service};
use crate::tx::sets::{Change, Committing, Write};
use daos_common::checksum::Sums;
use daos_common::placement::{LAYOUT_VERSION, ShardPlace};
use daos_common::{Result, UnitOid};
use daos_wire::encode_behind;
use daos_wire::tx::{TxColumnRequest, TxHeader, TxPart, TxTarget, TxWrite};

/// Room in an encoded part for all but its data.
const AROUND_DATA_BYTES: usize = 256;

/// The request for an update of this column, and its payload; `None` unless all shards of the group are in service.
///
/// # Errors
/// `INVAL`: less data than the descriptors say.
pub(super) fn request(
    container: &Container,
    work: &Committing,
    column: u32,
    header: TxHeader,
    is_resent: bool,
) -> Result<Option<(TxColumnRequest, Vec<u8>)>> {
    let [Write { oid, route, change: change @ Change::Update { dkey, flags, iods, .. } }] = &work.writes[..] else {
        unreachable!("a column update is planned for a single update");
    };
    assert!(work.reads.is_empty() && work.parity.is_empty(), "its leader reads, and makes the parity");
    let stripes = container.stripes(*oid).expect("a column update is planned for an erasure code");
    let layout = &work.layouts[oid];
    if !is_all_in_service(layout, *route) {
        return Ok(None);
    }
    let (columns, parity) = layout.group(group_of(layout, *route).0).split_at(stripes.columns() as usize);
    let (own, target) =
        (&columns[column as usize], |place: &ShardPlace| TxTarget { rank: place.rank, target: place.index });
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
        is_resent,
    };
    Ok(Some((request, encode_behind(room, &TxPart { target: target(own), reads: Vec::new(), writes })?)))
}
