//! What processes tell each other: frames and calls of dRPC, messages of the data plane, letters between replicas of the system
//! database. Each is refused or understood, and then said again in the same words; what rests on it neither crashes nor
//! goes on for ever.
#![no_main]

use daos_common::checksum::Sums;
use daos_common::pipeline::{Aggregates, Program, Record};
use daos_common::placement::Placer;
use daos_common::pool_map::{DomainKind, PoolMap};
use daos_common::props::Prop;
use daos_common::{Iod, ObjectId, props};
use daos_proto::Message;
use daos_proto::drpc::frame::{Assembler, datagrams};
use daos_proto::drpc::{Call, REQUEST_BYTES_MAX, Response};
use daos_server::system::replica::network::Envelope;
use daos_server::system::state::{Change, State};
use daos_wire as wire;
use daos_wire::diff::*;
use daos_wire::history::*;
use daos_wire::mgmt::*;
use daos_wire::object::*;
use daos_wire::peers::*;
use daos_wire::pipeline::*;
use daos_wire::pool::*;
use daos_wire::quota::{ClaimReply, ClaimRequest, TargetUsage, TargetUsageRequest};
use daos_wire::rebuild::*;
use daos_wire::stream::{Frame, Reader, Token};
use daos_wire::tx::*;
use libfuzzer_sys::fuzz_target;
use serde::{Deserialize, Serialize};

/// A message of the data plane, in the same words again.
fn again<T: Serialize + for<'a> Deserialize<'a>>(body: &[u8]) -> Option<T> {
    let message: T = wire::decode(body).ok()?;
    let said = wire::encode(&message).expect("what was decoded can be encoded");
    let heard: T = wire::decode(&said).expect("what was encoded can be decoded");
    assert!(wire::encode(&heard).is_ok_and(|again| again == said));
    Some(message)
}

macro_rules! messages {
    ($($name:ty),* $(,)?) => { &[$(|body: &[u8]| _ = again::<$name>(body),)*] };
}

/// By the first byte of an input; new ones come last.
const KINDS: &[fn(&[u8])] = &[frames, letter, changes, pipeline, map, properties, sums, parts];

const MESSAGES: &[fn(&[u8])] = messages![
    RankInfoRequest,
    RankInfoReply,
    PoolFindRequest,
    PoolListReply,
    TargetCreateRequest,
    TargetDestroyRequest,
    ForwardRequest,
    GroupMapRequest,
    RelayRequest,
    RelayReply,
    SwimMessage,
    DebugRequest,
    PoolConnectRequest,
    PoolConnectReply,
    PoolHandleRequest,
    TargetMapRequest,
    ReplicateRequest,
    PoolQueryRequest,
    PoolQueryReply,
    PoolListContReply,
    PoolEvictRequest,
    TargetSpaceRequest,
    TargetSpaceReply,
    HandleCheckRequest,
    HandleCheckReply,
    HandleRevokeRequest,
    AttrRequest,
    AttrReply,
    ScrubRequest,
    TargetDamagedRequest,
    ContCreateRequest,
    ContDestroyRequest,
    ContOpenRequest,
    ContOpenReply,
    ContHandleRequest,
    ContSnapCreateRequest,
    ContSnapListReply,
    PoolFilterContRequest,
    PoolFilterContReply,
    ContTargetDestroyRequest,
    ContHistoryRequest,
    ContTargetRequest,
    ContTargetReply,
    ContAggregateRequest,
    ContSnapOitRequest,
    RebuildPlanRequest,
    RebuildPlanReply,
    TargetRebuiltRequest,
    RebuildResendsReply,
    RebuildScanRequest,
    RebuildScanReply,
    RebuildPullRequest,
    RebuildPullReply,
    RebuildPullSmallRequest,
    PulledVersions,
    RebuildOutlineRequest,
    Outline,
    RebuildCellsRequest,
    TargetFullRequest,
    ObjUpdateRequest,
    ObjFetchRequest,
    ObjFetchReply,
    ObjPunchRequest,
    ObjListRequest,
    ObjListReply,
    ObjQueryKeyRequest,
    ObjQueryKeyReply,
    ObjKeyAnchorRequest,
    ObjVerifyRequest,
    ObjPipelineReply,
    TxEpochRequest,
    TxPrepareRequest,
    TxDecideRequest,
    TxStageRequest,
    TxCommitReply,
    TxColumnRequest,
    TxCommittedRequest,
    RebuildOfferRequest,
    RebuildGatherRequest,
    Gathered,
    TxStatusRequest,
    TxKeptRequest,
    TxKeptReply,
    TxPart,
    TxValidateRequest,
    ContChangeAclRequest,
    ContDiffRequest,
    ContDiffReply,
    ObjDiffRequest,
    ObjDiffReply,
    ClaimRequest,
    ClaimReply,
    TargetUsageRequest,
    TargetUsage,
    SwimReply,
    ClockReading,
    LinkProbe,
    DetourRequest,
    LeaseRequest,
];

