//! The connections of a listener that anybody may reach: never more than the process has descriptors for, and none for ever.
//!
//! When there is no room for a new one, those go that have been without a call for longest, first of the peer (a user, a host) that has
//! most. One whose call is being worked on stays. One without a call for [`IDLE_LIMIT`] goes in any case, whether it is silent, sends
//! its request byte by byte or doesn't read the answer: whoever still needs it connects again.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long a connection may be without a call.
pub const IDLE_LIMIT: Duration = Duration::from_secs(60);
/// Most connections of a listener, however many descriptors there are.
const CONNECTIONS_MAX: usize = 8192;
/// Connections whose end is worth giving memory back.
const CROWD: usize = 512;
/// A daemon has two listeners; the last part is for its own work.
const DESCRIPTOR_PARTS: usize = 3;

/// Lets this process, and those that it starts, have as many descriptors as they may: for the start of a daemon.
pub fn raise_descriptor_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // Refused: it goes with what it has.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// The connections of one listener, with peers told apart by `P`.
#[derive(Debug)]
pub struct Connections<P> {
    max: usize,
    idle_limit: Duration,
    table: Mutex<Table<P>>,
    /// A connection has ended or become idle.
    changed: Notify,
}

#[derive(Debug)]
struct Table<P> {
    next: u64,
    /// Most that there were since memory was last given back.
    most: usize,
    open: HashMap<u64, Entry<P>>,
}

#[derive(Debug)]
struct Entry<P> {
    peer: P,
    calls: u32,
    /// When it was made, or the last call ended.
    since: Instant,
    end: Arc<Notify>,
}

/// One of them; it leaves them when this drops.
#[derive(Debug)]
pub struct Connection<P: Copy + Eq + Hash> {
    all: Arc<Connections<P>>,
    number: u64,
    end: Arc<Notify>,
}

/// A call that is being worked on, until this drops.
#[derive(Debug)]
pub struct Call<P: Copy + Eq + Hash>(Arc<Connection<P>>);

impl<P: Copy + Eq + Hash> Connections<P> {
    /// For a listener of a daemon: a third of the descriptors that the process may have.
    pub fn new() -> Arc<Connections<P>> {
        let descriptors = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
        let max = descriptors.map_or(CONNECTIONS_MAX, |all| (all / DESCRIPTOR_PARTS).min(CONNECTIONS_MAX));
        Connections::with(max, IDLE_LIMIT)
    }

    fn with(max: usize, idle_limit: Duration) -> Arc<Connections<P>> {
        let table = Mutex::new(Table { next: 0, most: 0, open: HashMap::new() });
        Arc::new(Connections { max, idle_limit, table, changed: Notify::new() })
    }

    /// Takes a connection in. Waits only while all others are being worked for.
    pub async fn admit(self: &Arc<Self>, peer: P) -> Arc<Connection<P>> {
        loop {
            if let Some(connection) = self.try_admit(peer) {
                return connection;
            }
            self.changed.notified().await;
        }
    }

    fn try_admit(self: &Arc<Self>, peer: P) -> Option<Arc<Connection<P>>> {
        let mut table = self.lock();
        if table.open.len() >= self.max && table.make_room(self.max / 16 + 1) == 0 {
            return None;
        }
        let (number, end) = (table.next, Arc::new(Notify::new()));
        table.next += 1;
        table.most = table.most.max(table.open.len());
        table.open.insert(number, Entry { peer, calls: 0, since: Instant::now(), end: Arc::clone(&end) });
        Some(Arc::new(Connection { all: Arc::clone(self), number, end }))
    }

    /// Ends all.
    pub fn close(&self) {
        self.lock().open.drain().for_each(|(_, entry)| entry.end.notify_one());
    }

