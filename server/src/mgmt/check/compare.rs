//! What is wrong with a pool: the system database, the parts of the pool on all ranks and its service are compared.
//!
//! | phase | compared |
//! |---|---|
//! | `CSP_POOL_LIST` | whether database and ranks both know the pool, and whether its service can find a leader |
//! | `CSP_POOL_MBS` | the ranks of the service and of the pool map with those that have something |
//! | `CSP_POOL_CLEANUP` | labels |
//! | `CSP_CONT_CLEANUP` | containers of the service with those on targets |
//!
//! Each finding says what can be done, the suggestion first. Where that would destroy data that may be of worth, an administrator
//! is asked unless a policy says otherwise.

use crate::system::{PoolService, PoolState, ranks};
use daos_proto::chk::{
    CheckInconsistAction as Action, CheckInconsistClass as Class, CheckScanPhase as Phase, PoolLook, ServiceLook,
};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The phases of a pool's check, in order.
pub const PHASES: [Phase; 4] = [Phase::CspPoolList, Phase::CspPoolMbs, Phase::CspPoolCleanup, Phase::CspContCleanup];

/// What is known of one pool.
pub struct Known {
    /// The pool.
    pub pool: Uuid,
    /// What the database has.
    pub entry: Option<PoolService>,
    /// What ranks have.
    pub parts: Vec<(u32, PoolLook)>,
    /// The ranks that were looked at.
    pub looked_at: BTreeSet<u32>,
}

/// Something that is wrong.
pub struct Found {
    /// What kind of thing.
    pub class: Class,
    /// The rank, target and container that it is about, if any.
    pub rank: Option<u32>,
    /// See `rank`.
    pub target: Option<u32>,
    /// See `rank`.
    pub container: Option<Uuid>,
    /// In words.
    pub text: String,
    /// What can be done, the suggestion first.
    pub choices: Vec<Choice>,
    /// An administrator decides unless a policy does.
    pub asks: bool,
}

/// Something that can be done.
pub struct Choice {
    /// What kind of thing.
    pub action: Action,
    /// In words.
    pub text: String,
    /// How.
    pub repair: Repair,
}

/// How something is repaired.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Repair {
    /// It is left as it is.
    Nothing,
    /// The database gets this entry, or in place of that which it has.
    Enter(PoolService),
    /// The database loses its entry.
    Forget,
    /// All that there is of the pool is deleted.
    Destroy,
    /// These ranks take note that the service has these replicas.
    SetService { on: Vec<u32>, replicas: Vec<u32> },
    /// A rank, or a target of it, goes out of the pool map.
    Exclude { rank: u32, target: Option<u32> },
    /// A rank opens the part of which it has lost its record.
    Adopt { rank: u32, replicas: Vec<u32> },
    /// A rank's part is deleted.
    DropShare(u32),
    /// A container's parts on these ranks are deleted.
    DropContainer { on: Vec<u32>, container: Uuid },
    /// The service gets this label.
    Relabel(String),
}

impl Found {
    fn new(class: Class, text: String, choices: Vec<Choice>) -> Found {
        let leave = Choice { action: Action::CiaIgnore, text: "leave it as it is".into(), repair: Repair::Nothing };
        let choices = choices.into_iter().chain([leave]).collect();
        Found { class, rank: None, target: None, container: None, text, choices, asks: false }
    }
}

fn choice(action: Action, text: impl Into<String>, repair: Repair) -> Choice {
    Choice { action, text: text.into(), repair }
}

impl Known {
    /// The replicas of the service that can be read, with their ranks.
    fn replicas(&self) -> impl Iterator<Item = (u32, &ServiceLook)> {
        let replicas = self.parts.iter().filter_map(|(rank, part)| Some((*rank, part.service.as_ref()?)));
        replicas.filter(|(_, replica)| replica.status == 0)
    }

    /// The replica that leads, if one does.
    pub fn leader(&self) -> Option<(u32, &ServiceLook)> {
        self.replicas().filter(|(_, replica)| replica.leads).max_by_key(|(_, replica)| replica.last_term)
    }