/// Behind those, so that the kept inputs stay what they are.
const BACKUPS: &[fn(&[u8])] = &[stream, token];

/// Datagrams, each behind its length.
fn frames(mut input: &[u8]) {
    let mut assembler = Assembler::new(REQUEST_BYTES_MAX);
    while let Some((length, rest)) = input.split_first() {
        let (datagram, rest) = rest.split_at(rest.len().min(usize::from(*length)));
        input = rest;
        let Ok(message) = assembler.push(datagram) else { return };
        let Some(message) = message else { continue };
        let mut second = Assembler::new(REQUEST_BYTES_MAX);
        let heard = datagrams(&message).expect("short").map(|datagram| second.push(&datagram).expect("sound")).last();
        assert_eq!(heard, Some(Some(message.clone())));
        let _ = (Call::decode(message.as_slice()), Response::decode(message.as_slice()));
    }
}

fn letter(json: &[u8]) {
    let Ok(envelope) = serde_json::from_slice::<Envelope>(json) else { return };
    let said = serde_json::to_vec(&envelope).expect("what was read can be written");
    assert!(serde_json::from_slice::<Envelope>(&said).is_ok());
}

/// Changes of the system's state, as letters and logs have them.
fn changes(json: &[u8]) {
    let Ok(changes) = serde_json::from_slice::<Vec<Change>>(json) else { return };
    let mut state = State::new("daos_server");
    for change in &changes {
        let before = state.clone();
        if state.apply(change).is_err() {
            assert_eq!(state, before, "a refused change leaves no trace");
        }
    }
    let said = serde_json::to_vec(&state).expect("a state can be written");
    assert_eq!(serde_json::from_slice::<State>(&said).expect("and read"), state);
}

fn pipeline(body: &[u8]) {
    let Some(request) = again::<ObjPipelineRequest>(body) else { return };
    let Ok(program) = Program::new(&request.pipeline) else { return };
    let record = Record { dkey: request.dkey.as_deref().unwrap_or(b"0123456789"), akeys: &[] };
    let mut aggregates = Aggregates::new(&program);
    if program.accepts(&record).is_ok() && aggregates.add(&program, &record).is_ok() {
        aggregates.results(&program);
    }
}

fn map(body: &[u8]) {
    let Some(PoolMapReply { map, .. }) = again::<PoolMapReply>(body) else { return };
    let Ok(placer) = Placer::new(&map, DomainKind::Node) else { return };
    // Two replicas, as many groups as fit.
    let oid = ObjectId { lo: 7, hi: 0 }
        .with_class(0, daos_common::oclass::ObjectClass::from_name("RP_2GX").expect("a class").id());
    if let Ok(layout) = placer.layout(oid) {
        let targets = map.targets.len();
        assert!(layout.shards.iter().all(|place| place.target == u32::MAX || (place.target as usize) < targets));
    }
    let mut changed: PoolMap = map.clone();
    for target in &map.targets {
        if changed.change(&[(target.id, daos_common::pool_map::ComponentState::Down)]).is_ok() {
            changed.validate().expect("a sound map stays sound");
        }
    }
}

fn properties(body: &[u8]) {
    let Some(list) = again::<Vec<Prop>>(body) else { return };
    if props::validate_all(&list).is_ok() {
        for prop in &list {
            let info = props::by_number(prop.number).expect("a valid property");
            let _ = (props::print_value(info, &prop.value), props::json_value(info, &prop.value));
        }
    }
}

fn sums(body: &[u8]) {
    let Some((iods, sums, data)) = again::<(Vec<Iod>, Sums, Vec<u8>)>(body) else { return };
    if iods.iter().all(|iod| iod.data_bytes().is_ok()) && sums.check_count(&iods).is_ok() {
        let _ = sums.verify(&iods, &data);
    }
}

fn parts(body: &[u8]) {
    let Some(request) = again::<TxCommitRequest>(body) else { return };
    let _ = split_parts(&request.parts, &[0; 64]);
}

/// A backup stream behind its preamble. Its checksums are taken for good.
fn stream(frames: &[u8]) {
    let bytes = [b"DAOSSEND", &wire::stream::VERSION.to_le_bytes()[..], frames].concat();
    let Ok((mut reader, _)) = Reader::begin(&bytes[..]) else { return };
    while let Ok(frame) = reader.read() {
        if let Frame::Changes { entries, .. } = frame {
            assert_eq!(entries.iter().map(Entry::data_bytes).sum::<u64>(), reader.data().len() as u64);
        }
    }
}

fn token(text: &[u8]) {
    let Ok(token) = Token::parse(&String::from_utf8_lossy(text)) else { return };
    assert_eq!(token.to_text().and_then(|text| Token::parse(&text)), Ok(token));
}

fuzz_target!(|input: &[u8]| {
    let Some((&kind, rest)) = input.split_first() else { return };
    let all = KINDS.iter().chain(MESSAGES).chain(BACKUPS);
    if let Some(look) = all.into_iter().nth(usize::from(kind)) {
        look(rest);
    }
});
