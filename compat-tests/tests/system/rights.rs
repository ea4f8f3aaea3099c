//! What a sender without rights gets from the engines of a system with certificates: every opcode, to every context.

use crate::engines::{Engines, killed_engines_come_back};
use daos_common::label::ContName;
use daos_common::{Der, Iod, IodKind, ObjectId, OperationId, Rank, Result, UnitOid, flags};
use daos_fabric::{Endpoint, FabricConfig, Request, Runtime, Trust};
use daos_wire::diff::{ContDiffRequest, DiffAnchor, ObjDiffRequest};
use daos_wire::entries::{ObjEntriesRequest, Selection};
use daos_wire::history::*;
use daos_wire::lease::{Holder, LeaseAcquireRequest, LeaseReleaseRequest, Mode};
use daos_wire::mgmt::*;
use daos_wire::object::*;
use daos_wire::pipeline::ObjPipelineRequest;
use daos_wire::pool::*;
use daos_wire::tx::*;
use daos_wire::{Opcode, Right, decode, encode};
use serde_json::Value;
use std::time::Duration;
use uuid::Uuid;

/// A client that knows the names of a pool and a container, and has neither a credential nor a handle.
struct Stranger {
    runtime: Runtime,
    pool: Uuid,
    cont: Uuid,
}

impl Stranger {
    fn ask(&self, uri: &str, opcode: Opcode, body: Vec<u8>, payload: &[u8]) -> Result<Vec<u8>> {
        let (endpoint, payload) = (self.runtime.endpoint(), [payload]);
        let request = Request { opcode: opcode as u16, body, payload: &payload, timeout: Duration::from_secs(30) };
        Ok(self.runtime.block_on(endpoint.call_authenticated(&endpoint.peer(uri)?, request))?.body().to_vec())
    }

