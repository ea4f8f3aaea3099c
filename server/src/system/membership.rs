//! The rules of membership: the change that a join or a RAS event calls for. Functions of the state alone, so the simulator runs them too.

use super::member::{Member, MemberState};
use super::state::{Change, PoolService, State};
use super::{domains, events};
use crate::base::time::now_s;
use crate::system::properties;
use daos_common::{Der, Result};
use daos_proto::mgmt::{GroupUpdateReq, JoinReq, group_update_req};
use daos_proto::shared::RasEvent;
use daos_proto::shared::ras_event::ExtendedInfo;
use uuid::Uuid;

const STOPPED_AND_EXCLUDED: &str = "it was stopped, and the other ranks went on without it";

/// The RAS events that may change the database.
pub const CHANGING_EVENTS: [u32; 3] = [events::ENGINE_DIED, events::SWIM_RANK_DEAD, events::POOL_REPS_UPDATE];

/// The change by which an engine, with its UUID and the address of its server, becomes a member. `founds`: that server is the first
/// replica; `moves`: members may change their addresses.
///
/// # Errors
/// `EXCLUDED`, `NOTAPPLICABLE`, `INVAL`, `EXIST`: it may not join.
pub fn on_join(
    state: &State,
    request: &JoinReq,
    (uuid, address): (Uuid, &str),
    founds: bool,
    moves: bool,
) -> Result<Option<Change>> {
    let joined = if request.check_mode { MemberState::CheckerStarted } else { MemberState::Joined };
    if request.check_mode != state.checker.enabled {
        let how = if request.check_mode { "isn't being checked any more" } else { "is being checked" };
        return Err(Der::NOTAPPLICABLE.err(format!("the system {how}: the engine has to start anew for that")));
    }
    let member = Member {
        rank: 0,
        uuid,
        incarnation: request.incarnation,
        address: address.to_owned(),
        uri: request.uri.clone(),
        contexts: request.nctxs,
        fault_domain: request.srv_fault_domain.clone(),
        state: joined,
        info: String::new(),
        updated_s: now_s(),
    };
    check_provider(state, &member)?;
    if let Some(old) =
        state.member_by_uuid(uuid).or_else(|| predecessor(state, address, &request.uri).filter(|_| request.replace))
    {
        check_racks(state, old, &member)?;
    }
    match state.member_by_uuid(uuid) {
        Some(known) => rejoin(known, member, request, moves).map(|member| Some(Change::UpdateMember(member))),
        None => match predecessor(state, address, &request.uri).filter(|_| request.replace) {
            Some(old) => take_place(old, member).map(|member| Some(Change::UpdateMember(member))),
            None => first_join(state, member, request, founds).map(|member| Some(Change::AddMember(member))),
        },
    }
}

/// As [`on_join`], for an engine that has got its rank after the state from which the database was restored. It keeps that rank, by
/// which its pools know it.
///
/// # Errors
/// As [`on_join`].
pub(crate) fn on_join_after_restore(state: &State, request: &JoinReq, engine: (Uuid, &str)) -> Result<Option<Change>> {
    const FORGOTTEN_MAX: u32 = 10_000;
    if request.rank > state.next_rank.saturating_add(FORGOTTEN_MAX) {
        return on_join(state, request, engine, false, false);
    }
    let mut change = on_join(state, &JoinReq { rank: u32::MAX, ..request.clone() }, engine, false, false)?;
    if let Some(Change::AddMember(member)) = &mut change {
        member.rank = request.rank;
    }
    Ok(change)
}

/// The change that a RAS event calls for. One about an earlier incarnation of an engine changes nothing.
///
/// # Errors
/// `INVAL`: it is malformed.
pub fn on_event(state: &State, event: &RasEvent) -> Result<Option<Change>> {
    let changed = match (event.id, state.members.get(&event.rank)) {
        (events::POOL_REPS_UPDATE, _) => return on_replicas(state, event),
        (events::ENGINE_DIED, Some(member)) if event.incarnation == 0 || event.incarnation >= member.incarnation => {
            state.member_becoming(event.rank, MemberState::Errored, &event.msg)
        }
        (events::SWIM_RANK_DEAD, Some(member))
            if event.incarnation == member.incarnation
                && properties::self_heal_policy(state).split(';').any(|word| word == "exclude") =>
        {
            let was_stopped = member.state == MemberState::Stopped;
            let why = if was_stopped { STOPPED_AND_EXCLUDED } else { &event.msg };
            let excluded = state.member_becoming(event.rank, MemberState::Excluded, why);
            excluded.inspect(|_| tracing::warn!("rank {} is excluded: {}", event.rank, event.msg))
        }
        _ => None,
    };
    Ok(changed.map(Change::UpdateMember))
}

/// The change for an engine that an administrator has stopped; `before` is its record from before that. The other ranks may have reported
/// it dead already.
pub fn on_stop(state: &State, before: &Member) -> Option<Change> {
    let now = state.members.get(&before.rank)?;
    let was_overtaken = before.state == MemberState::Joined && now.state == MemberState::Excluded;
    let changed = match was_overtaken && now.incarnation == before.incarnation {
        true => state.member_becoming(before.rank, MemberState::Excluded, STOPPED_AND_EXCLUDED),
        false => state.member_becoming(before.rank, MemberState::Stopped, ""),
    };
    changed.map(Change::UpdateMember)
}

