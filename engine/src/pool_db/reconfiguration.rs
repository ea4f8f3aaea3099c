//! Service replica reconfiguration: replaces the replicas of a pool service that are lost for good, and adds some as the pool grows, up
//! to the number that its redundancy factor asks for. Drained and retired ranks lose their votes, and replicas move to racks that have fewer.
//!
//! The leader does it ([`PoolDb::watch_replicas`]): it tells all ranks where the replicas are, and hears which of them exist. A replica
//! whose store is lost or damaged is removed from the voters, because without its log it could vote against what it has acknowledged. Its rank
//! may then get a new one.

use super::extras::Retired;
use super::records::{Change, Meta};
use crate::membership::cluster::Cluster;
use crate::node::conditions::{Kind, Severity};
use crate::pool_db::db::PoolDb;
use crate::rsvc::health::Alarm;
use daos_common::pool_map::{ComponentState, PoolMap, Target, Wanted};
use daos_common::props::{Prop, po};
use daos_common::{Der, Rank, Result, props};
use daos_wire::Opcode;
use daos_wire::pool::ReplicasRequest;
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::time::Duration;

/// Between looks at the replicas.
const LOOK: Duration = Duration::from_secs(2);

/// What ranks have said since the replicas are where they are.
#[derive(Default)]
struct Heard {
    /// Which ranks that are, by the log.
    since: Option<u64>,
    /// Who knows it.
    knows: BTreeSet<Rank>,
    /// The incarnations that were asked.
    incarnations: HashMap<Rank, Option<u64>>,
    /// Whose replica is gone.
    bare: BTreeSet<Rank>,
    /// Who failed to make one.
    unfit: BTreeSet<Rank>,
}

impl PoolDb {
    /// Looks after the replicas as long as this one leads in this tenure. `lacks_pool` is told of ranks that have nothing of the pool.
    pub(crate) async fn watch_replicas(self: Rc<Self>, cluster: Rc<Cluster>, lacks_pool: impl Fn(Rank)) {
        let (tenure, mut heard) = (self.replica.tenure(), Heard::default());
        let alarm = Alarm::new(&cluster.node, Kind::ServiceReplica, format!("service of pool {}", self.pool));
        loop {
            cluster.node.runtime.sleep(LOOK).await;
            if !self.replica.leads() || self.replica.tenure() != tenure {
                return;
            }
            if !cluster.has_lease() {
                continue;
            }
            match self.look_at_replicas(&cluster, &mut heard, &lacks_pool).await {
                Ok(()) => alarm.clear(),
                Err(error) => {
                    tracing::warn!("pool {}: its service gets no other replicas yet: {error}", self.pool);
                    let remedy =
                        "check that the ranks run, and that the file systems of their pools work and have space";
                    alarm.raise(Severity::Warning, format!("a replica can't be added or replaced: {error}"), remedy);
                }
            }
        }
    }

