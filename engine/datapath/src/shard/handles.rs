//! Cache of the container handles of one pool: checked once with the pool service, kept until revoked.
//!
//! A revocation may overtake the answer to an earlier check. That check is then marked and its answer dropped, so a closed handle never
//! becomes valid again.

use daos_common::checksum::{Scheme, Sums};
use daos_common::{Der, Result, flags};
use daos_wire::pool::HandleCheckReply;
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::Future;
use uuid::Uuid;

/// What a handle allows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Grant {
    /// The container.
    pub cont: Uuid,
    /// `daos_common::flags`: `OPEN_RO` for reading data, `OPEN_RW` for writing.
    pub flags: u64,
    /// How the container's data is summed; `None`: not at all.
    pub scheme: Option<Scheme>,
    /// Whether data is verified before it is stored.
    pub verify_updates: bool,
    /// `None` from a pool service of an older version.
    pub layout: Option<daos_wire::pool::ContLayout>,
}

impl Grant {
    /// Whether the container's objects can be leased. Engines that don't enforce leases can't open such a pool.
    pub fn has_leases(&self) -> bool {
        self.layout.is_some_and(|layout| layout.is_posix && layout.is_upgraded)
    }

    /// Whether its requests have to be checked against the leases of others. The pool may have been upgraded since it was granted.
    pub fn may_meet_leases(&self) -> bool {
        self.layout.is_none_or(|layout| layout.is_posix)
    }

    /// # Errors
    /// `NO_PERM`: without the right to read data.
    pub fn check_read(&self) -> Result<()> {
        if self.flags & flags::OPEN_RO == 0 {
            return Err(Der::NO_PERM.err(format!("the handle does not allow reading container {}", self.cont)));
        }
        Ok(())
    }

    /// # Errors
    /// `NO_PERM`: opened for reading only.
    pub fn check_write(&self) -> Result<()> {
        if self.flags & (flags::OPEN_RW | flags::OPEN_EX) == 0 {
            return Err(Der::NO_PERM.err(format!("container {} is open for reading only", self.cont)));
        }
        Ok(())
    }

    /// That an update has checksums as the container's data has them.
    ///
    /// # Errors
    /// `INVAL`.
    pub fn check_scheme(&self, sums: Option<&Sums>) -> Result<()> {
        let given = sums.map(|sums| sums.scheme);
        if given != self.scheme {
            let (cont, wanted) = (self.cont, self.scheme);
            return Err(Der::INVAL.err(format!("an update with checksums {given:?}; container {cont} has {wanted:?}")));
        }
        Ok(())
    }
}

enum Entry {
    Known(Grant),
    Asked { waiting: Vec<oneshot::Sender<Result<Grant>>>, revoked: bool },
}

/// The handles of one pool.
#[derive(Default)]
pub struct Handles {
    entries: RefCell<FxHashMap<Uuid, Entry>>,
    /// Container and handle of the known ones.
    by_cont: RefCell<BTreeSet<(Uuid, Uuid)>>,
}

impl Handles {
    /// What `handle` allows, if nobody has to be asked.
    pub fn known(&self, handle: Uuid) -> Option<Grant> {
        match self.entries.borrow().get(&handle)? {
            Entry::Known(grant) => Some(*grant),
            Entry::Asked { .. } => None,
        }
    }

    /// What `handle` allows: known, or what `check` finds out. Several that ask at once share one check.
    ///
    /// # Errors
    /// `NO_HDL`: no such handle, or it was revoked meanwhile; what `check` says.
    pub async fn grant<F, Fut>(&self, handle: Uuid, check: F) -> Result<Grant>
    where
        F: FnOnce() -> Fut,
        Fut: Future<Output = Result<HandleCheckReply>>,
    {
        let receiver = match self.entries.borrow_mut().get_mut(&handle) {
            Some(Entry::Known(grant)) => return Ok(*grant),
            Some(Entry::Asked { waiting, .. }) => {
                let (sender, receiver) = oneshot::channel();
                waiting.push(sender);
                Some(receiver)
            }
            None => None,
        };
        if let Some(receiver) = receiver {
            return receiver.await.unwrap_or_else(|_| Err(no_handle(handle)));
        }
        self.entries.borrow_mut().insert(handle, Entry::Asked { waiting: Vec::new(), revoked: false });
        let answer = check().await.map(|reply| Grant {
            cont: reply.cont,
            flags: reply.flags,
            scheme: reply.scheme,
            verify_updates: reply.verify_updates,
            layout: reply.layout,
        });
        self.settle(handle, answer)
    }