    /// Whether the replicas that are there can agree on a leader: one gets the votes of most, which is those whose logs aren't ahead of
    /// its own.
    pub fn can_lead(&self) -> bool {
        let leads = self.leader().is_some();
        leads
            || self.replicas().any(|(rank, candidate)| {
                let votes = self.replicas().filter(|(voter, replica)| {
                    candidate.replicas.contains(voter) && log_of(replica) <= log_of(candidate)
                });
                candidate.replicas.contains(&rank) && 2 * votes.count() > candidate.replicas.len()
            })
    }

    /// The label that the pool has by itself.
    pub fn own_label(&self) -> Option<String> {
        self.leader().or_else(|| self.best()).map(|(_, service)| service.label.clone())
    }

    /// The replica that knows most, where none can lead.
    fn best(&self) -> Option<(u32, &ServiceLook)> {
        let founded = self.replicas().filter(|(_, replica)| replica.map_version > 0);
        founded.max_by_key(|(_, replica)| (replica.map_version, log_of(replica)))
    }

    /// What is wrong in a phase. Those behind the first need a leader.
    pub fn compare(&self, phase: Phase, label: impl Fn(&str) -> String) -> Vec<Found> {
        match (phase, self.leader()) {
            (Phase::CspPoolList, _) => self.compare_presence(label),
            (Phase::CspPoolMbs, Some(leader)) => self.compare_ranks(leader.1),
            (Phase::CspPoolCleanup, Some(leader)) => self.compare_labels(leader.1, label),
            (Phase::CspContCleanup, Some(leader)) => self.compare_containers(leader.1),
            _ => Vec::new(),
        }
    }

    fn compare_presence(&self, label: impl Fn(&str) -> String) -> Vec<Found> {
        if self.parts.is_empty() {
            let gone = choice(Action::CiaDiscard, "remove it from the system database", Repair::Forget);
            let text = "the system database has this pool, and no rank has any of it";
            let asks = self.entry.iter().flat_map(|entry| &entry.ranks).any(|rank| !self.looked_at.contains(rank));
            return vec![Found { asks, ..Found::new(Class::CicPoolNonexistOnEngine, text.into(), vec![gone]) }];
        }
        // What they hold may change all other findings.
        let orphans: Vec<Found> =
            self.parts.iter().filter(|(_, part)| part.adoptable).map(|(rank, _)| self.orphan(*rank)).collect();
        if !orphans.is_empty() {
            return orphans;
        }
        let destroy = || choice(Action::CiaDiscard, "delete the pool with all its data", Repair::Destroy);
        let Some((rank, best)) = self.leader().or_else(|| self.best()) else {
            // It was never told to anybody that a pool exists whose creation was cut off.
            let asks = self.entry.as_ref().is_none_or(|entry| entry.state != PoolState::Creating);
            let text = "no replica of the pool's service is left that could be read: nobody knows its containers";
            return vec![Found {
                asks,
                ..Found::new(Class::CicPoolLessSvcWithoutQuorum, text.into(), vec![destroy()])
            }];
        };
        let mut found = Vec::new();
        if !self.can_lead() {
            let on = self.parts.iter().map(|(rank, _)| *rank).collect();
            let text = format!(
                "too few replicas of the pool's service are left to agree on a leader: {} of {}",
                self.replicas().count(),
                best.replicas.len()
            );
            let go_on = format!("go on from the replica of rank {rank} alone; the last changes may be lost");
            let go_on = choice(Action::CiaTrustPs, go_on, Repair::SetService { on, replicas: vec![rank] });
            // The others may only be away.
            let asks = best.replicas.iter().any(|rank| !self.looked_at.contains(rank));
            found.push(Found { asks, ..Found::new(Class::CicPoolLessSvcWithoutQuorum, text, vec![go_on, destroy()]) });
        }
        if self.entry.is_none() {
            let part = self.parts.iter().find(|(_, part)| part.damaged_targets.is_empty());
            let entry = PoolService {
                uuid: self.pool,
                label: label(&best.label),
                state: PoolState::Ready,
                replicas: if self.can_lead() { best.replicas.clone() } else { vec![rank] },
                replicas_since: 0,
                ranks: best.ranks.clone(),
                tier_bytes: part.map(|(_, part)| part.tier_bytes.clone()).unwrap_or_default(),
            };
            let text = format!("ranks have the pool {:?}, and the system database doesn't", best.label);
            let add = format!("enter it into the system database as {:?}", entry.label);
            let add = choice(Action::CiaReadd, add, Repair::Enter(entry));
            found.push(Found::new(Class::CicPoolNonexistOnMs, text, vec![add, destroy()]));
        }
        found
    }