    async fn look_at_replicas(
        &self,
        cluster: &Rc<Cluster>,
        heard: &mut Heard,
        lacks_pool: &dyn Fn(Rank),
    ) -> Result<()> {
        let Some((since, replicas)) = self.replica.settle_members().await? else { return Ok(()) };
        if heard.since != Some(since) {
            *heard = Heard { since: Some(since), ..Heard::default() };
            self.note_replicas(cluster, since, &replicas).await?;
        }
        let map = self.map();
        let is_there =
            |rank: &Rank| *rank == cluster.node.rank() || (cluster.is_member(*rank) && !cluster.is_dead(*rank));
        let all_are = |rank: &Rank, state| map.targets_of(*rank).iter().all(|target| target.state == state);
        // One that was away may have lost what it had.
        heard.knows.retain(|rank| is_there(rank) && !all_are(rank, ComponentState::Down));
        heard.knows.retain(|rank| heard.incarnations.get(rank) == Some(&cluster.incarnation_of(*rank)));
        let refusing = self.replica.take_refusing();
        let asked: Vec<Rank> = map
            .ranks()
            .filter(|rank| is_there(rank) && (!heard.knows.contains(rank) || refusing.contains(rank)))
            .collect();
        heard.incarnations.extend(asked.iter().map(|rank| (*rank, cluster.incarnation_of(*rank))));
        let mut request = ReplicasRequest { pool: self.pool, replicas: replicas.clone(), since, make: false };
        for (rank, answer) in cluster.broadcast::<_, bool>(&asked, Opcode::PoolReplicas, &request).await {
            let has_one = match answer {
                Err(error) if error.code() == Der::NONEXIST => {
                    lacks_pool(rank);
                    false
                }
                Err(error) => {
                    tracing::debug!("pool {}: where its service is, rank {rank} doesn't know: {error}", self.pool);
                    continue;
                }
                Ok(has_one) => has_one,
            };
            heard.knows.insert(rank);
            if !has_one && replicas.contains(&rank) {
                heard.bare.insert(rank);
            }
        }
        let wanted = replicas_wanted(&self.state.borrow().props);
        let ready: Vec<Rank> = heard.knows.iter().copied().filter(|rank| all_are(rank, ComponentState::UpIn)).collect();
        let fit = ready.iter().copied().filter(|rank| !heard.unfit.contains(rank)).collect();
        let mut next = replacements(&map, &replicas, &heard.bare, fit, wanted);
        if next == replicas && !heard.unfit.is_empty() {
            heard.unfit.clear();
            next = replacements(&map, &replicas, &heard.bare, ready.clone(), wanted);
        }
        if next == replicas {
            next = without_leavers(&map, &replicas, &self.retired(), &heard.knows);
        }
        if next == replicas && replicas.iter().all(|rank| ready.contains(rank)) {
            next = rearranged(&map, &replicas, cluster.node.rank(), &ready, wanted);
        }
        if next == replicas {
            return Ok(());
        }
        let new: Vec<Rank> = next.iter().copied().filter(|rank| !replicas.contains(rank)).collect();
        // The log has at least this length when they count.
        (request.since, request.replicas, request.make) = (since + 1, next.clone(), true);
        for (rank, answer) in cluster.broadcast::<_, bool>(&new, Opcode::PoolReplicas, &request).await {
            if let Err(error) = answer {
                heard.unfit.insert(rank);
                return Err(error);
            }
        }
        self.replica.change_members(&new, &next).await?;
        tracing::info!("pool {}: its service is on ranks {next:?}, it was on {replicas:?}", self.pool);
        Ok(())
    }

    /// Makes known where the replicas are: to the pool's records, from which clients hear it, and to daos_server.
    async fn note_replicas(&self, cluster: &Rc<Cluster>, since: u64, replicas: &[Rank]) -> Result<()> {
        let meta = self.state.borrow().meta.clone();
        let is_news = |meta: &Meta| {
            meta.service_ranks.iter().collect::<BTreeSet<_>>() != replicas.iter().collect::<BTreeSet<_>>()
        };
        if let Some(meta) = meta.filter(is_news) {
            self.change(vec![Change::Meta(Meta { service_ranks: replicas.to_vec(), ..meta })])?;
            self.settled().await?;
        }
        cluster.node.report_replicas(self.pool, since, replicas);
        Ok(())
    }
}

/// How many replicas a pool with these properties is to have.
pub fn replicas_wanted(props: &[Prop]) -> usize {
    2 * props::number(props, po::SVC_REDUN_FAC) as usize + 1
}

/// The ranks that are to have the replicas, in order. Those that have one keep it while they are in the pool, or while nobody can take
/// their place. `ready`: who could have one.
fn replacements(map: &PoolMap, replicas: &[Rank], bare: &BTreeSet<Rank>, ready: Vec<Rank>, wanted: usize) -> Vec<Rank> {
    let is_out = |rank: Rank| map.targets_of(rank).iter().all(|target| target.state == ComponentState::DownOut);
    let (lost, kept): (Vec<Rank>, Vec<Rank>) =
        replicas.iter().filter(|rank| !bare.contains(rank)).partition(|rank| is_out(**rank));
    let (count, wanted) = (kept.len(), wanted.max(replicas.len()));
    let others = ready.into_iter().filter(|rank| !replicas.contains(rank)).collect();
    let mut chosen = spread(map, kept, others, wanted);
    let missing = replicas.len().saturating_sub(chosen.len());
    chosen.extend(lost.into_iter().take(missing));
    // An even number survives no more losses.
    if chosen.len().is_multiple_of(2) && chosen.len() > count {
        chosen.pop();
    }
    chosen.sort_unstable();
    chosen
}

