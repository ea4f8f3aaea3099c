//! Pools and containers: rights, exclusivity, labels, attributes, snapshots, object numbers, eviction, destruction.

use super::world::{POOL, World, code};
use daos_common::label::ContName;
use daos_common::placement::ObjectLayout;
use daos_common::props::{self, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Rank, flags};
use daos_proto::drpc::{Method, Ticket, Ticketed};
use daos_proto::mgmt;
use daos_wire::Opcode;
use daos_wire::mgmt::{PoolFindReply, PoolFindRequest, PoolListReply, PoolListRequest, RankInfoReply, RankInfoRequest};
use daos_wire::pool::{
    AttrAction, AttrReply, AttrRequest, ContAllocOidsReply, ContAllocOidsRequest, ContDestroyRequest,
    ContHandleRequest, ContQueryReply, ContQueryRequest, ContSetPropRequest, ContSnapCreateRequest,
    ContSnapDestroyReply, ContSnapDestroyRequest, ContSnapListReply, ContSnapReply, PoolHandleRequest,
    PoolListContReply, PoolMapReply, PoolQueryReply, PoolQueryRequest, SnapshotEntry,
};
use daos_wire::pool::{ContCreateRequest, ContOpenReply, ContOpenRequest};
use uuid::Uuid;

/// Aim: who may connect how, is the ACL's word; exclusive means alone; disconnect closes what hangs on a handle.
#[test]
fn connecting() {
    let world = World::new();
    world.create_pool(0);
    assert_eq!(code(world.connect("mallory@", flags::OPEN_RO)), Der::NO_PERM);
    assert_eq!(code(world.connect("bob@", flags::OPEN_RW)), Der::NO_PERM);
    assert_eq!(code(world.connect("alice@", 0)), Der::INVAL);
    let (bob, reply) = world.connect("bob@", flags::OPEN_RO).unwrap();
    assert_eq!((reply.map.targets.len(), reply.service_ranks), (2, vec![Rank(0)]));
    assert_eq!(code(world.connect("alice@", flags::OPEN_EX)), Der::BUSY);
    assert_eq!(code(world.create_cont(bob, "no")), Der::NO_PERM);
    world.ask::<_, ()>(0, Opcode::PoolDisconnect, &PoolHandleRequest { pool: POOL, handle: bob }).unwrap();
    let (alice, _) = world.connect("alice@", flags::OPEN_EX).unwrap();
    assert_eq!(code(world.connect("alice@", flags::OPEN_RO)), Der::BUSY);
    world.create_cont(alice, "box").unwrap();
    let (cont, _) = world.open_cont(alice, "box", flags::OPEN_RW).unwrap();
    for _ in 0..2 {
        world.ask::<_, ()>(0, Opcode::PoolDisconnect, &PoolHandleRequest { pool: POOL, handle: alice }).unwrap();
    }
    let query = ContQueryRequest { pool: POOL, cont_handle: cont, brief: false };
    assert_eq!(code(world.ask::<_, ContQueryReply>(0, Opcode::ContQuery, &query)), Der::NO_HDL);
    let map = world.ask::<_, PoolMapReply>(0, Opcode::PoolMapFetch, &PoolHandleRequest { pool: POOL, handle: alice });
    assert_eq!(code(map), Der::NO_HDL);
}

/// Aim: a container that misses data is opened only by who insists, until the loss is accepted.
#[test]
fn unclean_containers() {
    let world = World::new();
    world.create_pool(0);
    let (pool, _) = world.connect("alice@", flags::OPEN_RW).unwrap();
    world.create_cont_with(pool, "box", Prop { number: co::REDUN_FAC, value: PropValue::Number(0) }).unwrap();
    let (cont, _) = world.open_cont(pool, "box", flags::OPEN_RW).unwrap();
    let exclude =
        mgmt::PoolExcludeReq { id: POOL.to_string(), rank: 0, target_idx: vec![1], force: true, ..Default::default() };
    assert_eq!(world.drpc::<mgmt::PoolExcludeResp>(Method::PoolExclude, &exclude).status, 0);
    assert_eq!(code(world.open_cont(pool, "box", flags::OPEN_RW)), Der::RF);
    let health = |props: &[Prop]| props::unpack_status(props::number(props, co::STATUS)).0;
    let (_, opened) = world.open_cont(pool, "box", flags::OPEN_RW | flags::OPEN_FORCE).unwrap();
    assert_eq!(health(&opened.props), props::STATUS_UNCLEAN);
    let healthy = Prop { number: co::STATUS, value: PropValue::Number(0) };
    let request = ContSetPropRequest { pool: POOL, cont_handle: cont, props: vec![healthy] };
    world.ask::<_, ()>(0, Opcode::ContSetProp, &request).unwrap();
    let (_, opened) = world.open_cont(pool, "box", flags::OPEN_RO).unwrap();
    assert_eq!(health(&opened.props), props::STATUS_HEALTHY);
}