    fn orphan(&self, rank: u32) -> Found {
        let of_service = self.leader().or_else(|| self.best()).map(|(_, service)| &service.replicas);
        let replicas = of_service.or(self.entry.as_ref().map(|entry| &entry.replicas));
        let adopt = Repair::Adopt { rank, replicas: replicas.cloned().unwrap_or_else(|| vec![rank]) };
        let choices = vec![
            choice(Action::CiaReadd, "adopt it; check the pool again afterwards", adopt),
            choice(Action::CiaDiscard, "delete what the rank has of it", Repair::DropShare(rank)),
        ];
        let text = format!("rank {rank} has data of the pool, and has lost its record of it");
        Found { rank: Some(rank), asks: replicas.is_none(), ..Found::new(Class::CicEngineHasNoStorage, text, choices) }
    }

    fn compare_ranks(&self, service: &ServiceLook) -> Vec<Found> {
        let mut found = Vec::new();
        if let Some(entry) = &self.entry {
            let sorted = |list: &[u32]| list.iter().copied().collect::<BTreeSet<u32>>();
            if sorted(&entry.replicas) != sorted(&service.replicas) || entry.state == PoolState::Creating {
                let text = format!(
                    "the system database has the pool's service on ranks {}, it is on {}",
                    ranks::format(entry.replicas.clone()),
                    ranks::format(service.replicas.clone())
                );
                let entry = PoolService {
                    replicas: service.replicas.clone(),
                    replicas_since: 0,
                    state: PoolState::Ready,
                    ..entry.clone()
                };
                let correct = choice(Action::CiaTrustPs, "correct the system database", Repair::Enter(entry));
                found.push(Found::new(Class::CicPoolBadSvcl, text, vec![correct]));
            }
        }
        for (rank, part) in &self.parts {
            found.extend(self.compare_rank(service, *rank, part).map(|one| Found { rank: Some(*rank), ..one }));
        }
        let is_up = |rank: &&u32| !service.down_ranks.contains(rank) && self.looked_at.contains(rank);
        for rank in service.ranks.iter().filter(is_up) {
            if self.parts.iter().all(|(other, _)| other != rank) {
                found.push(without_storage(*rank, None));
            }
        }
        found
    }

