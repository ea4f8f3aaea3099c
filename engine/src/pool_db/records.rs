//! The records of a pool service, and their changes.
//!
//! | key | value (`daos_common::stored`) |
//! |---|---|
//! | `meta` | [`Meta`] |
//! | `map` | the pool map |
//! | `losses` | frozen groups ([`Losses`]); since format 9 |
//! | `lost` | loss records ([`LostData`]); since format 10 |
//! | `prop` | pool properties |
//! | `h/` + pool handle | [`PoolHandle`] |
//! | `c/` + container | [`Container`] |
//! | `s/` + container + epoch (big-endian) + operation | [`Snapshot`]; since format 11 |
//! | `o/` + container handle | [`ContHandle`] |
//! | `a/` + name | user attribute of the pool (raw) |
//! | `x/` + container + name | user attribute of a container (raw) |
//!
//! UUIDs in keys are their 16 bytes. The state in memory is exactly what the records say: a [`Change`] is written, then
//! applied.
//!
//! Format 12 may have a map with balanced placement, or stores that have grown.
//! Format 10 is format 11 without `s/`, format 9 lacks `lost` too, and format 8 also `losses`. A pool has the older number until it first
//! stores such a record, so that replicas of older releases can lead it for as long as possible.

use crate::rsvc::store::Write;
use daos_common::health::Losses;
use daos_common::lost::LostData;
use daos_common::placement::ObjectLayout;
use daos_common::placement::Spread;
use daos_common::pool_map::{DomainKind, PoolMap};
use daos_common::props::{Prop, STATUS_ENFORCES_FACTOR, co, number, unpack_status};
use daos_common::{Der, Epoch, ObjectId, Rank, Result, stored};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Version of the records.
pub const FORMAT_VERSION: u32 = 12;
/// Version of the records of a pool without balanced placement.
pub const FORMAT_WITHOUT_BALANCING: u32 = 11;
/// Version of the records of a pool whose snapshots are all in the records of their containers.
pub const FORMAT_WITH_INLINE_SNAPSHOTS: u32 = 10;
/// Version of the records of a pool that never lost data.
pub const FORMAT_WITHOUT_LOST_DATA: u32 = 9;
/// Version of the records of a pool that never had frozen groups.
pub const FORMAT_WITHOUT_LOSSES: u32 = 8;

/// What doesn't change.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Meta {
    /// Version of the records.
    pub format: u32,
    /// The pool.
    pub pool: Uuid,
    /// Ranks of the service.
    pub service_ranks: Vec<Rank>,
    /// When the pool was made.
    pub created: Epoch,
}

/// An open pool handle.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolHandle {
    /// `daos_common::flags::OPEN_*`, and [`PoolHandle::KNOWS_BALANCING`].
    pub flags: u64,
    /// Name of who opened it, `name@`, validated.
    pub user: String,
    /// Their groups.
    pub groups: Vec<String>,
    /// On which machine.
    pub machine: String,
    /// May create containers.
    pub create_cont: bool,
    /// May delete any container.
    pub delete_cont: bool,
}

impl PoolHandle {
    /// Its client knows balanced placement. It is a flag so that replicas of older releases keep it; their leaders never set it.
    pub const KNOWS_BALANCING: u64 = 1 << 62;
}

/// A container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Container {
    /// Its properties, label, ACL and owner among them.
    pub props: Vec<Prop>,
    /// Its inline snapshots, in order of epoch: those without a record of their own. `State::snapshots` has all.
    pub snapshots: Vec<Snapshot>,
    /// Next object number to give out.
    pub next_oid: u64,
    /// When it was last opened.
    pub open_time: Epoch,
    /// When its metadata was last changed.
    pub modify_time: Epoch,
    /// Being destroyed: it has no label, and targets may still hold parts of it.
    pub destroying: bool,
    /// Number of the pool's targets when it was made (`daos_common::placement::Spread`).
    pub founders: u32,
    /// On its way back to the snapshot of this epoch: targets may still hold later versions.
    pub rolling_back: Option<Epoch>,
}

/// A snapshot of a container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its epoch.
    pub epoch: Epoch,
    /// Its name; may be empty.
    pub name: String,
    /// The operation that made it, to recognise a resend.
    pub operation: Uuid,
    /// The object that lists the objects of the snapshot, if there is one.
    pub oit: Option<ObjectId>,
}

impl Container {
    /// Where its objects are.
    pub fn spread(&self) -> Spread {
        let level = DomainKind::of_property(number(&self.props, co::REDUN_LVL));
        Spread::new(level, self.founders, ObjectLayout::of_property(number(&self.props, co::OBJECT_LAYOUT)))
    }

    /// How many fault domains may fail at once.
    pub fn factor(&self) -> u32 {
        u32::try_from(number(&self.props, co::REDUN_FAC)).unwrap_or(0)
    }

    /// The failures that all its objects survive. Release 0.1 allowed classes below the redundancy factor.
    pub(crate) fn tolerated(&self) -> u32 {
        let (_, flags, _) = unpack_status(number(&self.props, co::STATUS));
        if flags & STATUS_ENFORCES_FACTOR != 0 { self.factor() } else { 0 }
    }
}