/// Aim: the directory of pools and the rank's addresses are answered, wrong names refused.
#[test]
fn finding() {
    let world = World::new();
    world.create_pool(0);
    let find = |pool: &str| world.ask::<_, PoolFindReply>(0, Opcode::PoolFind, &PoolFindRequest { pool: pool.into() });
    assert_eq!(find("tank").unwrap().uuid, POOL);
    assert_eq!(find(&POOL.to_string()).unwrap().service_ranks, [Rank(0)]);
    assert_eq!(code(find("lake")), Der::NONEXIST);
    assert_eq!(code(find("")), Der::INVAL);
    let list: PoolListReply = world.ask(0, Opcode::PoolList, &PoolListRequest {}).unwrap();
    assert_eq!(list.pools[0].label, "tank");
    let wrong = RankInfoRequest { system: "other".into() };
    assert_eq!(code(world.ask::<_, RankInfoReply>(0, Opcode::RankInfo, &wrong)), Der::INVAL);
}

/// Aim: containers: labels are unique, opens obey rights and exclusivity, an open one is destroyed by force only.
#[test]
fn containers() {
    let world = World::new();
    world.create_pool(0);
    let (alice, _) = world.connect("alice@", flags::OPEN_RW).unwrap();
    let (bob, _) = world.connect("bob@", flags::OPEN_RO).unwrap();
    let cont = world.create_cont(alice, "box").unwrap();
    assert_eq!(code(world.create_cont(alice, "box")), Der::EXIST);
    assert_eq!(code(world.create_cont(alice, "not a label")), Der::INVAL);
    assert_eq!(code(world.open_cont(alice, "nobox", flags::OPEN_RW)), Der::NONEXIST);
    assert_eq!(code(world.open_cont(bob, "box", flags::OPEN_RO)), Der::NO_PERM);
    let (first, reply) = world.open_cont(alice, "box", flags::OPEN_RW).unwrap();
    assert_eq!((reply.cont, reply.label.as_str()), (cont, "box"));
    assert_eq!(code(world.open_cont(alice, "box", flags::OPEN_EX)), Der::BUSY);
    // The container's ACL alone decides, not how the pool is open: upstream's pydaos relies on it.
    let (reader, _) = world.connect("alice@", flags::OPEN_RO).unwrap();
    world.open_cont(reader, "box", flags::OPEN_RW).unwrap();
    let set = |value: &str| ContSetPropRequest {
        pool: POOL,
        cont_handle: first,
        props: vec![Prop { number: 0x1001, value: PropValue::Text(value.into()) }],
    };
    world.create_cont(alice, "crate").unwrap();
    assert_eq!(code(world.ask::<_, ()>(0, Opcode::ContSetProp, &set("crate"))), Der::EXIST);
    world.ask::<_, ()>(0, Opcode::ContSetProp, &set("chest")).unwrap();
    let list: PoolListContReply =
        world.ask(0, Opcode::PoolListCont, &PoolHandleRequest { pool: POOL, handle: bob }).unwrap();
    let labels: Vec<&str> = list.containers.iter().map(|entry| entry.label.as_str()).collect();
    assert_eq!(labels, ["chest", "crate"]);
    let destroy = |handle, force| {
        let request = ContDestroyRequest { pool: POOL, handle, cont: ContName::Uuid(cont), force };
        world.ask::<_, ()>(0, Opcode::ContDestroy, &request)
    };
    assert_eq!(code(destroy(bob, false)), Der::NO_PERM);
    assert_eq!(code(destroy(alice, false)), Der::BUSY);
    destroy(alice, true).unwrap();
    assert_eq!(code(destroy(alice, true)), Der::NONEXIST);
    let query = ContQueryRequest { pool: POOL, cont_handle: first, brief: false };
    assert_eq!(code(world.ask::<_, ContQueryReply>(0, Opcode::ContQuery, &query)), Der::NO_HDL);
    world.create_cont(alice, "chest").unwrap();
}