    fn compare_rank<'a>(
        &self,
        service: &'a ServiceLook,
        rank: u32,
        part: &'a PoolLook,
    ) -> impl Iterator<Item = Found> + use<'a> {
        let is_known = service.ranks.contains(&rank);
        let orphan = (!is_known).then(|| {
            let delete = choice(Action::CiaDiscard, "delete what the rank has of it", Repair::DropShare(rank));
            let text = format!("rank {rank} has a part of the pool, and the pool map doesn't know the rank");
            Found { asks: true, ..Found::new(Class::CicEngineNonexistInMap, text, vec![delete]) }
        });
        let down = service.down_ranks.contains(&rank).then(|| {
            let text = format!("rank {rank} is out of the pool; `dmg pool reintegrate` takes it back with what it has");
            Found::new(Class::CicEngineDownInMap, text, Vec::new())
        });
        let is_left_over = is_known && part.service.is_some() && !service.replicas.contains(&rank);
        let left_over = is_left_over.then(|| {
            let repair = Repair::SetService { on: vec![rank], replicas: service.replicas.clone() };
            let delete = choice(Action::CiaDiscard, "delete that replica", repair);
            let text = format!("rank {rank} has a replica of the pool's service that isn't one of it any more");
            Found::new(Class::CicPoolMoreSvc, text, vec![delete])
        });
        let damaged = part.damaged_targets.iter().filter(move |_| is_known && !service.down_ranks.contains(&rank));
        let damaged = damaged.map(move |target| without_storage(rank, Some(*target)));
        orphan.into_iter().chain(down).chain(left_over).chain(damaged)
    }

    fn compare_labels(&self, service: &ServiceLook, label: impl Fn(&str) -> String) -> Vec<Found> {
        let Some(entry) = self.entry.as_ref().filter(|entry| entry.label != service.label) else { return Vec::new() };
        let own = PoolService { label: label(&service.label), ..entry.clone() };
        let of_database = format!("use {:?}", entry.label);
        let of_service = format!("use {:?}", own.label);
        let choices = vec![
            choice(Action::CiaTrustMs, of_database, Repair::Relabel(entry.label.clone())),
            choice(Action::CiaTrustPs, of_service, Repair::Enter(own)),
        ];
        let text = format!("the system database has the label {:?}, the pool itself {:?}", entry.label, service.label);
        vec![Found::new(Class::CicPoolBadLabel, text, choices)]
    }

    fn compare_containers(&self, service: &ServiceLook) -> Vec<Found> {
        let all: BTreeSet<&String> = self.parts.iter().flat_map(|(_, part)| &part.containers).collect();
        let unknown = all.into_iter().filter(|cont| !service.containers.contains(cont));
        let found = unknown.filter_map(|cont| {
            let container = Uuid::parse_str(cont).ok()?;
            let with = self.parts.iter().filter(|(_, part)| part.containers.contains(cont));
            let on: Vec<u32> = with.map(|(rank, _)| *rank).collect();
            let text =
                format!("ranks {} have data of a container that the pool doesn't have", ranks::format(on.clone()));
            let delete = choice(Action::CiaDiscard, "delete that data", Repair::DropContainer { on, container });
            let found = Found::new(Class::CicContNonexistOnPs, text, vec![delete]);
            Some(Found { container: Some(container), asks: true, ..found })
        });
        found.collect()
    }
}

fn without_storage(rank: u32, target: Option<u32>) -> Found {
    let what = target.map_or_else(|| format!("rank {rank}"), |target| format!("target {target} of rank {rank}"));
    let text = format!("{what} is in the pool map, and has nothing of the pool that could be read");
    let exclude = "exclude it from the pool: others get what there are copies of";
    let exclude = choice(Action::CiaTrustTarget, exclude, Repair::Exclude { rank, target });
    Found { rank: Some(rank), target, ..Found::new(Class::CicEngineHasNoStorage, text, vec![exclude]) }
}