/// Records which ranks have a pool's service now.
fn on_replicas(state: &State, event: &RasEvent) -> Result<Option<Change>> {
    let Some(ExtendedInfo::PoolSvcInfo(news)) = &event.extended_info else {
        return Err(Der::INVAL.err("an event about the replicas of a pool's service that doesn't name them"));
    };
    let pool = Uuid::parse_str(&event.pool_uuid)
        .map_err(|_| Der::INVAL.err(format!("event: {:?} is not a UUID", event.pool_uuid)))?;
    let known = state.pools.get(&pool).filter(|known| news.version > known.replicas_since && !news.svc_reps.is_empty());
    let (replicas, replicas_since) = (news.svc_reps.clone(), news.version);
    Ok(known.map(|known| Change::UpdatePool(PoolService { replicas, replicas_since, ..known.clone() })))
}

fn provider(uri: &str) -> &str {
    uri.split("://").next().unwrap_or(uri)
}

/// All engines of a system talk over the same provider.
fn check_provider(state: &State, new: &Member) -> Result<()> {
    let other = state
        .members
        .values()
        .find(|member| member.uuid != new.uuid && member.state == MemberState::Joined && !member.uri.is_empty());
    match other {
        Some(member) if provider(&member.uri) != provider(&new.uri) => Err(Der::INVAL.err(format!(
            "the engine's fabric provider is {}, the system's {}; set the same `provider`",
            provider(&new.uri),
            provider(&member.uri)
        ))),
        _ => Ok(()),
    }
}

/// Pools have placed their data by a rank's racks. Only the last part of its fault path, the host's name, may change.
fn check_racks(state: &State, old: &Member, new: &Member) -> Result<()> {
    let racks = |member: &Member| {
        member.fault_domain.trim_end_matches('/').rsplit_once('/').unwrap_or_default().0.to_lowercase()
    };
    let Some(pool) = state.pools.values().find(|pool| pool.ranks.contains(&old.rank) && racks(old) != racks(new))
    else {
        return Ok(());
    };
    let (rank, new, old) = (old.rank, &new.fault_domain, &old.fault_domain);
    let why = format!("rank {rank} has fault_path {new:?}, but pool {} has placed its data by {old:?}", pool.label);
    Err(Der::INVAL.err(format!("{why}; set that again, or retire the host and add it as a new rank")))
}

fn rejoin(known: &Member, mut member: Member, request: &JoinReq, moves: bool) -> Result<Member> {
    if known.state == MemberState::AdminExcluded {
        return Err(Der::EXCLUDED.err(format!(
            "rank {} was excluded by an administrator; `dmg system clear-exclude` lets it join again",
            known.rank
        )));
    }
    if request.rank != u32::MAX && request.rank != known.rank {
        return Err(Der::INVAL.err(format!(
            "engine {} claims rank {}, but is rank {} of the system",
            known.uuid, request.rank, known.rank
        )));
    }
    if known.address != member.address && !moves {
        return Err(Der::INVAL.err(format!(
            "engine {} (rank {}) runs on the server at {}, and joins from {} too: was its storage copied? Stop one of them",
            known.uuid, known.rank, known.address, member.address
        )));
    }
    member.rank = known.rank;
    Ok(member)
}

fn first_join(state: &State, mut member: Member, request: &JoinReq, founds: bool) -> Result<Member> {
    if let Some(twin) =
        predecessor(state, &member.address, &member.uri).filter(|it| it.state != MemberState::AdminExcluded)
    {
        return Err(Der::EXIST.err(format!(
            "rank {} has the same addresses ({}, {}) but another UUID: its storage was formatted again; `dmg system stop` \
             the engine and format it with --replace --force to take its place, or give it another port",
            twin.rank, twin.address, twin.uri
        )));
    }
    let depth = |path: &str| domains::levels(path).count();
    if let Some(other) = state.members.values().find(|it| depth(&it.fault_domain) != depth(&member.fault_domain)) {
        return Err(Der::INVAL.err(format!(
            "join: fault path {:?} is not as deep as {:?} of rank {}; give all hosts the same depth",
            member.fault_domain, other.fault_domain, other.rank
        )));
    }
    member.rank = match request.rank {
        u32::MAX if founds && request.idx == 0 && !state.members.contains_key(&0) => 0,
        u32::MAX => state.next_rank,
        claimed => {
            return Err(Der::INVAL.err(format!(
                "engine {} claims rank {claimed}, but the system doesn't know it: its storage belongs to another \
                 system, or the system database was lost",
                member.uuid
            )));
        }
    };
    Ok(member)
}

/// The member whose place an engine with these addresses takes. Of the fabric's it is the port that counts: hosts that are known by their
/// names can get other addresses.
pub(crate) fn predecessor<'a>(state: &'a State, address: &str, uri: &str) -> Option<&'a Member> {
    let port = uri.rsplit(':').next();
    let there = state.members.values().filter(|other| other.address == address && other.uri.rsplit(':').next() == port);
    there.max_by_key(|it| (it.state != MemberState::AdminExcluded, it.rank))
}

/// The new member in the place of the old one.
///
/// # Errors
/// `EXCLUDED`: an administrator keeps that rank out.
pub(super) fn take_place(old: &Member, new: Member) -> Result<Member> {
    match old.state {
        MemberState::AdminExcluded => Err(Der::EXCLUDED.err(format!(
            "rank {} was excluded by an administrator; `dmg system clear-exclude` lets it be replaced",
            old.rank
        ))),
        _ => Ok(Member { rank: old.rank, ..new }),
    }
}

/// The group map as engines take it.
pub fn group_map(state: &crate::system::state::State) -> GroupUpdateReq {
    let engine = |member: &crate::system::member::Member| group_update_req::Engine {
        rank: member.rank,
        uri: member.uri.clone(),
        incarnation: member.incarnation,
    };
    GroupUpdateReq { map_version: state.map_version, engines: state.group().map(engine).collect() }
}