/// The voters without those on retired or drained ranks, if a majority of the rest is `up`. One drained rank that is up stays where
/// it makes the number odd.
fn without_leavers(map: &PoolMap, replicas: &[Rank], retired: &Retired, up: &BTreeSet<Rank>) -> Vec<Rank> {
    let has_left =
        |it: &Target| retired.has(it) || (it.state == ComponentState::DownOut && it.wanted == Wanted::Drained);
    let (left, mut kept): (Vec<Rank>, Vec<Rank>) =
        replicas.iter().partition(|rank| map.targets_of(**rank).iter().all(has_left));
    if kept.len().is_multiple_of(2) {
        kept.extend(left.into_iter().find(|rank| up.contains(rank) && !retired.0.contains(rank)));
    }
    kept.sort_unstable();
    if 2 * kept.iter().filter(|rank| up.contains(rank)).count() > kept.len() { kept } else { replicas.to_vec() }
}

/// For voters that all work: no more than are `wanted`, or else one of them in a less crowded place. The leader stays.
fn rearranged(map: &PoolMap, replicas: &[Rank], leader: Rank, ready: &[Rank], wanted: usize) -> Vec<Rank> {
    let paths = map.fault_paths();
    let without = |rank: Rank| replicas.iter().copied().filter(|other| *other != rank).collect::<Vec<_>>();
    let moved = |old: Rank| {
        let rest = without(old);
        let new =
            ready.iter().filter(|rank| !replicas.contains(rank)).min_by_key(|rank| crowding(&paths, &rest, **rank))?;
        (crowding(&paths, &rest, *new) < crowding(&paths, &rest, old)).then(|| [rest, vec![*new]].concat())
    };
    // An even number survives no more hosts than one less, and may not survive a rack.
    let wanted = if replicas.len().is_multiple_of(2) && depends_on_a_rack(map, replicas) {
        wanted.min(replicas.len() - 1)
    } else {
        wanted
    };
    let mut next = match replicas.len() > wanted {
        true => spread(map, vec![leader], without(leader), wanted),
        false => without(leader).into_iter().find_map(moved).unwrap_or_else(|| replicas.to_vec()),
    };
    next.sort_unstable();
    next
}

/// Whether one of three or more racks has at least half of the voters.
pub(crate) fn depends_on_a_rack(map: &PoolMap, voters: &[Rank]) -> bool {
    let paths = map.fault_paths();
    let racks = |depth: usize| {
        let mut counts = HashMap::<u32, usize>::new();
        let above_hosts = voters.iter().filter_map(|rank| paths.get(rank)?.split_last()?.1.get(depth));
        above_hosts.for_each(|rack| *counts.entry(*rack).or_default() += 1);
        counts
    };
    let top = (0..).map(racks).find(|counts| counts.len() != 1).unwrap_or_default();
    top.len() > 2 && top.values().any(|count| 2 * count >= voters.len())
}

/// For each level of a rank's fault path, from the top: how many of the `chosen` are there too.
fn crowding(paths: &HashMap<Rank, Vec<u32>>, chosen: &[Rank], rank: Rank) -> Vec<usize> {
    let count =
        |domain| chosen.iter().filter(|other| paths.get(other).is_some_and(|path| path.contains(domain))).count();
    paths.get(&rank).into_iter().flatten().map(count).collect()
}

