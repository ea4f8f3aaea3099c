//! Simulation runs in which clients cache under leases, and must never read anything older than the last acknowledged write.
//!
//! Two holders read the entries and sizes of a few files all the time. They and a client without a cache make the files, change their
//! entries and extend them, seldom enough for leases to be granted in between. A run has four phases:
//! 1. No faults. A holder keeps writes back under exclusive leases, and they count as acknowledged at once.
//! 2. All shards of the directory restart, and later move, while a lease on it lasts. A write follows at once.
//! 3. Holders pause and are cut off. No write of the third client takes much longer than a term.
//! 4. Engines restart, pause and leave the pool, and their clocks step.

mod faults;
mod history;

use crate::client::Client;
use crate::files::volume::{CHUNK_BYTES, HeadPlace, Volume};
use crate::verdict::Outcome;
use crate::world::World;
use daos_client::View;
use daos_common::pool_map::Wanted;
use daos_common::{Der, ObjectId, Result};
use daos_failpoints::planted::Bug;
use daos_wire::lease::{QUIET, TERM};
use faults::Pause;
use futures_util::future::{FutureExt, join_all, select, try_join_all};
use history::History;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

const POOL: &str = "tank";
const CLASSES: [&str; 4] = ["S1", "RP_2G1", "RP_2G1", "EC_2P1G1"];
/// The clients with a cache. The next one has none.
const HOLDERS: u32 = 2;
/// Files that are in use at a time, and after how long the oldest gives way to a new one.
const FILES_IN_USE: usize = 3;
const FILE_INTERVAL: Duration = Duration::from_secs(4);
const FILES: u64 = 64;
/// Faults of each of the later phases.
const FAULTS: u32 = 6;
const GATHERED_WRITES: u32 = 4;
/// After this, engines that have restarted or got shards work as usual.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// A write may meet one lease at its file's head, and then one at its body.
const LONGEST_WRITE: Duration = Duration::from_millis(2 * TERM.as_millis() as u64 + 200);

#[derive(Clone, Copy, Debug)]
enum Attribute {
    /// Of the entry.
    Version,
    Size,
}

struct File {
    oid: ObjectId,
    /// By [`Attribute`].
    histories: [RefCell<History>; 2],
    /// A write is under way, or has failed and may still arrive.
    is_busy: Cell<bool>,
}

impl File {
    fn history(&self, attribute: Attribute) -> &RefCell<History> {
        &self.histories[attribute as usize]
    }
}

struct Run<'a> {
    world: &'a World,
    volumes: Vec<Volume<'a>>,
    files: Vec<File>,
    /// Whether the time of writes is checked.
    engines_are_well: Cell<bool>,
    outcome: RefCell<Outcome>,
}

/// Runs a seed in a thread of its own, with a planted bug if there is to be one.
///
/// # Errors
/// What setting the system up says; `MISC`: it panicked.
pub fn tell_alone(seed: u64, bug: Option<Bug>) -> Result<Outcome> {
    crate::run::alone(seed, bug, move || tell(seed))
}

fn tell(seed: u64) -> Result<Outcome> {
    let (mut random, class) = (StdRng::seed_from_u64(seed), CLASSES[seed as usize % CLASSES.len()]);
    let world = World::new(seed, random.random_range(4..=6))?;
    world.makes_classic_containers.set(seed % 3 == 1);
    let outcome = world.tell_managed(async {
        for rank in 0..world.engines() {
            world.start(rank).await?;
        }
        world.create_pool(POOL, world.engines(), 3).await?;
        let mut clients = Vec::new();
        for number in 0..=HOLDERS {
            clients.push(Client::connect(&world, POOL, number, [class; 2]).await?);
        }
        let run = Run::new(&world, &clients, &mut random)?;
        run.play(class != "S1", &mut random).await?;
        Ok(run.finish())
    })?;
    Ok(Outcome { faults: 2 * FAULTS, took: world.network.elapsed(), ..outcome })
}

impl<'a> Run<'a> {
    fn new(world: &'a World, clients: &'a [Client], random: &mut StdRng) -> Result<Self> {
        clients[..HOLDERS as usize].iter().try_for_each(|holder| holder.container.begin_cache())?;
        let volumes = clients.iter().map(Client::volume).collect::<Result<Vec<_>>>()?;
        let file = |number| {
            let head = [HeadPlace::BesideEntry, HeadPlace::Anywhere, HeadPlace::NoHead][random.random_range(0..3)];
            Ok(File { oid: volumes[0].new_id(number, head)?, histories: Default::default(), is_busy: Cell::new(false) })
        };
        let files = (0..FILES).map(file).collect::<Result<_>>()?;
        Ok(Run { world, volumes, files, engines_are_well: Cell::new(true), outcome: RefCell::default() })
    }

