//! Simulation runs in which incremental backups of many objects name exactly those that were written, also after a restart.

use crate::client::Client;
use crate::verdict::Outcome;
use crate::world::World;
use daos_client::api::backup::{Selection, SnapshotName};
use daos_client::object::handle::OPEN_RW;
use daos_client::{Object, UserMemory, View};
use daos_common::{Iod, IodKind, ObjectId, Result};
use daos_failpoints::planted::Bug;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::time::Duration;

const POOL: &str = "tank";
/// Objects that are written before each backup.
const ROUNDS: [usize; 6] = [300, 3, 300, 1, 20, 100];

/// Runs a seed in a thread of its own, with a planted bug if there is to be one.
///
/// # Errors
/// What the system says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let (mut random, world, mut outcome) = (StdRng::seed_from_u64(seed), World::new(seed, 1)?, Outcome::default());
    world.set_client_timeout(Duration::from_secs(60));
    world.tell_managed(async {
        world.start(0).await?;
        world.create_pool(POOL, 1, 1).await?;
        let client = Client::connect(&world, POOL, 0, ["S1"; 2]).await?;
        let Client { container, context, .. } = &client;
        let mut base = SnapshotName::Epoch(container.create_snapshot(context, String::new()).await?);
        for (round, count) in ROUNDS.into_iter().enumerate() {
            let numbers = BTreeSet::from_iter((0..count).map(|_| random.random_range(1000..3000)));
            // In either order, a zone that is split has a half that isn't written again.
            let mut ordered = Vec::from_iter(&numbers);
            if round % 4 == 0 {
                ordered.reverse();
            }
            for number in ordered {
                write(&client, *number).await?;
            }
            if round == ROUNDS.len() / 2 {
                world.cut_power(0, &mut random)?;
                outcome.faults += 1;
            }
            let snapshot = SnapshotName::Epoch(container.create_snapshot(context, String::new()).await?);
            let base = Some(std::mem::replace(&mut base, snapshot.clone()));
            let (selection, name) =
                (Selection::Snapshot { snapshot, base, append: false }, container.uuid().to_string());
            let sent =
                container.pool().send_container(context, &name, &selection, &tempfile::tempfile()?, &mut drop).await?;
            if sent.progress.objects != numbers.len() as u64 {
                outcome.violations.push(format!(
                    "backup {round} has {} of {} objects",
                    sent.progress.objects,
                    numbers.len()
                ));
            }
            outcome.answered += numbers.len() as u32;
        }
        Ok(())
    })?;
    outcome.took = world.network.elapsed();
    Ok(outcome)
}

async fn write(client: &Client, number: u64) -> Result<()> {
    let object = Object::open(&client.container, ObjectId { lo: number, ..client.object.oid() }, OPEN_RW)?;
    let iod = Iod { akey: b"value".into(), kind: IodKind::Single, size: 8, recxs: Vec::new(), flags: 0 };
    let mut bytes = number.to_le_bytes();
    // SAFETY: `bytes` outlives the operation, which is awaited here.
    let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
    object.update(&client.context, View::Newest, 0, b"d".into(), vec![iod].into(), &[memory]).await
}