/// How far a replica's log goes.
fn log_of(replica: &ServiceLook) -> (u64, u64) {
    (replica.last_term, replica.last_index)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(last_index: u64, replicas: &[u32]) -> ServiceLook {
        let (replicas, ranks) = (replicas.to_vec(), vec![0, 1, 2]);
        ServiceLook {
            last_term: 1,
            last_index,
            replicas,
            ranks,
            map_version: 1,
            label: "tank".into(),
            ..Default::default()
        }
    }

    fn known(replicas: &[(u32, ServiceLook)], entry: Option<PoolService>) -> Known {
        let part = |rank: &u32| PoolLook {
            service: replicas.iter().find(|(other, _)| other == rank).map(|(_, replica)| replica.clone()),
            tier_bytes: vec![1, 2],
            ..Default::default()
        };
        let parts = [0, 1, 2].iter().map(|rank| (*rank, part(rank))).collect();
        Known { pool: Uuid::from_u128(1), entry, parts, looked_at: BTreeSet::from([0, 1, 2]) }
    }

    fn entry(replicas: &[u32]) -> PoolService {
        let (uuid, label, ranks) = (Uuid::from_u128(1), "tank".to_string(), vec![0, 1, 2]);
        PoolService {
            uuid,
            label,
            state: PoolState::Ready,
            replicas: replicas.to_vec(),
            replicas_since: 0,
            ranks,
            tier_bytes: vec![1, 2],
        }
    }

    fn classes(found: &[Found]) -> Vec<(Class, Action)> {
        found.iter().map(|one| (one.class, one.choices[0].action)).collect()
    }

    /// Aim: replicas can lead exactly when one whose log is behind none of most others' is there; else the newest one goes on alone, and
    /// without any an administrator decides, unless the pool was never finished.
    #[test]
    fn votes() {
        let all = [0, 1, 2];
        let same = |label: &str| label.to_string();
        let two = known(&[(0, replica(7, &all)), (1, replica(9, &all))], Some(entry(&all)));
        assert!(two.can_lead() && two.compare(Phase::CspPoolList, same).is_empty());
        let one = known(&[(1, replica(9, &all))], Some(entry(&all)));
        let found = one.compare(Phase::CspPoolList, same);
        assert_eq!(classes(&found), [(Class::CicPoolLessSvcWithoutQuorum, Action::CiaTrustPs)]);
        assert_eq!(found[0].choices[0].repair, Repair::SetService { on: all.to_vec(), replicas: vec![1] });
        // Left over from a larger service: the two know each other no more.
        let apart = known(&[(0, replica(7, &[0, 3, 4])), (1, replica(6, &[1, 3, 4]))], Some(entry(&all)));
        assert!(!apart.can_lead() && apart.best().is_some_and(|(rank, _)| rank == 0));
        let none = known(&[], Some(entry(&all))).compare(Phase::CspPoolList, same);
        assert!(none[0].asks && none[0].choices[0].repair == Repair::Destroy);
        let unfinished = PoolService { state: PoolState::Creating, ..entry(&[]) };
        assert!(!known(&[], Some(unfinished)).compare(Phase::CspPoolList, same)[0].asks);
        let orphan = known(&[(1, replica(9, &[1]))], None).compare(Phase::CspPoolList, |label| format!("{label}-1"));
        let again = PoolService { label: "tank-1".into(), ..entry(&[1]) };
        assert_eq!(orphan[0].choices[0].repair, Repair::Enter(again));
    }

    /// Aim: data that the service doesn't know is deleted only on an administrator's word, and an orphan is adopted.
    #[test]
    fn absence_deletes_nothing() {
        let leader = ServiceLook { leads: true, ranks: vec![0, 1], ..replica(9, &[0]) };
        let mut pool = known(&[(0, leader)], Some(entry(&[0])));
        pool.parts[0].1.containers.push(Uuid::nil().to_string());
        pool.parts[1].1.adoptable = true;
        let found = PHASES.into_iter().flat_map(|phase| pool.compare(phase, str::to_string));
        let expected = [
            (Repair::Adopt { rank: 1, replicas: vec![0] }, false),
            (Repair::DropShare(2), true),
            (Repair::DropContainer { on: vec![0], container: Uuid::nil() }, true),
        ];
        assert_eq!(found.map(|it| (it.choices[0].repair.clone(), it.asks)).collect::<Vec<_>>(), expected);
    }

    /// Aim: a rank without storage goes, one that the map doesn't know loses what it has, a replica that isn't one any more goes, and one
    /// that is out of the pool stays as it is.
    #[test]
    fn ranks_of_a_pool() {
        let leader = ServiceLook { leads: true, ranks: vec![0, 1, 3], down_ranks: vec![1], ..replica(9, &[0]) };
        let mut pool = known(&[(0, leader), (1, replica(4, &[1]))], Some(entry(&[0, 1])));
        pool.looked_at.insert(3);
        let found = pool.compare(Phase::CspPoolMbs, str::to_string);
        let expected = [
            (Class::CicPoolBadSvcl, Action::CiaTrustPs),
            (Class::CicEngineDownInMap, Action::CiaIgnore),
            (Class::CicPoolMoreSvc, Action::CiaDiscard),
            (Class::CicEngineNonexistInMap, Action::CiaDiscard),
            (Class::CicEngineHasNoStorage, Action::CiaTrustTarget),
        ];
        assert_eq!(classes(&found), expected);
        assert_eq!(found.iter().map(|one| one.rank).collect::<Vec<_>>(), [None, Some(1), Some(1), Some(2), Some(3)]);
        assert_eq!(found[4].choices[0].repair, Repair::Exclude { rank: 3, target: None });
    }
}