    async fn play(&self, is_redundant: bool, random: &mut StdRng) -> Result<()> {
        let pauses: Vec<Pause> = (0..=HOLDERS).map(|_| Pause::default()).collect();
        let mut own_random = || StdRng::seed_from_u64(random.random());
        let holders = (0..HOLDERS).map(|holder| {
            let (Volume { container, context, .. }, reads) =
                (&self.volumes[holder as usize], self.read_forever(holder, own_random()));
            pauses[holder as usize]
                .around(self.world, async { futures_util::join!(container.serve_recalls(context), reads).0 })
        });
        let holders = try_join_all(holders.collect::<Vec<_>>());
        let writers = (0..=HOLDERS)
            .map(|client| pauses[client as usize].around(self.world, self.write_forever(client, own_random())));
        let writers = join_all(writers.collect::<Vec<_>>());
        let faults = async {
            for _ in 0..FAULTS {
                faults::of_holder(self.world, &pauses, random).await;
            }
            self.engines_are_well.set(false);
            for _ in 0..FAULTS {
                faults::of_engine(self.world, is_redundant, random).await?;
            }
            Ok(())
        };
        let phases = async {
            self.gather().await?;
            self.lose_leases().await?;
            let writers = writers.map(|_| Ok(()));
            select(pin!(faults), pin!(writers)).await.factor_first().0
        };
        select(pin!(phases), pin!(async { holders.await.map(drop) })).await.factor_first().0
    }

    fn now(&self) -> Duration {
        self.world.network.elapsed()
    }

    fn pick(&self, random: &mut StdRng) -> &File {
        let oldest = (self.now().as_secs() / FILE_INTERVAL.as_secs()) as usize;
        &self.files[(oldest + random.random_range(0..FILES_IN_USE)) % self.files.len()]
    }

    fn note(&self, outcome: Result<()>) {
        let mut counts = self.outcome.borrow_mut();
        match outcome {
            Ok(()) => counts.answered += 1,
            Err(error) if error.code() == Der::MISMATCH => counts.violations.push(error.to_string()),
            Err(_) => counts.unanswered += 1,
        }
    }

    async fn read(&self, client: u32, file: &File, attribute: Attribute) -> Result<()> {
        let (volume, history) = (&self.volumes[client as usize], file.history(attribute));
        let floor = history.borrow().floor();
        let value = match attribute {
            Attribute::Version => volume.version(file.oid).await?,
            Attribute::Size => volume.stat(file.oid).await?.size,
        };
        let promised = match attribute {
            Attribute::Version => volume.promised_version(file.oid),
            Attribute::Size => {
                let now = volume.context.runtime().now();
                volume.container.promise_stat(file.oid, CHUNK_BYTES, now).map(|stat| stat.size)
            }
        };
        promised.into_iter().for_each(|value| history.borrow_mut().promise(value, client, self.now()));
        let wrong = |what| {
            Der::MISMATCH.err(format!("client {client}, {attribute:?} of {} at {:?}: {what}", file.oid, self.now()))
        };
        history.borrow().check(floor, value).map_err(wrong)
    }

    async fn read_forever(&self, holder: u32, mut random: StdRng) {
        loop {
            let file = self.pick(&mut random);
            let exists = file.history(Attribute::Version).borrow().floor() > 0;
            self.note(
                self.read(holder, file, if exists && random.random() { Attribute::Size } else { Attribute::Version })
                    .await,
            );
            // Now and then for so long that leases expire, and are renewed by their tokens.
            let pause = if random.random_ratio(1, 100) { 1000..3000 } else { 1..40 };
            self.world.sleep(Duration::from_millis(random.random_range(pause))).await;
        }
    }

    /// Makes the file, changes its entry, or extends it: within its chunk, or into later ones.
    async fn write(&self, client: u32, file: &File, random: &mut StdRng) -> Result<()> {
        let (volume, version) = (&self.volumes[client as usize], file.history(Attribute::Version).borrow().floor());
        let (attribute, step) = match random.random_range(0..4) {
            kind if kind == 0 || version == 0 => (Attribute::Version, 1),
            1 => (Attribute::Size, random.random_range(CHUNK_BYTES..4 * CHUNK_BYTES)),
            _ => (Attribute::Size, random.random_range(1..1000)),
        };
        let history = file.history(attribute);
        history.borrow_mut().attempted += step;
        let value = history.borrow().attempted;
        match attribute {
            Attribute::Version if version == 0 => volume.create(file.oid).await?,
            Attribute::Version => volume.set_version(file.oid, value).await?,
            Attribute::Size => {
                // As dfuse does, before it sends a write.
                history.borrow_mut().withdraw_promises(client, self.now());
                volume.write(file.oid, &View::Newest, value - 1, &mut [1]).await?;
            }
        }
        history.borrow_mut().acknowledge(client, self.now());
        Ok(())
    }