    /// A well-formed request with a made-up handle; of those that only engines send, some that would do harm.
    fn body(&self, opcode: Opcode) -> Result<Vec<u8>> {
        use Opcode::*;
        let (pool, cont, handle, cont_handle) = (self.pool, self.cont, Uuid::from_u128(1), Uuid::from_u128(2));
        let oid = UnitOid { oid: ObjectId { lo: 77, hi: 0 }, shard: 0, layout: 0 };
        let header = ObjHeader { pool, cont_handle, oid, map_version: 1, epoch: 0, flags: 0 };
        let iod = Iod { akey: b"a"[..].into(), kind: IodKind::Single, size: 0, recxs: Vec::new(), flags: 0 };
        let (dkey, operation, name) = (b"d".to_vec(), OperationId::NONE, ContName::Uuid(cont));
        let (key, iods, data) = (dkey[..].into(), [iod.clone()].into_iter().collect(), DataPath::Inline);
        let holder = Holder { pool, cont_handle: header.cont_handle };
        match opcode {
            RankInfo => encode(&RankInfoRequest::default()),
            PoolFind => encode(&PoolFindRequest { pool: "tank".into() }),
            PoolList => encode(&PoolListRequest {}),
            Debug => encode(&DebugRequest { action: DebugAction::Mark("stranger".into()), all: true }),
            PoolConnect => encode(&PoolConnectRequest { pool, handle, flags: flags::OPEN_RW, credential: Vec::new() }),
            PoolDisconnect | PoolListCont | PoolMapFetch | PoolStopService => {
                encode(&PoolHandleRequest { pool, handle })
            }
            PoolQuery => encode(&PoolQueryRequest { pool, handle, space: true, props: Vec::new(), rebuild: true }),
            PoolAttr | ContAttr => encode(&AttrRequest { pool, handle, action: AttrAction::List }),
            PoolTargetQuery => encode(&TargetSpaceRequest { pool, handle: Some(handle) }),
            PoolFilterCont => encode(&PoolFilterContRequest { pool, handle, parts: Vec::new(), any: false }),
            ContCreate => encode(&ContCreateRequest {
                layout: Default::default(),
                pool,
                handle,
                cont: Uuid::from_u128(3),
                props: Vec::new(),
            }),
            ContDestroy => encode(&ContDestroyRequest { pool, handle, cont: name, force: true }),
            ContOpen => encode(&ContOpenRequest {
                first_opened: None,
                layout: daos_common::placement::ObjectLayout::Compact,
                pool,
                handle,
                cont: name,
                cont_handle,
                flags: flags::OPEN_RW,
                frames: 0,
                brief: true,
            }),
            ContQuery => encode(&daos_wire::pool::ContQueryRequest { pool, cont_handle, brief: true }),
            ContClose | ContSnapList | ContUsage | ContSpace | ContLosses | ContForgetLosses => {
                encode(&ContHandleRequest { pool, cont_handle })
            }
            ContClaimFiles => encode(&daos_wire::claims::ClaimFilesRequest { pool, cont_handle, ..Default::default() }),
            ContChangeAcl => {
                encode(&ContChangeAclRequest { pool, cont_handle, change: AclChange::Remove("OWNER@".into()) })
            }
            ContSetProp => encode(&ContSetPropRequest { pool, cont_handle, props: Vec::new() }),
            ContAllocOids => encode(&ContAllocOidsRequest { pool, cont_handle, count: 1 }),
            ContSnapCreate => encode(&ContSnapCreateRequest { pool, cont_handle, operation: handle, name: "s".into() }),
            ContSnapDestroy => encode(&ContSnapDestroyRequest { pool, cont_handle, low: 1, high: 2 }),
            ContSnapOit => encode(&ContSnapOitRequest { pool, cont_handle, epoch: 1, action: OitAction::Get }),
            ContAggregate | ContRollback | ContSnapWait => encode(&ContRollbackRequest { pool, cont_handle, epoch: 1 }),
            ObjUpdate => encode(&ObjUpdateRequest { header, operation, dkey: key, iods, data, sums: None }),
            ObjFetch => {
                encode(&ObjFetchRequest { header, dkey: key, iods, data, rooms: vec![8].into(), verify: false })
            }
            ObjPunch => encode(&ObjPunchRequest { header, operation, dkeys: Vec::new(), akeys: Vec::new() }),
            ObjList => encode(&ObjListRequest {
                header,
                what: ListKind::Dkeys,
                dkey: Vec::new(),
                anchor: Vec::new(),
                limit: 9,
                room_bytes: 999,
            }),
            ObjQueryKey => encode(&ObjQueryKeyRequest {
                header,
                what: u64::from(daos_sys::DAOS_GET_DKEY | daos_sys::DAOS_GET_MAX),
                dkey,
                akey: Vec::new(),
                count: false,
            }),
            ObjQueryMany => {
                encode(&ObjQueryManyRequest { header, what: 0, akey: Vec::new(), count: false, shards: vec![oid] })
            }
            ObjEntries => encode(&ObjEntriesRequest { header, selection: Selection::From(Default::default()) }),
            LeaseAcquire => encode(&LeaseAcquireRequest {
                holder,
                map_version: 1,
                mode: Mode::Shared,
                wanted: vec![(oid.oid, None)],
            }),
            LeaseWatch => encode(&holder),
            LeaseRelease => encode(&LeaseReleaseRequest { holder, leases: Vec::new() }),
            ObjKeyAnchor => encode(&ObjKeyAnchorRequest { header, dkey, akey: None }),
            ObjVerify => encode(&ObjVerifyRequest { header, dkey, akeys_anchor: Vec::new(), record: 0 }),
            ObjPipeline => encode(&ObjPipelineRequest {
                header,
                pipeline: Default::default(),
                dkey: None,
                iods: vec![iod],
                anchor: Vec::new(),
                limit: 9,
            }),
            ContDiff => encode(&ContDiffRequest { header, since: 0, after: None }),
            ObjDiff => encode(&ObjDiffRequest { header, since: 0, anchor: DiffAnchor::default(), limit: 9 }),
            TxEpoch => encode(&TxEpochRequest { pool, cont_handle }),
            TxValidate => encode(&TxValidateRequest { header, scopes: Vec::new() }),
            TxStage => encode(&TxStageRequest {
                pool,
                cont_handle,
                operation,
                id: 1,
                iods: vec![iod],
                sums: None,
                regions: Vec::new(),
            }),
            TxCommitDelta | PoolServiceRanks => encode(&pool),
            TxCommit | TxCommitColumn | FileLocks => {
                let header = TxHeader {
                    pool,
                    cont_handle,
                    map_version: 1,
                    tx: handle,
                    operation,
                    read_epoch: 0,
                    read_version: 0,
                    waits: false,
                };
                let len = encode(&empty_part())?.len() as u64;
                let part =
                    TxPartPlace { target: TxTarget { rank: Rank(0), target: 0 }, len, groups: Default::default() };
                match opcode {
                    TxCommit => encode(&TxCommitRequest {
                        unlink: None,
                        header,
                        parts: vec![part],
                        peek: None,
                        is_resent: false,
                    }),
                    FileLocks => encode(&daos_wire::file_locks::FileLocksRequest {
                        header,
                        parts: vec![part],
                        is_resent: false,
                        request: Default::default(),
                    }),
                    _ => encode(&TxColumnRequest {
                        is_resent: false,
                        header,
                        leader: part.target,
                        parity: Default::default(),
                        bystanders: Default::default(),
                        cell_records: 4096,
                    }),
                }
            }
            TargetDestroy => encode(&TargetDestroyRequest { pool }),
            ContTargetDestroy => encode(&ContTargetDestroyRequest { pool, cont }),
            GroupMap => {
                encode(&GroupMapRequest { version: u32::MAX, from: Rank(0), news: GroupNews::Whole(Vec::new()) })
            }
            Relay => encode(&RelayRequest {
                opcode: TargetDestroy as u16,
                body: self.body(TargetDestroy)?,
                ranks: vec![Rank(0), Rank(1)],
            }),
            other => {
                assert!(other.right() == Right::Engine || other == Ping, "this test has no request for {other:?}");
                encode(&pool)
            }
        }
    }