    fn lock(&self) -> MutexGuard<'_, Table<P>> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<P: Copy + Eq + Hash> Table<P> {
    /// Ends up to `count` connections, several at a time since all are looked at; how many.
    fn make_room(&mut self, count: usize) -> usize {
        let mut of_peer: HashMap<P, usize> = HashMap::new();
        for entry in self.open.values() {
            *of_peer.entry(entry.peer).or_default() += 1;
        }
        let idle = self.open.iter().filter(|(_, entry)| entry.calls == 0);
        let mut idle: Vec<_> = idle.map(|(number, it)| (Reverse(of_peer[&it.peer]), it.since, *number)).collect();
        idle.sort_unstable();
        idle.truncate(count);
        for (.., number) in &idle {
            if let Some(entry) = self.open.remove(number) {
                entry.end.notify_one();
            }
        }
        tracing::warn!(
            "{} connections: {} of those without a call are closed",
            self.open.len() + idle.len(),
            idle.len()
        );
        idle.len()
    }
}

impl<P: Copy + Eq + Hash> Connection<P> {
    /// Waits until the connection has to end.
    pub async fn over(&self) {
        loop {
            let left = match self.all.lock().open.get(&self.number) {
                None => return,
                Some(entry) if entry.calls > 0 => self.all.idle_limit,
                Some(entry) => self.all.idle_limit.saturating_sub(entry.since.elapsed()),
            };
            if left.is_zero() {
                return;
            }
            // Either way it is looked at again.
            let _ = tokio::time::timeout(left, self.end.notified()).await;
        }
    }

    /// Notes that a call has arrived, whole.
    pub fn call(self: &Arc<Self>) -> Call<P> {
        self.change(|entry| entry.calls += 1);
        Call(Arc::clone(self))
    }

    fn change(&self, change: impl FnOnce(&mut Entry<P>)) {
        self.all.lock().open.get_mut(&self.number).map(change);
    }
}

impl<P: Copy + Eq + Hash> Drop for Call<P> {
    fn drop(&mut self) {
        self.0.change(|entry| (entry.calls, entry.since) = (entry.calls - 1, Instant::now()));
        self.0.all.changed.notify_one();
    }
}

impl<P: Copy + Eq + Hash> Drop for Connection<P> {
    fn drop(&mut self) {
        let mut table = self.all.lock();
        table.open.remove(&self.number);
        let is_over = table.most > CROWD && table.open.len() < table.most / 16;
        if is_over {
            table.most = table.open.len();
        }
        drop(table);
        if is_over {
            give_memory_back();
        }
        self.all.changed.notify_one();
    }
}

/// The C library keeps what is free between things that are in use, for ever.
#[allow(unsafe_code)]
fn give_memory_back() {
    #[cfg(target_env = "gnu")]
    // SAFETY: it may be called at any time, from any thread.
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn is_over(connection: &Connection<u32>) -> bool {
        tokio::time::timeout(Duration::ZERO, connection.over()).await.is_ok()
    }

    /// Aim: a full listener takes new connections in at the cost of the peer with most, its oldest without a call first; calls are
    /// never cut off, and waited for when there is nothing else.
    #[tokio::test]
    async fn room_is_made() {
        let all = Connections::with(4, IDLE_LIMIT);
        let early = all.admit(1).await;
        let flood = [all.admit(2).await, all.admit(2).await, all.admit(2).await];
        let call = flood[0].call();
        let late = all.admit(1).await;
        assert!(is_over(&flood[1]).await);
        for left in [&early, &flood[0], &flood[2], &late] {
            assert!(!is_over(left).await);
        }
        let calls = [&early, &flood[2], &late].map(Connection::call);
        assert!(tokio::time::timeout(Duration::from_millis(5), all.admit(3)).await.is_err());
        drop(call);
        all.admit(3).await;
        assert!(is_over(&flood[0]).await && !is_over(&early).await);
        drop(calls);
        all.close();
        assert!(is_over(&early).await);
    }

    /// Aim: a connection without a call ends after the limit, which begins anew with each call.
    #[tokio::test]
    async fn idle_connections_end() {
        let limit = Duration::from_millis(40);
        let (all, begun) = (Connections::with(4, limit), Instant::now());
        let (silent, busy) = (all.admit(1).await, all.admit(1).await);
        let call = busy.call();
        silent.over().await;
        assert!(begun.elapsed() >= limit && !is_over(&busy).await);
        let begun = Instant::now();
        drop(call);
        busy.over().await;
        assert!(begun.elapsed() >= limit);
    }
}