/// Aim: attributes, object numbers and snapshots keep what they are given, also over a restart.
#[test]
fn attributes_numbers_snapshots() {
    let (mut world, pool_handle, cont_handle) = World::ready_to_write(0, |_| None);
    let attr = |world: &World, opcode, handle, action| {
        world.ask::<_, AttrReply>(0, opcode, &AttrRequest { pool: POOL, handle, action })
    };
    let pairs = vec![("a".to_owned(), b"1".to_vec()), ("b".to_owned(), Vec::new())];
    for (opcode, handle) in [(Opcode::PoolAttr, pool_handle), (Opcode::ContAttr, cont_handle)] {
        attr(&world, opcode, handle, AttrAction::Set(pairs.clone())).unwrap();
        let get = AttrAction::Get(vec!["b".into(), "none".into()]);
        assert_eq!(code(attr(&world, opcode, handle, get)), Der::NONEXIST);
    }
    let alloc = |world: &World, cont_handle, count| {
        let request = ContAllocOidsRequest { pool: POOL, cont_handle, count };
        world.ask::<_, ContAllocOidsReply>(0, Opcode::ContAllocOids, &request)
    };
    assert_eq!(alloc(&world, cont_handle, 5).unwrap().first, 0);
    assert_eq!(code(alloc(&world, cont_handle, 0)), Der::INVAL);
    assert_eq!(code(alloc(&world, cont_handle, u64::MAX)), Der::OVERFLOW);
    // As upstream's tools copy a container: with the numbers that its objects have.
    let taken = Prop { number: co::ALLOCED_OID, value: PropValue::Number(7) };
    world.create_cont_with(pool_handle, "copy", taken).unwrap();
    let (copy, _) = world.open_cont(pool_handle, "copy", flags::OPEN_RW).unwrap();
    assert_eq!(alloc(&world, copy, 1).unwrap().first, 7);
    let by_handle = ContHandleRequest { pool: POOL, cont_handle };
    let create = |world: &World, operation, name: &str| {
        let request = ContSnapCreateRequest { pool: POOL, cont_handle, operation, name: name.into() };
        world.ask::<_, ContSnapReply>(0, Opcode::ContSnapCreate, &request)
    };
    let operation = Uuid::new_v4();
    let snap = create(&world, operation, "first").unwrap();
    assert_eq!(create(&world, operation, "first").unwrap(), snap, "a resend finds its snapshot");
    assert_eq!(code(create(&world, Uuid::new_v4(), "first")), Der::EXIST);
    assert_eq!(code(create(&world, Uuid::new_v4(), &"n".repeat(128))), Der::INVAL);
    let second = create(&world, Uuid::new_v4(), "").unwrap();
    world.stop();
    world.start();
    for (opcode, handle) in [(Opcode::PoolAttr, pool_handle), (Opcode::ContAttr, cont_handle)] {
        assert_eq!(attr(&world, opcode, handle, AttrAction::List).unwrap().names, ["a", "b"]);
        let get = AttrAction::Get(vec!["b".into(), "a".into()]);
        assert_eq!(attr(&world, opcode, handle, get).unwrap().values, [b"".to_vec(), b"1".to_vec()]);
        attr(&world, opcode, handle, AttrAction::Delete(vec!["a".into()])).unwrap();
        assert_eq!(attr(&world, opcode, handle, AttrAction::List).unwrap().names, ["b"]);
    }
    assert_eq!(alloc(&world, cont_handle, 1).unwrap().first, 5);
    let list: ContSnapListReply = world.ask(0, Opcode::ContSnapList, &by_handle).unwrap();
    let entry = |epoch, name: &str| SnapshotEntry { epoch, name: name.into() };
    assert_eq!(list.snapshots, [entry(snap.epoch, "first"), entry(second.epoch, "")]);
    let destroy = |low, high| {
        let request = ContSnapDestroyRequest { pool: POOL, cont_handle, low, high };
        world.ask::<_, ContSnapDestroyReply>(0, Opcode::ContSnapDestroy, &request).map(drop)
    };
    assert_eq!(code(destroy(snap.epoch + 1, snap.epoch + 1)), Der::NONEXIST);
    assert_eq!(code(destroy(2, 1)), Der::INVAL);
    destroy(0, snap.epoch).unwrap();
    let list: ContSnapListReply = world.ask(0, Opcode::ContSnapList, &by_handle).unwrap();
    assert_eq!(list.snapshots, [entry(second.epoch, "")]);
    destroy(snap.epoch, u64::MAX).unwrap();
    let list: ContSnapListReply = world.ask(0, Opcode::ContSnapList, &by_handle).unwrap();
    assert!(list.snapshots.is_empty());
}

