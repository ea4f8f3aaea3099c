//! A client's steps, as in `client/src/object/file`.

use super::shard::{Change, Request};
use super::{Planted, Promotion, World, Writes};
use daos_common::{Error, Result};
use daos_wire::place::{Fit, Place, Step};

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct Client {
    /// The cached place.
    pub place: Place,
    pub phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) enum Phase {
    #[default]
    Idle,
    /// The read has to return at least `floor`.
    Reading { floor: Writes },
    /// A promotion asks the head for the place.
    Locating(Write),
    /// It reads the head's contents.
    Copying(Write),
    /// The write, or the promotion before it, is with its leader.
    Committing(Write),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Write {
    bit: Writes,
    fit: Fit,
}

impl Client {
    fn learn(&mut self, error: &Error) {
        self.place = Place::told_by(error).unwrap_or(self.place);
    }
}

impl Promotion {
    pub(super) fn begin_write(&self, world: &mut World, client: usize, fit: Fit) {
        world.writes += 1;
        self.step(world, client, Write { bit: 1 << world.writes, fit });
    }

    fn step(&self, world: &mut World, client: usize, write: Write) {
        let place = world.clients[client].place;
        let change = match place.step(write.fit) {
            Step::WriteHead => Change::WriteHead(write.bit),
            Step::WriteBody => Change::WriteBody(write.bit),
            Step::Promote if place == Place::Unrecorded && self.has(Planted::MarkerNotAdded) => {
                Change::WriteBody(write.bit)
            }
            Step::Promote => return world.clients[client].phase = Phase::Locating(write),
        };
        self.send(world, client, write, change);
    }

    fn send(&self, world: &mut World, client: usize, write: Write, change: Change) {
        world.clients[client].phase = Phase::Committing(write);
        world.requests[client] = Some(Request::new(change));
        if matches!(change, Change::Promote(_)) && self.has(Planted::CachedEarly) {
            world.clients[client].place = Place::Body;
        }
    }

    /// Reads a shard, and goes on by the answer.
    pub(super) fn fetch(&self, world: &mut World, client: usize, at: usize) -> Option<()> {
        let answer = self.read(world, at)?;
        let own = &mut world.clients[client];
        match (own.phase, answer.inspect_err(|error| own.learn(error))) {
            (Phase::Reading { floor }, Ok(contents)) => {
                world.has_misread |= floor & !contents != 0 || contents & !world.committed != 0;
                world.visible |= contents;
                own.phase = Phase::Idle;
            }
            (Phase::Reading { .. }, Err(_)) => {}
            (Phase::Locating(write), Ok(1..)) => own.phase = Phase::Copying(write),
            (Phase::Locating(write), _) if own.place != Place::Body => {
                let change = if self.has(Planted::EmptyHeadCopied) { Change::Promote(0) } else { Change::Mark };
                self.send(world, client, write, change);
            }
            (Phase::Copying(write), Ok(copy)) => self.send(world, client, write, Change::Promote(copy)),
            (Phase::Locating(write) | Phase::Copying(write), _) => self.step(world, client, write),
            (Phase::Idle | Phase::Committing(_), _) => unreachable!("it has sent no read"),
        }
        Some(())
    }

    /// Hands the outcome of a request to its client, unless that has crashed.
    pub(super) fn answer(&self, world: &mut World, slot: usize, outcome: Result<Change>) {
        let Some(own) = world.clients.get_mut(slot) else { return };
        let Phase::Committing(write) = own.phase else { unreachable!("it has sent no change") };
        match outcome {
            Ok(Change::WriteHead(_) | Change::WriteBody(_)) => {
                world.visible |= write.bit;
                return own.phase = Phase::Idle;
            }
            Ok(Change::Promote(_) | Change::Mark) => own.place = Place::Body,
            Err(error) => own.learn(&error),
        }
        self.step(world, slot, write);
    }
}