/// Identity of a snapshot in its container. Two that are made at once may have the same epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SnapshotId {
    /// See [`Snapshot::epoch`].
    pub epoch: Epoch,
    /// See [`Snapshot::operation`].
    pub operation: Uuid,
}

impl Snapshot {
    /// Its identity.
    pub fn id(&self) -> SnapshotId {
        SnapshotId { epoch: self.epoch, operation: self.operation }
    }
}

/// An open container handle.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ContHandle {
    /// The container.
    pub cont: Uuid,
    /// The pool handle it was opened with.
    pub pool_handle: Uuid,
    /// `daos_common::flags::OPEN_*`.
    pub flags: u64,
    /// What it allows: bits of `daos_common::acl::perm`.
    pub permissions: u64,
}

/// One change of one record; `None` removes it.
#[derive(Clone, Debug)]
pub enum Change {
    /// At creation.
    Meta(Meta),
    /// A new map.
    Map(PoolMap),
    /// All frozen groups.
    Losses(Losses),
    /// All loss records.
    Lost(LostData),
    /// All pool properties.
    Props(Vec<Prop>),
    /// A pool handle.
    Handle(Uuid, Option<PoolHandle>),
    /// A container.
    Cont(Uuid, Option<Container>),
    /// A snapshot of a container that isn't inline.
    Snapshot(Uuid, SnapshotId, Option<Snapshot>),
    /// A container handle.
    ContHandle(Uuid, Option<ContHandle>),
    /// An attribute of the pool.
    PoolAttr(String, Option<Vec<u8>>),
    /// An attribute of a container.
    ContAttr(Uuid, String, Option<Vec<u8>>),
}

impl Change {
    /// The record.
    ///
    /// # Errors
    /// `MISC`: not encodable.
    pub fn record(&self) -> Result<Write> {
        fn value<T: Serialize>(value: &Option<T>) -> Result<Option<Vec<u8>>> {
            value.as_ref().map(stored::encode).transpose()
        }
        // A raw attribute may be empty, and an empty record is one that is gone: one byte goes in front.
        let raw = |value: &Option<Vec<u8>>| value.as_ref().map(|value| [&[1], value.as_slice()].concat());
        Ok(match self {
            Change::Meta(meta) => (b"meta".to_vec(), Some(stored::encode(meta)?)),
            Change::Map(map) => (b"map".to_vec(), Some(stored::encode(map)?)),
            Change::Losses(losses) => (b"losses".to_vec(), Some(stored::encode(losses)?)),
            Change::Lost(lost) => (b"lost".to_vec(), Some(stored::encode(lost)?)),
            Change::Props(props) => (b"prop".to_vec(), Some(stored::encode(props)?)),
            Change::Handle(uuid, handle) => (key(b"h/", uuid, ""), value(handle)?),
            Change::Cont(uuid, cont) => (key(b"c/", uuid, ""), value(cont)?),
            Change::Snapshot(uuid, id, snapshot) => (
                [&key(b"s/", uuid, "")[..], &id.epoch.to_be_bytes(), id.operation.as_bytes()].concat(),
                value(snapshot)?,
            ),
            Change::ContHandle(uuid, handle) => (key(b"o/", uuid, ""), value(handle)?),
            Change::PoolAttr(name, bytes) => ([b"a/", name.as_bytes()].concat(), raw(bytes)),
            Change::ContAttr(uuid, name, bytes) => (key(b"x/", uuid, name), raw(bytes)),
        })
    }

    /// The change that a record read from the store stands for.
    ///
    /// # Errors
    /// `DF_INVAL`: not a record of this format.
    pub fn from_record(key: &[u8], value: &[u8]) -> Result<Change> {
        let damaged = |_| Der::DF_INVAL.err(format!("record {:?} is damaged", String::from_utf8_lossy(key)));
        let raw = || value.get(1..).unwrap_or_default().to_vec();
        match key {
            b"meta" => stored::decode(value).map(Change::Meta).map_err(damaged),
            b"map" => stored::decode(value).map(Change::Map).map_err(damaged),
            b"losses" => stored::decode(value).map(Change::Losses).map_err(damaged),
            b"lost" => stored::decode(value).map(Change::Lost).map_err(damaged),
            b"prop" => stored::decode(value).map(Change::Props).map_err(damaged),
            _ => {
                let (kind, rest) = key.split_at_checked(2).ok_or(()).map_err(|()| damaged(Der::DF_INVAL.into()))?;
                if kind == b"a/" {
                    return Ok(Change::PoolAttr(String::from_utf8_lossy(rest).into_owned(), Some(raw())));
                }
                let (uuid, name) =
                    rest.split_first_chunk::<16>().ok_or(()).map_err(|()| damaged(Der::DF_INVAL.into()))?;
                let uuid = Uuid::from_bytes(*uuid);
                match kind {
                    b"h/" => stored::decode(value).map(|handle| Change::Handle(uuid, Some(handle))).map_err(damaged),
                    b"c/" => stored::decode(value).map(|cont| Change::Cont(uuid, Some(cont))).map_err(damaged),
                    b"s/" => {
                        let snapshot: Snapshot = stored::decode(value).map_err(damaged)?;
                        Ok(Change::Snapshot(uuid, snapshot.id(), Some(snapshot)))
                    }
                    b"o/" => {
                        stored::decode(value).map(|handle| Change::ContHandle(uuid, Some(handle))).map_err(damaged)
                    }
                    b"x/" => Ok(Change::ContAttr(uuid, String::from_utf8_lossy(name).into_owned(), Some(raw()))),
                    _ => Err(damaged(Der::DF_INVAL.into())),
                }
            }
        }
    }
}

