//! Write leases of one file: they keep the kernel's page cache coherent with programs that write past it ([`daos_dfs::direct`]).
//!
//! Invariant: while a lease lasts, the kernel has no page of the file. A lease is granted only after the cache was emptied with no
//! request of the kernel in between, and every request that could fill it waits until the lease has ended. A file that others use
//! through the kernel gets no lease for [`QUIET_TIME`], so they wait for at most one lease in that time.

use daos_dfs::direct::{LEASE_TIME, Lease};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long no lease is granted after the kernel was used by somebody who has none.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// The leases of a file.
#[derive(Default)]
pub struct Leases(Mutex<State>);

#[derive(Default)]
struct State {
    /// When the last lease ends.
    until: Option<Instant>,
    /// Open handles that have asked for one.
    writers: usize,
    /// Other open handles.
    watchers: usize,
    /// Requests of the kernel that are being served.
    requests: usize,
    /// The kernel may have pages.
    is_cached: bool,
    /// When a request of the kernel last competed with leases.
    contended: Option<Instant>,
}

/// What an open handle has to do with leases.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// It has asked for none.
    Watcher,
    /// It has asked for one.
    Writer,
    /// It is mapped into memory, and gets none.
    Mapper,
}

/// A read or write of the kernel; no lease is granted while it lives.
pub struct KernelIo<'a>(&'a Leases);

impl Leases {
    /// Whether the file may change at any time without the kernel.
    pub fn has_writers(&self) -> bool {
        self.state().writers > 0
    }

    /// Notes a new handle; waits until the holders of leases will learn of it before their next write.
    pub fn opened(&self) {
        let mut state = self.state();
        state.watchers += 1;
        wait_for_end(state);
    }

    /// Notes that a handle has another role.
    pub fn change_role(&self, from: Role, to: Role) {
        let mut state = self.state();
        *state.count_of(from) -= 1;
        *state.count_of(to) += 1;
        if (from, to) == (Role::Writer, Role::Mapper) {
            wait_for_end(state);
        }
    }

    /// Notes that a handle was closed.
    pub fn closed(&self, role: Role) {
        *self.state().count_of(role) -= 1;
    }

    /// Waits until the kernel may read or write through a handle.
    pub fn begin_kernel_io(&self, role: Role) -> KernelIo<'_> {
        let (mut state, now) = (self.state(), Instant::now());
        (state.requests, state.is_cached) = (state.requests + 1, true);
        // The writes of a holder that was refused must not be the reason for the next refusal.
        // Nor must those of a file's only user, which may be about to ask for its first lease.
        let is_alone = state.watchers + state.writers == 1 && state.until.is_none();
        if (role != Role::Writer && !is_alone) || state.until > Some(now) {
            state.contended = Some(now);
        }
        wait_for_end(state);
        KernelIo(self)
    }

    /// Whether [`Leases::grant`] may have to drop pages.
    pub fn is_cached(&self) -> bool {
        self.state().is_cached
    }

    /// Grants a lease if it can. `drop_pages` empties the kernel's cache and says whether that worked; `after_write`, it is called even
    /// for a refusal.
    pub fn grant(&self, after_write: bool, drop_pages: impl FnOnce() -> bool) -> Lease {
        let mut state = self.state();
        let is_quiet = state.requests == 0 && state.contended.is_none_or(|at| at.elapsed() >= QUIET_TIME);
        if state.is_cached && (is_quiet || after_write) {
            // Counted as a request, so that nobody else is granted one before the pages are gone.
            (state.is_cached, state.requests) = (!is_quiet, state.requests + 1);
            drop(state);
            let is_dropped = drop_pages();
            state = self.state();
            (state.is_cached, state.requests) = (state.is_cached || !is_dropped, state.requests - 1);
        }
        if !is_quiet || state.is_cached {
            return Lease::Refused;
        }
        state.until = Some(Instant::now() + LEASE_TIME);
        if state.watchers > 0 { Lease::Watched } else { Lease::Granted }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn count_of(&mut self, role: Role) -> &mut usize {
        if role == Role::Writer { &mut self.writers } else { &mut self.watchers }
    }
}

impl Drop for KernelIo<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state();
        (state.requests, state.is_cached) = (state.requests - 1, true);
    }
}

fn wait_for_end(state: MutexGuard<'_, State>) {
    let left = state.until.and_then(|until| until.checked_duration_since(Instant::now()));
    drop(state);
    left.into_iter().for_each(std::thread::sleep);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_writer() -> Leases {
        let leases = Leases::default();
        leases.opened();
        leases.change_role(Role::Watcher, Role::Writer);
        leases
    }

    /// Aim: the kernel's request ends after the lease, and others' requests keep further leases away.
    #[test]
    fn the_kernel_waits_for_a_lease() {
        let (leases, asked) = (with_writer(), Instant::now());
        assert_eq!(leases.grant(false, || unreachable!("nothing is cached")), Lease::Granted);
        leases.opened();
        assert!(asked.elapsed() >= LEASE_TIME);
        let asked = Instant::now();
        assert_eq!(leases.grant(false, || unreachable!("nothing is cached")), Lease::Watched);
        let request = leases.begin_kernel_io(Role::Watcher);
        assert!(asked.elapsed() >= LEASE_TIME);
        let mut dropped = false;
        assert_eq!(leases.grant(true, || !std::mem::replace(&mut dropped, true)), Lease::Refused);
        assert!(dropped, "a write may have come after the read");
        drop(request);
    }

    /// Aim: no lease is granted while pages may be there: not if dropping them fails, nor if the kernel reads meanwhile.
    #[test]
    fn pages_are_dropped_first() {
        let leases = with_writer();
        drop(leases.begin_kernel_io(Role::Writer));
        assert_eq!(leases.grant(false, || false), Lease::Refused);
        let reads_meanwhile = || {
            assert_eq!(leases.grant(false, || true), Lease::Refused);
            drop(leases.begin_kernel_io(Role::Writer));
            true
        };
        assert_eq!(leases.grant(false, reads_meanwhile), Lease::Refused);
        assert_eq!(leases.grant(false, || true), Lease::Granted);
    }

    /// Aim: a writer that has begun a file through the kernel gets a lease at once.
    #[test]
    fn the_only_user_competes_with_nobody() {
        let leases = Leases::default();
        leases.opened();
        drop(leases.begin_kernel_io(Role::Watcher));
        leases.change_role(Role::Watcher, Role::Writer);
        assert_eq!(leases.grant(false, || true), Lease::Granted);
    }
}