    fn settle(&self, handle: Uuid, answer: Result<Grant>) -> Result<Grant> {
        let mut entries = self.entries.borrow_mut();
        let Some(Entry::Asked { waiting, revoked }) = entries.remove(&handle) else {
            return Err(no_handle(handle));
        };
        let answer = if revoked { Err(no_handle(handle)) } else { answer };
        if let Ok(grant) = &answer {
            entries.insert(handle, Entry::Known(*grant));
            self.by_cont.borrow_mut().insert((grant.cont, handle));
        }
        drop(entries);
        for waiter in waiting {
            let _ = waiter.send(answer.clone());
        }
        answer
    }

    /// Forgets handles.
    pub fn revoke(&self, handles: &[Uuid]) {
        let mut entries = self.entries.borrow_mut();
        for handle in handles {
            match entries.get_mut(handle) {
                Some(Entry::Asked { revoked, .. }) => *revoked = true,
                Some(Entry::Known(grant)) => {
                    self.by_cont.borrow_mut().remove(&(grant.cont, *handle));
                    entries.remove(handle);
                }
                None => {}
            }
        }
    }

    /// Forgets the known handles of a container.
    pub fn revoke_container(&self, cont: Uuid) {
        let all = (cont, Uuid::nil())..=(cont, Uuid::max());
        let handles: Vec<Uuid> = self.by_cont.borrow().range(all).map(|(_, handle)| *handle).collect();
        self.revoke(&handles);
    }

    /// Forgets all known handles.
    pub fn revoke_all(&self) {
        self.by_cont.take();
        self.entries.borrow_mut().retain(|_, entry| matches!(entry, Entry::Asked { .. }));
    }
}

fn no_handle(handle: Uuid) -> daos_common::Error {
    Der::NO_HDL.err(format!("container handle {handle} is not open"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::cell::Cell;

    fn reply() -> Result<HandleCheckReply> {
        let history = Default::default();
        let (cont, flags) = (Uuid::from_u128(7), flags::OPEN_RO);
        Ok(HandleCheckReply {
            layout: None,
            cont,
            flags,
            map_version: 1,
            history,
            scheme: None,
            verify_updates: true,
            quota: Default::default(),
            digest: None,
        })
    }

    /// Aim: one check serves all who ask; a revocation that overtakes the answer wins; read-only is enforced.
    #[test]
    fn one_check_and_revocation() {
        let handles = Handles::default();
        let (handle, asked) = (Uuid::from_u128(1), Cell::new(0));
        let (open, gate) = oneshot::channel::<()>();
        let first = handles.grant(handle, || async {
            asked.set(asked.get() + 1);
            let _ = gate.await;
            reply()
        });
        let mut first = Box::pin(first);
        assert!(first.as_mut().now_or_never().is_none());
        let mut second = Box::pin(handles.grant(handle, || async { unreachable!("asked twice") }));
        assert!(second.as_mut().now_or_never().is_none());
        handles.revoke(&[handle]);
        open.send(()).unwrap();
        assert_eq!(first.now_or_never().unwrap().unwrap_err().code(), Der::NO_HDL);
        assert_eq!(second.now_or_never().unwrap().unwrap_err().code(), Der::NO_HDL);
        let grant = handles.grant(handle, || async { reply() }).now_or_never().unwrap().unwrap();
        assert_eq!(grant.check_write().unwrap_err().code(), Der::NO_PERM);
        grant.check_read().unwrap();
        let blind = Grant { flags: flags::OPEN_RW, ..grant };
        assert_eq!(blind.check_read().unwrap_err().code(), Der::NO_PERM);
        assert_eq!(handles.grant(handle, || async { unreachable!() }).now_or_never().unwrap().unwrap(), grant);
        assert_eq!(asked.get(), 1);
        handles.revoke_container(Uuid::from_u128(8));
        assert_eq!(handles.known(handle), Some(grant));
        handles.revoke_container(grant.cont);
        assert_eq!((handles.known(handle), handles.by_cont.borrow().len()), (None, 0));
    }
}