    /// Sends every opcode to these contexts.
    fn tries_everything(&self, uris: &[String]) {
        for &opcode in Opcode::ALL {
            let body = self.body(opcode).expect("encodable");
            let code =
                |uri: &String, payload| self.ask(uri, opcode, body.clone(), payload).err().map(|error| error.code());
            let part = encode(&empty_part()).expect("encodable");
            let payloads: &[&[u8]] = match opcode {
                Opcode::TxCommit | Opcode::TxCommitColumn => &[&part],
                _ if opcode.right() == Right::Credential => &[b"", b"forged"],
                _ => &[b""],
            };
            let codes = uris.iter().flat_map(|uri| payloads.iter().map(|payload| code(uri, payload)));
            let mut codes: Vec<Option<Der>> = codes.collect();
            if opcode.right() != Right::Engine {
                codes.retain(|code| !matches!(code, Some(Der::BAD_TARGET | Der::NOTLEADER | Der::NOTREPLICA)));
            }
            let is_right = |code: &Option<Der>| match opcode.right() {
                Right::Anyone => code.is_none(),
                Right::Credential => matches!(code, Some(Der::NO_PERM | Der::INVAL)),
                // To close what isn't open is no error.
                Right::Handle if matches!(opcode, Opcode::PoolDisconnect | Opcode::ContClose) => {
                    matches!(code, None | Some(Der::NO_HDL))
                }
                // Retired. Old clients fall back safely only after this code.
                Right::Handle if opcode == Opcode::TxCommitDelta => *code == Some(Der::NOTSUPPORTED),
                Right::Handle => *code == Some(Der::NO_HDL),
                Right::Engine => *code == Some(Der::NO_PERM),
            };
            assert!(!codes.is_empty() && codes.iter().all(is_right), "{opcode:?}: {codes:?}");
        }
    }
}

fn empty_part() -> TxPart {
    TxPart { target: TxTarget { rank: Rank(0), target: 0 }, reads: Vec::new(), writes: Vec::new() }
}

fn json(system: &Engines, tool: &str, arguments: &[&str]) -> Value {
    serde_json::from_str::<Value>(&system.said(tool, &[&["--json"], arguments].concat())).expect("JSON")["response"]
        .clone()
}

/// Aim: every request that only engines send is refused, also with a proof of another secret; all others need a credential or a
/// handle, except four that tell addresses; nothing changes. Engines work together all the same, also after restarts.
#[test]
fn every_opcode_needs_its_right() {
    let system = Engines::start_secured(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "512M", "--properties", "rd_fac:0"]);
    system.said("daos", &["container", "create", "tank", "posix", "--type", "POSIX", "--properties", "rd_lvl:rank"]);
    killed_engines_come_back(&system, Some("2"));
    assert!(system.read("server.log").contains("enforces engine authentication"));
    assert!(
        !system.logs().contains("is refused") && !system.read("server.log").contains("doesn't enforce"),
        "{}",
        system.logs()
    );
    assert!(system.said("daos", &["pool", "list"]).contains("tank"));
    system.said("daos", &["pool", "query-targets", "tank", "--rank", "1"]);

    let state = || (json(&system, "dmg", &["system", "query"]), json(&system, "daos", &["container", "list", "tank"]));
    let (before, cont) = (state(), json(&system, "daos", &["container", "query", "tank", "posix"]));
    let uuid = |key: &str| cont[key].as_str().and_then(|text| text.parse().ok()).expect("a UUID");
    let config = FabricConfig { provider: "ofi+tcp".into(), interface: Some("lo".into()), ..FabricConfig::default() };
    let runtime = Runtime::new(Endpoint::open(&config).expect("an endpoint")).expect("a runtime");
    let stranger = Stranger { runtime, pool: uuid("pool_uuid"), cont: uuid("container_uuid") };
    let contexts = |member: &Value| {
        let body = stranger.body(Opcode::RankInfo).expect("encodable");
        let info = stranger
            .ask(member["fabric_uri"].as_str().expect("a URI"), Opcode::RankInfo, body, b"")
            .expect("anybody may");
        decode::<RankInfoReply>(&info).expect("its addresses").context_uris
    };
    let uris: Vec<String> = before.0["members"].as_array().expect("members").iter().flat_map(contexts).collect();
    assert!(uris.len() == 6 && uris.iter().all(|uri| uri.starts_with("ofi+tcp://127.0.0.1:")), "{uris:?}");
    stranger.tries_everything(&uris);
    stranger.runtime.endpoint().set_trust(Trust { secret: Some([1; 32]), is_enforced: false });
    stranger.tries_everything(&uris);

    assert_eq!(state(), before);
    assert!(system.logs().contains("is no engine of this system"), "{}", system.logs());
    assert!(!system.logs().contains("mark: stranger"));
    let verified =
        system.command(system.path("records")).env("COPIES", "2").arg("verify").arg(system.path("acked")).status();
    assert!(verified.expect("it runs").success());
}