/// `chosen` and so many of the `others` that there are `wanted`: those that share the fewest racks and hosts with the ones before them.
pub fn spread(map: &PoolMap, mut chosen: Vec<Rank>, mut others: Vec<Rank>, wanted: usize) -> Vec<Rank> {
    let paths = map.fault_paths();
    while chosen.len() < wanted && !others.is_empty() {
        let best = (0..others.len()).min_by_key(|index| crowding(&paths, &chosen, others[*index])).unwrap_or(0);
        chosen.push(others.remove(best));
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::pool_map::RankPlace;

    fn ranks(numbers: impl IntoIterator<Item = u32>) -> Vec<Rank> {
        numbers.into_iter().map(Rank).collect()
    }

    /// Aim: whoever is lost is replaced, one place at a time if need be; nobody goes without a successor but one whose replica is gone.
    #[test]
    fn lost_replicas_are_replaced() {
        let places: Vec<_> = (0..6)
            .map(|rank| RankPlace { rank: Rank(rank), targets: 1, fault_domain: format!("/host{rank}") })
            .collect();
        let next = |replicas: &[u32], bare: &[u32], out: &[u32], ready: &[u32], wanted| {
            let mut map = PoolMap::from_ranks(1, &places).unwrap();
            map.targets
                .iter_mut()
                .filter(|it| out.contains(&it.rank.0))
                .for_each(|it| it.state = ComponentState::DownOut);
            let [replicas, bare, ready] = [replicas, bare, ready].map(|numbers| ranks(numbers.iter().copied()));
            replacements(&map, &replicas, &bare.into_iter().collect(), ready, wanted)
        };
        assert_eq!(next(&[0, 1, 2], &[], &[], &[0, 1, 2, 3], 3), ranks(0..3));
        assert_eq!(next(&[0, 1, 2], &[], &[2], &[0, 1, 3], 3), ranks([0, 1, 3]));
        assert_eq!(next(&[0, 1, 2], &[], &[2], &[0, 1], 3), ranks(0..3));
        assert_eq!(next(&[0, 1, 2, 3, 4], &[], &[2, 3], &[0, 1, 4, 5], 5), ranks([0, 1, 2, 4, 5]));
        assert_eq!(next(&[0, 1, 2], &[2], &[], &[0, 1, 2], 3), ranks(0..2));
        assert_eq!(next(&[0, 1], &[], &[], &[0, 1, 2], 3), ranks(0..3));
        assert_eq!(next(&[0], &[], &[], &[0, 1], 5), ranks([0]));
        assert_eq!(next(&[0], &[], &[], &[0, 1, 2, 3], 5), ranks(0..3));
        assert_eq!(next(&[0, 1, 2], &[], &[], &[], 1), ranks(0..3));
    }

    /// Aim: voters move to new racks one at a time, and go with their ranks unless that would cost the quorum.
    #[test]
    fn voters_follow_the_hosts() {
        let place = |rank| RankPlace { rank: Rank(rank), targets: 1, fault_domain: format!("/{}/{rank}", rank / 3) };
        let mut map = PoolMap::from_ranks(1, &(0..9).map(place).collect::<Vec<_>>()).unwrap();
        let step = |voters: Vec<Rank>, wanted| rearranged(&map, &voters, Rank(0), &ranks(0..9), wanted);
        assert_eq!(step(ranks(0..3), 3), ranks([0, 2, 3]));
        assert_eq!(step(step(ranks([0, 2, 3]), 3), 3), ranks([0, 3, 6]));
        assert_eq!(step(ranks([0, 1, 3, 4, 6]), 3), ranks([0, 3, 6]));

        map.targets[3..5].iter_mut().for_each(|it| it.state = ComponentState::DownOut);
        let retired = Retired([Rank(3), Rank(4)].into());
        let left = |retired, up| without_leavers(&map, &ranks(0..5), retired, &ranks(0..up).into_iter().collect());
        assert_eq!(left(&retired, 3), ranks(0..3));
        assert_eq!(left(&retired, 1), ranks(0..5));
        assert_eq!(left(&Retired::default(), 3), ranks(0..5));
    }

    /// Aim: of four voters in three racks one goes, so that no rack has half of them. Five stay, since they survive two hosts.
    #[test]
    fn no_rack_keeps_half_of_the_votes() {
        let place = |(rank, rack)| RankPlace { rank: Rank(rank), targets: 1, fault_domain: format!("/{rack}/{rank}") };
        let map = PoolMap::from_ranks(1, &(0..).zip("abccc".chars()).map(place).collect::<Vec<_>>()).unwrap();
        let voters = |count| rearranged(&map, &ranks(0..count), Rank(3), &ranks(0..count), 5);
        assert_eq!(voters(4), ranks([0, 1, 3]));
        assert_eq!(replacements(&map, &voters(4), &BTreeSet::new(), ranks(0..4), 5), voters(4));
        assert!(voters(5).len() == 5 && depends_on_a_rack(&map, &voters(5)));
    }
}
