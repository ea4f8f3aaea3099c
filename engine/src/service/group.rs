//! The system's engines, and calls to them. How their map gets around is in [`spread`].
//!
//! [`spread`]: super::spread

use super::Service;
use daos_common::checksum::Kind;
use daos_common::{Der, Rank, Result};
use daos_fabric::Request;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::mgmt::{GroupMember, GroupNews, RankInfoReply, RankInfoRequest};
use futures_util::TryFutureExt;
use futures_util::future::{Either, select};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// Between looks whether a rank that owes an answer is dead.
const LOOK: Duration = Duration::from_millis(500);

/// The engines by rank.
#[derive(Clone, Default)]
pub struct Group {
    version: u32,
    members: BTreeMap<Rank, GroupMember>,
}

impl Group {
    /// Takes a version of the map; an older one than is known changes nothing. Whether it was newer.
    pub fn learn(&mut self, version: u32, members: Vec<GroupMember>) -> bool {
        if version < self.version {
            return false;
        }
        let newer = version > self.version;
        self.version = version;
        self.members = members.into_iter().map(|member| (member.rank, member)).collect();
        newer
    }

    /// Takes a newer version that another engine tells of; whether it was one, and could be made from what is known here.
    pub fn hear(&mut self, version: u32, news: &GroupNews) -> bool {
        if version <= self.version {
            return false;
        }
        let next = match news {
            GroupNews::Whole(members) => Group::new(version, members),
            GroupNews::Changes { changed, gone, checksum } => {
                let kept = self.members.values().filter(|member| !gone.contains(&member.rank));
                let next = Group::new(version, kept.chain(changed));
                if next.checksum() != *checksum {
                    return false;
                }
                next
            }
        };
        *self = next;
        true
    }

    /// Drops a rank.
    pub fn forget(&mut self, rank: Rank) {
        self.members.remove(&rank);
    }

    /// What is new since an earlier map.
    pub fn news_since(&self, earlier: &Group) -> GroupNews {
        let is_new = |member: &&GroupMember| earlier.member(member.rank) != Some(*member);
        let is_gone = |rank: &&Rank| !self.members.contains_key(rank);
        GroupNews::Changes {
            changed: self.members().filter(is_new).cloned().collect(),
            gone: earlier.members.keys().filter(is_gone).copied().collect(),
            checksum: self.checksum(),
        }
    }

    fn new<'a>(version: u32, members: impl IntoIterator<Item = &'a GroupMember>) -> Group {
        Group { version, members: members.into_iter().map(|member| (member.rank, member.clone())).collect() }
    }

    fn checksum(&self) -> u64 {
        let (members, mut sum) = (self.members().collect::<Vec<_>>(), Vec::new());
        Kind::Crc64.sum(&wire::encode(&members).unwrap_or_default(), &mut sum);
        sum.first_chunk().map_or(0, |sum| u64::from_le_bytes(*sum))
    }

    /// Its version; 0 before the first.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Its engines, by rank.
    pub fn members(&self) -> impl Iterator<Item = &GroupMember> {
        self.members.values()
    }

    /// The engine of a rank.
    pub fn member(&self, rank: Rank) -> Option<&GroupMember> {
        self.members.get(&rank)
    }
}

impl Service {
    /// Version of the group map known here.
    pub fn group_version(&self) -> u32 {
        self.group.borrow().version()
    }

    /// Whether a rank is in the group map.
    pub fn is_member(&self, rank: Rank) -> bool {
        self.group.borrow().members.contains_key(&rank)
    }

    /// That a rank is in the group map, and not taken for dead.
    ///
    /// # Errors
    /// `UNREACH`.
    pub fn check_up(&self, rank: Rank) -> Result<()> {
        if !self.is_member(rank) || self.is_dead(rank) {
            return Err(Der::UNREACH.err(format!("rank {rank} is not up; start it first (dmg system start)")));
        }
        Ok(())
    }

    /// Ranks of the group map.
    pub fn group_ranks(&self) -> Vec<Rank> {
        self.group.borrow().members.keys().copied().collect()
    }

