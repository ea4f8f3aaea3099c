//! Metrics of one pool, under upstream's names.

use super::store::StoreMetrics;
use daos_common::IodKind;
use daos_metrics::{Counter, Gauge, Metrics};
use daos_vos::Space;
use daos_wire::Opcode;
use daos_wire::object::ListKind;
use daos_wire::tx::{TxPart, TxWrite};
use uuid::Uuid;

/// Requests of clients on a pool's pool shard: `pool/<UUID>/ops/<operation>/tgt_<n>`, `…/xferred/update` and `fetch`, `…/vos_space/…`.
#[derive(Debug)]
pub struct Traffic {
    updates: Counter,
    /// Of copies, and of transactions that another target leads.
    forwarded: Counter,
    fetches: Counter,
    /// Of objects, dkeys, akeys.
    punches: [Counter; 3],
    /// Of objects, dkeys, akeys, extents.
    lists: [Counter; 4],
    queries: Counter,
    written: Counter,
    read: Counter,
    /// Of the arena and of the data tier, used and all.
    space: [Gauge; 4],
    quota_claims: Counter,
    quota_refusals: Counter,
    pub(crate) store: StoreMetrics,
}

impl Traffic {
    /// That of a pool shard on a target.
    pub fn new(metrics: &Metrics, pool: Uuid, target: u32) -> Traffic {
        let metrics = metrics.of_pool(pool);
        let counter =
            |what: &str, text: &str, units: &str| metrics.counter(&format!("{what}/tgt_{target}"), text, units);
        let ops = |operation: &str| counter(&format!("ops/{operation}"), "requests that were carried out", "ops");
        let space = |name: &str, text: &str| metrics.gauge(&format!("vos_space/{name}/tgt_{target}"), text, "bytes");
        Traffic {
            updates: ops("update"),
            store: StoreMetrics::new(&metrics, target),
            forwarded: ops("tgt_update"),
            fetches: ops("fetch"),
            punches: ["obj_punch", "dkey_punch", "akey_punch"].map(ops),
            lists: ["obj_enum", "dkey_enum", "akey_enum", "recx_enum"].map(ops),
            queries: ops("key_query"),
            written: counter("xferred/update", "bytes written by clients", "bytes"),
            read: counter("xferred/fetch", "bytes read by clients", "bytes"),
            quota_claims: counter("quota/claims_total", "claims of quota sent to the pool service", "ops"),
            quota_refusals: counter("quota/refusals_total", "writes refused by a container's quota", "ops"),
            space: [
                space("scm_used", "memory tier, in use"),
                space("scm_total", "memory tier, all"),
                space("nvme_used", "data tier, in use"),
                space("nvme_total", "data tier, all"),
            ],
        }
    }

    /// An update of so many bytes.
    pub fn updated(&self, bytes: u64) {
        self.updates.add(1);
        self.written.add(bytes);
    }

    /// A fetch of so many bytes.
    pub fn fetched(&self, bytes: u64) {
        self.fetches.add(1);
        self.read.add(bytes);
    }

    /// A punch of an object, or of some of its dkeys, or of some akeys of one.
    pub fn punched(&self, has_dkeys: bool, has_akeys: bool) {
        self.punches[usize::from(has_dkeys) + usize::from(has_dkeys && has_akeys)].add(1);
    }

    /// A listing.
    pub fn listed(&self, what: &ListKind) {
        let index = match what {
            ListKind::Objects => 0,
            ListKind::Dkeys => 1,
            ListKind::Akeys => 2,
            ListKind::Recxs { .. } => 3,
        };
        self.lists[index].add(1);
    }

    /// A claim of quota.
    pub fn quota_claimed(&self) {
        self.quota_claims.add(1);
    }

    /// A write that a quota refuses.
    pub fn quota_refused(&self) {
        self.quota_refusals.add(1);
    }

    /// A query of keys.
    pub fn queried(&self) {
        self.queries.add(1);
    }

    /// A part of a transaction, or of an update of copies, that this target leads or not.
    pub fn took_part(&self, part: &TxPart, leads: bool) {
        let mut is_elsewhere = false;
        for write in &part.writes {
            match write {
                TxWrite::Elsewhere => is_elsewhere = true,
                TxWrite::Update { iods, .. } => {
                    if leads { &self.updates } else { &self.forwarded }.add(1);
                    let here = iods.iter().filter(|iod| !is_elsewhere || iod.kind != IodKind::Array);
                    self.written.add(here.filter_map(|iod| iod.data_bytes().ok()).sum());
                    is_elsewhere = false;
                }
                TxWrite::Punch { dkeys, akeys, .. } if leads => self.punched(!dkeys.is_empty(), !akeys.is_empty()),
                _ => {}
            }
        }
    }

    /// The space of the pool shard is so now.
    pub fn set_space(&self, space: &Space) {
        let used = |all: u64, free: u64| all.saturating_sub(free);
        let Space { arena_total, arena_free, blob_total, blob_free } = *space;
        let values = [used(arena_total, arena_free), arena_total, used(blob_total, blob_free), blob_total];
        self.space.iter().zip(values).for_each(|(gauge, value)| gauge.set(value));
    }
}

/// Requests that a pool's service has carried out: `pool/<UUID>/ops/<operation>`.
#[derive(Debug)]
pub struct ServiceOps([(Opcode, Counter); 9]);

impl ServiceOps {
    /// Those of a pool.
    pub fn new(metrics: &Metrics, pool: Uuid) -> ServiceOps {
        let metrics = metrics.of_pool(pool);
        let operations = [
            (Opcode::PoolConnect, "pool_connect"),
            (Opcode::PoolDisconnect, "pool_disconnect"),
            (Opcode::PoolQuery, "pool_query"),
            (Opcode::PoolEvict, "pool_evict"),
            (Opcode::ContCreate, "cont_create"),
            (Opcode::ContDestroy, "cont_destroy"),
            (Opcode::ContOpen, "cont_open"),
            (Opcode::ContClose, "cont_close"),
            (Opcode::ContQuery, "cont_query"),
        ];
        ServiceOps(operations.map(|(opcode, name)| {
            (opcode, metrics.counter(&format!("ops/{name}"), "requests that the service carried out", "ops"))
        }))
    }

    /// One more was carried out.
    pub fn add(&self, opcode: Opcode) {
        if let Some((_, counter)) = self.0.iter().find(|(known, _)| *known == opcode) {
            counter.add(1);
        }
    }
}