fn key(kind: &[u8], uuid: &Uuid, name: &str) -> Vec<u8> {
    [kind, uuid.as_bytes(), name.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pool_db::state::State;
    use daos_common::pool_map::RankPlace;
    use daos_common::props::PropValue;
    use std::collections::BTreeMap;

    /// Aim: every kind of change goes through its record and back, a damaged record is an error, and the
    /// newest timestamp is found.
    #[test]
    fn records_round_trip() {
        let place = RankPlace { rank: Rank(0), targets: 2, fault_domain: String::new() };
        let map = PoolMap::from_ranks(1, &[place]).unwrap();
        let (uuid, props) = (Uuid::from_u128(9), vec![Prop { number: 1, value: PropValue::Text("p".into()) }]);
        let handle = PoolHandle {
            flags: 2,
            user: "u@".into(),
            groups: vec!["g@".into()],
            machine: "m".into(),
            create_cont: true,
            delete_cont: false,
        };
        let cont = Container {
            props: props.clone(),
            snapshots: vec![Snapshot { epoch: 5, name: "s".into(), operation: uuid, oit: None }],
            next_oid: 3,
            open_time: 1,
            modify_time: 2,
            destroying: false,
            founders: 2,
            rolling_back: None,
        };
        let cont_handle = ContHandle { cont: uuid, pool_handle: uuid, flags: 1, permissions: 3 };
        let mut losses = Losses::default();
        losses.freeze(&map, uuid, cont.spread(), daos_common::health::Scope::All);
        let mut lost = LostData::default();
        lost.begin_range(&map, uuid, 1, cont.next_oid);
        lost.record(&map, losses.clone());
        let changes = [
            Change::Meta(Meta { format: FORMAT_VERSION, pool: uuid, service_ranks: vec![Rank(0)], created: 4 }),
            Change::Losses(losses),
            Change::Lost(lost),
            Change::Map(map),
            Change::Props(props),
            Change::Handle(uuid, Some(handle)),
            Change::Cont(uuid, Some(cont)),
            Change::ContHandle(uuid, Some(cont_handle)),
            Change::PoolAttr("name".into(), Some(Vec::new())),
            Change::ContAttr(uuid, "n".into(), Some(b"value".to_vec())),
        ];
        let mut state = State::default();
        let mut records = BTreeMap::new();
        for change in changes {
            let (key, value) = change.record().unwrap();
            records.insert(key, value.unwrap());
            state.apply(change);
        }
        assert_eq!(State::from_records(&records).unwrap(), state);
        assert_eq!(state.newest_time(), 5);
        assert_eq!(State::default().newest_time(), 0);
        let mut old = records.clone();
        let meta = Meta { format: 1, pool: uuid, service_ranks: Vec::new(), created: 4 };
        old.insert(b"meta".to_vec(), stored::encode(&meta).unwrap());
        old.insert(b"c/short".to_vec(), vec![1]);
        assert_eq!(State::from_records(&old).unwrap_err().code(), Der::DF_INCOMPT);
        records.insert(b"c/short".to_vec(), vec![1]);
        assert_eq!(State::from_records(&records).unwrap_err().code(), Der::DF_INVAL);
    }

    /// Aim: what is stored changes only with a new version and its fixtures.
    #[test]
    fn stored_format() {
        use crate::rsvc::types::released::{Applied, Entry, Payload};
        use daos_common::pool_map::{ComponentState, Spared, Wanted};
        daos_formats::Format::new("pool-service", FORMAT_VERSION)
            .variants::<ComponentState>()
            .variants::<DomainKind>()
            .variants::<Spared>()
            .variants::<Wanted>()
            .variants::<daos_common::health::Scope>()
            .variants::<PropValue>()
            .variants::<Payload>()
            .record::<Meta>("meta")
            .record::<PoolMap>("map")
            .record::<Losses>("losses")
            .record::<LostData>("lost")
            .record::<Vec<Prop>>("prop")
            .record::<PoolHandle>("h/")
            .record::<Container>("c/")
            .record::<Snapshot>("s/")
            .record::<ContHandle>("o/")
            .record::<Rank>("r/rank")
            .record::<daos_raft::Vote<u32>>("r/vote")
            .record::<daos_raft::LogId<u32>>("r/purged")
            .record::<Entry>("r/entry/")
            .record::<Applied>("r/applied")
            .check();
    }
}
