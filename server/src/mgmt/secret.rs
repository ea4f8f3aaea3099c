//! The engines' secret in the system database, and when it is enforced.
//!
//! It is made when it is first asked for. For each engine the database notes the last incarnation that has it; the secret is enforced while
//! that is the current one of every member. So a system enforces it when its last rank is upgraded, and stops when one joins with the
//! first release again. Both are kept among the properties, under names that can be neither set nor read as such: replicas of the first
//! release carry them along.

use crate::node::server::Server;
use crate::system::member::MemberState;
use crate::system::state::{Change, State};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use daos_common::{Der, Result};
use daos_proto::mgmt::{EngineSecret, EngineSecretReq};
use rand::Rng;
use std::collections::BTreeMap;
use uuid::Uuid;

const SECRET: &str = "engine_secret";
/// More engines than a host has.
const HOLDERS_MAX: usize = 256;

/// Notes who has the secret, and gives it.
///
/// # Errors
/// `NOTAPPLICABLE`: the system has no certificates, so anybody could ask; `INVAL`; those of the database.
pub async fn engine_secret(server: &Server, request: &EngineSecretReq) -> Result<EngineSecret> {
    if server.config.transport.allow_insecure {
        return Err(Der::NOTAPPLICABLE.err("a system without certificates has no secret for its engines"));
    }
    if request.holders.len() > HOLDERS_MAX {
        return Err(Der::INVAL.err(format!("{} engines on one host; at most {HOLDERS_MAX}", request.holders.len())));
    }
    let parse = |text: &str| Uuid::parse_str(text).map_err(|_| Der::INVAL.err(format!("{text:?} is not a UUID")));
    let holders =
        request.holders.iter().map(|it| Ok((parse(&it.uuid)?, it.incarnation))).collect::<Result<Vec<_>>>()?;
    let mut state = server.replica()?.state();
    if change(&state, &holders).is_some() {
        state = server.replica()?.commit(|state| Ok(change(state, &holders))).await?;
    }
    let secret = state.properties.get(SECRET).and_then(|text| BASE64_STANDARD.decode(text).ok());
    let secret = secret.ok_or_else(|| Der::DF_INVAL.err("the engines' secret in the system database is damaged"))?;
    Ok(EngineSecret { secret, enforced: is_enforced(&state) })
}

/// What the database lacks of the secret and of these holders.
fn change(state: &State, holders: &[(Uuid, u64)]) -> Option<Change> {
    let news = holders.iter().filter(|(uuid, incarnation)| !holds(state, *uuid, *incarnation));
    let mut values: BTreeMap<_, _> = news.map(|(uuid, incarnation)| (key(*uuid), incarnation.to_string())).collect();
    if !state.properties.contains_key(SECRET) {
        let mut secret = [0; 32];
        rand::rng().fill_bytes(&mut secret);
        values.insert(SECRET.to_owned(), BASE64_STANDARD.encode(secret));
    }
    (!values.is_empty()).then_some(Change::SetProperties(values))
}

fn key(engine: Uuid) -> String {
    format!("{SECRET}/{engine}")
}

/// A new start is noted before it joins, so the note may be ahead of the member.
fn holds(state: &State, engine: Uuid, incarnation: u64) -> bool {
    state.properties.get(&key(engine)).and_then(|noted| noted.parse::<u64>().ok()) >= Some(incarnation)
}

fn is_enforced(state: &State) -> bool {
    state.members.values().all(|it| it.state == MemberState::AdminExcluded || holds(state, it.uuid, it.incarnation))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::member::Member;

    fn member(rank: u32, incarnation: u64, state: MemberState) -> Member {
        let (uuid, text) = (Uuid::from_u128(rank.into()), String::new);
        Member {
            rank,
            uuid,
            incarnation,
            address: text(),
            uri: text(),
            contexts: 1,
            fault_domain: text(),
            state,
            info: text(),
            updated_s: 0,
        }
    }

    fn note(state: &mut State, rank: u32, incarnation: u64) {
        state.apply(&change(state, &[(Uuid::from_u128(rank.into()), incarnation)]).unwrap()).unwrap();
    }

    /// Aim: it is enforced from the upgrade of the last rank, without a gap over restarts, until a rank joins without it; it never changes.
    #[test]
    fn upgrade_restart_and_downgrade() {
        let mut state = State::new("test");
        (0..2).for_each(|rank| state.apply(&Change::AddMember(member(rank, 10, MemberState::Joined))).unwrap());
        note(&mut state, 0, 10);
        let secret = state.properties[SECRET].clone();
        assert!(!is_enforced(&state) && change(&state, &[(Uuid::from_u128(0), 10)]).is_none());
        for incarnation in [20, 30] {
            note(&mut state, 1, incarnation);
            assert!(is_enforced(&state));
            state.apply(&Change::UpdateMember(member(1, incarnation, MemberState::Joined))).unwrap();
            assert!(is_enforced(&state));
        }
        for (member_state, enforced) in
            [(MemberState::Joined, false), (MemberState::Excluded, false), (MemberState::AdminExcluded, true)]
        {
            state.apply(&Change::UpdateMember(member(1, 40, member_state))).unwrap();
            assert_eq!(is_enforced(&state), enforced, "{member_state:?}");
        }
        assert_eq!(state.properties[SECRET], secret);
    }
}