    async fn write_forever(&self, client: u32, mut random: StdRng) {
        loop {
            let pause = if client < HOLDERS { 500..4000 } else { 100..1200 };
            self.world.sleep(Duration::from_millis(random.random_range(pause))).await;
            let (file, began) = (self.pick(&mut random), self.now());
            if file.is_busy.replace(true) {
                continue;
            }
            let outcome = self.write(client, file, &mut random).await;
            file.is_busy.set(outcome.is_err());
            self.note(outcome);
            let took = self.now() - began;
            if client == HOLDERS && self.engines_are_well.get() && took > LONGEST_WRITE {
                self.note(Err(Der::MISMATCH.err(format!("a holder has delayed a write by {took:?}"))));
            }
        }
    }

    /// Has the first holder keep writes back until they are due, while the others ask for the size.
    async fn gather(&self) -> Result<()> {
        let (volume, file) = (&self.volumes[0], &self.files[self.files.len() - 1]);
        let history = file.history(Attribute::Size);
        let next_size = || {
            history.borrow_mut().attempted += 1;
            history.borrow().attempted
        };
        file.is_busy.set(true);
        volume.create(file.oid).await?;
        for round in 0..GATHERED_WRITES {
            self.world.sleep(TERM).await;
            let end = self.now() + 2 * TERM;
            // As a mount does, it sends its writes until the other holder has given up its lease on the files of the directory.
            while !volume.container.hold_exclusively(volume.context, file.oid, &1u64.to_le_bytes()).await? {
                if self.now() > end {
                    return Err(Der::MISMATCH.err("no exclusive lease is granted"));
                }
                volume.write(file.oid, &View::Newest, next_size() - 1, &mut [1]).await?;
                history.borrow_mut().acknowledge(0, self.now());
                self.world.sleep(QUIET / 2).await;
            }
            let size = next_size();
            history.borrow_mut().acknowledge(0, self.now());
            let flush = async {
                let due = volume.container.next_due(volume.context).await?;
                volume.write(due, &View::Newest, size - 1, &mut [1]).await?;
                volume.container.return_due(due)
            };
            let (flushed, read) = futures_util::join!(flush, self.read(1 + round % 2, file, Attribute::Size));
            self.note(read);
            flushed?;
        }
        Ok(())
    }

    /// Has all targets forget the directory's leases: by a restart, and by handing their shards to others.
    async fn lose_leases(&self) -> Result<()> {
        let (writer, file) = (&self.volumes[HOLDERS as usize], &self.files[self.files.len() - 2]);
        let history = file.history(Attribute::Version);
        let read = || join_all((0..HOLDERS).map(|holder| self.read(holder, file, Attribute::Version)));
        let write_and_read = async || {
            history.borrow_mut().attempted += 1;
            let version = history.borrow().attempted;
            if version == 1 { writer.create(file.oid).await } else { writer.set_version(file.oid, version).await }?;
            history.borrow_mut().acknowledge(HOLDERS, self.now());
            read().await.into_iter().for_each(|outcome| self.note(outcome));
            // The holders get new leases.
            self.world.sleep(QUIET + QUIET / 4).await;
            read().await.into_iter().for_each(|outcome| self.note(outcome));
            Result::<()>::Ok(())
        };
        file.is_busy.set(true);
        write_and_read().await?;
        let ranks = writer.directory_ranks()?;
        faults::restart(self.world, &ranks).await?;
        write_and_read().await?;
        self.world.sleep(SETTLING_TIME).await;
        write_and_read().await?;
        for wanted in [Wanted::Drained, Wanted::In] {
            faults::move_shards(self.world, &ranks, wanted).await;
            write_and_read().await?;
        }
        self.world.sleep(SETTLING_TIME).await;
        Ok(())
    }

    fn finish(self) -> Outcome {
        let (mut outcome, histories) =
            (self.outcome.into_inner(), || self.files.iter().flat_map(|file| &file.histories));
        outcome.violations.extend(histories().filter_map(|history| history.borrow().broken_promise()));
        if histories().map(|history| history.borrow().promises()).sum::<usize>() == 0 {
            outcome.violations.push("nothing was ever cached".into());
        }
        outcome
    }
}