/// Aim: a change isn't applied after one with a later ticket, twice, or after a restart.
#[test]
fn late_changes_are_refused() {
    let (mut world, ..) = World::ready_to_write(0, |_| None);
    let grant = |world: &World, user: &str, ticket: Ticket| {
        let entries = vec![format!("A::{user}@:rw")];
        let message = mgmt::ModifyAclReq { id: POOL.to_string(), entries, ..Default::default() };
        let request = Ticketed { message, ticket: Some(ticket) };
        world.drpc::<Ticketed<mgmt::AclResp>>(Method::PoolOverwriteAcl, &request).ticket
    };
    let entries = |world: &World| {
        let request = mgmt::GetAclReq { id: POOL.to_string(), ..Default::default() };
        world.drpc::<mgmt::AclResp>(Method::PoolGetAcl, &request).acl.unwrap().entries
    };
    let before = entries(&world);
    let [earlier, later, last] = [(); 3].map(|()| grant(&world, "joe", Ticket::default()).unwrap());
    assert_eq!(entries(&world), before);
    assert_eq!(grant(&world, "ann", later), None);
    for void in [earlier, later, Ticket { number: u64::MAX, ..last }] {
        assert!(grant(&world, "joe", void).is_some(), "{void:?}");
    }
    world.stop();
    world.start();
    let fresh = [(); 4].map(|()| grant(&world, "joe", Ticket::default()).unwrap());
    assert!(grant(&world, "joe", last).is_some());
    assert_eq!(entries(&world), ["A::ann@:rw"]);
    assert_eq!(grant(&world, "bob", fresh[0]), None);
    assert_eq!(entries(&world), ["A::bob@:rw"]);
}