    /// Calls context 0 of a rank; on this rank directly.
    ///
    /// # Errors
    /// What the rank answers; `OOG`: not in the group map; `TIMEDOUT`, `UNREACH`.
    pub async fn call_rank<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        request: &Q,
    ) -> Result<R> {
        self.call_rank_within(rank, opcode, request, self.timeout).await
    }

    /// As [`Service::call_rank`], with a limit of its own.
    ///
    /// # Errors
    /// As [`Service::call_rank`].
    pub async fn call_rank_within<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        request: &Q,
        limit: Duration,
    ) -> Result<R> {
        let answer = self.call_raw(rank, opcode, wire::encode(request)?, limit).await?;
        wire::decode(&answer)
    }

    /// URIs of a rank's contexts.
    ///
    /// # Errors
    /// As [`Service::call_rank`]; `STALE`: another rank answers at its address.
    pub async fn context_uris(self: &Rc<Self>, rank: Rank) -> Result<Vec<String>> {
        let request = RankInfoRequest { system: self.system.clone() };
        let info: RankInfoReply = self.call_rank(rank, Opcode::RankInfo, &request).await?;
        if info.rank != rank {
            return Err(Der::STALE.err(format!("rank {} answers at the address of rank {rank}", info.rank)));
        }
        Ok(info.context_uris)
    }

    pub(super) async fn call_raw(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>> {
        if rank == self.rank() {
            return self.clone().execute(opcode, body).await;
        }
        let uri = self.group.borrow().members.get(&rank).map(|member| member.uri.clone());
        let uri = uri.ok_or_else(|| Der::OOG.err(format!("rank {rank} is not in the group map")))?;
        let endpoint = self.runtime.endpoint();
        let peer = endpoint.peer(&uri)?;
        let request = Request { opcode: opcode as u16, body, payload: &[], timeout };
        let answer = endpoint.call_authenticated(&peer, request).map_err(|error| error.at(format!("rank {rank}")));
        match select(pin!(answer), pin!(self.death_of(rank))).await {
            Either::Left((reply, _)) => Ok(reply?.message.body().to_vec()),
            Either::Right(_) => Err(Der::UNREACH.err(format!("rank {rank} is dead"))),
        }
    }

    /// Waits until a rank is found dead: what it still owes will not come.
    async fn death_of(&self, rank: Rank) {
        while !self.is_dead(rank) {
            self.runtime.sleep(LOOK).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(version: u32, members: &[(u32, u64)]) -> Group {
        let member = |&(rank, incarnation): &(u32, u64)| GroupMember {
            rank: Rank(rank),
            uri: format!("at {rank}"),
            incarnation,
        };
        Group::new(version, &members.iter().map(member).collect::<Vec<_>>())
    }

    /// Aim: changes lead from any map in between to the new one, from others nowhere, and never back.
    #[test]
    fn changes_of_the_map() {
        let old = group(3, &[(0, 1), (1, 1), (2, 1)]);
        let new = group(6, &[(0, 1), (2, 2), (3, 1)]);
        let news = new.news_since(&old);
        let GroupNews::Changes { changed, gone, .. } = &news else { panic!() };
        assert_eq!((changed.len(), &gone[..]), (2, &[Rank(1)][..]));
        for mut between in [old.clone(), group(4, &[(0, 1), (1, 1), (2, 2)]), group(5, &[(0, 1), (2, 2)])] {
            assert!(between.hear(6, &news));
            assert!(between.members().eq(new.members()) && between.version() == 6);
            assert!(!between.hear(6, &news) && !between.hear(5, &old.news_since(&new)));
        }
        let mut other = group(2, &[(0, 1)]);
        other.members.insert(Rank(9), GroupMember { rank: Rank(9), uri: String::new(), incarnation: 1 });
        assert!(!other.hear(6, &news) && other.version() == 2);
        assert!(
            other.hear(6, &GroupNews::Whole(new.members().cloned().collect())) && other.members().eq(new.members())
        );
    }
}