/// Aim: what daos_server asks about a pool: state, properties, ACL, targets, eviction, destruction.
#[test]
fn management_calls() {
    let (world, pool_handle, _) = World::ready_to_write(0, |_| None);
    let id = POOL.to_string();
    let request = mgmt::PoolQueryReq { id: id.clone(), svc_ranks: vec![0], query_mask: 7, ..Default::default() };
    let query: mgmt::PoolQueryResp = world.drpc(Method::PoolQuery, &request);
    assert_eq!((query.status, query.label.as_str(), query.total_targets), (0, "tank", 2));
    assert_eq!((query.enabled_ranks.as_str(), query.tier_stats.len()), ("[0]", 2));
    assert!(query.tier_stats[0].free > 0 && query.tier_stats[0].total <= 64 << 20);
    let request = PoolQueryRequest { pool: POOL, handle: pool_handle, space: true, props: vec![1], rebuild: false };
    let query: PoolQueryReply = world.ask(0, Opcode::PoolQuery, &request).unwrap();
    assert_eq!((query.handles, query.containers, query.props.len()), (1, 1, 1));
    let request = mgmt::PoolQueryTargetReq { id: id.clone(), targets: vec![1], ..Default::default() };
    let targets: mgmt::PoolQueryTargetResp = world.drpc(Method::PoolQueryTargets, &request);
    assert_eq!((targets.status, targets.infos.len()), (0, 1));
    let number = |value| mgmt::PoolProperty { number: 5, value: Some(mgmt::pool_property::Value::Numval(value)) };
    let set = |value| mgmt::PoolSetPropReq { id: id.clone(), properties: vec![number(value)], ..Default::default() };
    let answer: mgmt::PoolSetPropResp = world.drpc(Method::PoolSetProp, &set(4));
    assert_eq!(answer.status, 0);
    let answer: mgmt::PoolSetPropResp = world.drpc(Method::PoolSetProp, &set(77));
    assert_eq!(answer.status, Der::INVAL.rc());
    let ask = mgmt::PoolGetPropReq { id: id.clone(), properties: vec![number(0)], ..Default::default() };
    let answer: mgmt::PoolGetPropResp = world.drpc(Method::PoolGetProp, &ask);
    assert_eq!(answer.properties, [number(4)]);
    let entries = vec!["A::bob@:rw".into()];
    let request = mgmt::ModifyAclReq { id: id.clone(), entries, ..Default::default() };
    let acl: mgmt::AclResp = world.drpc(Method::PoolUpdateAcl, &request);
    assert_eq!(acl.acl.unwrap().entries, ["A::OWNER@:rw", "A::bob@:rw", "A::EVERYONE@:r"]);
    world.connect("bob@", flags::OPEN_RW).unwrap();
    let request = mgmt::DeleteAclReq { id: id.clone(), principal: "u:bob@".into(), ..Default::default() };
    let acl: mgmt::AclResp = world.drpc(Method::PoolDeleteAcl, &request);
    assert_eq!(acl.acl.unwrap().owner_user, "alice@");
    let conts: mgmt::ListContResp =
        world.drpc(Method::ListContainers, &mgmt::ListContReq { id: id.clone(), ..Default::default() });
    assert_eq!(conts.containers.len(), 1);
    let destroy = |force| mgmt::PoolDestroyReq { id: id.clone(), force, ..Default::default() };
    let answer: mgmt::PoolDestroyResp = world.drpc(Method::PoolDestroy, &destroy(false));
    assert_eq!(answer.status, Der::BUSY.rc());
    let answer: mgmt::PoolEvictResp =
        world.drpc(Method::PoolEvict, &mgmt::PoolEvictReq { id: id.clone(), ..Default::default() });
    assert_eq!((answer.status, answer.count), (0, 2));
    let answer: mgmt::PoolDestroyResp = world.drpc(Method::PoolDestroy, &destroy(false));
    assert_eq!(answer.status, 0);
    let answer: mgmt::PoolDestroyResp = world.drpc(Method::PoolDestroy, &destroy(true));
    assert_eq!(answer.status, 0, "a resent destroy");
    let unknown = mgmt::PoolQueryReq { id: Uuid::new_v4().to_string(), ..Default::default() };
    let query: mgmt::PoolQueryResp = world.drpc(Method::PoolQuery, &unknown);
    assert_eq!(query.status, Der::NONEXIST.rc());
    let nameless: mgmt::DaosResp = world.drpc(Method::PoolUpgrade, &mgmt::PoolUpgradeReq::default());
    assert_eq!(nameless.status, Der::INVAL.rc());
    assert!(!world.dir.path().join("scm").join(id).exists());
}

/// Aim: an older client opens the containers that it has made, and classic ones. A compact one is refused with the remedy.
#[test]
fn older_clients_need_classic_containers() {
    use ObjectLayout::{Classic, Compact};
    let (world, handle, _) = World::ready_to_write(0, |_| None);
    let classic = Prop { number: co::OBJECT_LAYOUT, value: PropValue::Number(Classic as u64) };
    for (layout, props, opens) in [(Classic, vec![], true), (Compact, vec![classic], true), (Compact, vec![], false)] {
        let (pool, cont, cont_handle) = (POOL, Uuid::new_v4(), Uuid::new_v4());
        world.ask::<_, ()>(0, Opcode::ContCreate, &ContCreateRequest { layout, pool, handle, cont, props }).unwrap();
        let (cont, flags) = (ContName::Uuid(cont), flags::OPEN_RO);
        let open = ContOpenRequest {
            first_opened: None,
            layout: Classic,
            pool,
            handle,
            cont,
            cont_handle,
            flags,
            frames: 0,
            brief: false,
        };
        let refusal = world.ask::<_, ContOpenReply>(0, Opcode::ContOpen, &open).err();
        assert_eq!(refusal.is_none(), opens, "{refusal:?}");
        assert!(
            refusal.is_none_or(|it| it.code() == Der::NOTSUPPORTED && it.message().contains("object_layout:classic"))
        );
    }
}
