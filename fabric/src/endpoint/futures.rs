//! The futures of an endpoint. Each is only a view of an entry in one of its tables.

use crate::rpc::incoming::{Answer, Incoming};
use crate::state::transfers::AtEnd;
use crate::state::{Core, Queued, WRITTEN_PER_TURN};
use crate::types::Reply;
use daos_common::{Der, Error, Result};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

/// A call under way.
pub(super) struct Call {
    core: Rc<Core>,
    /// `None` once its result has been returned.
    id: Option<u64>,
}

impl Call {
    pub(super) fn new(core: Rc<Core>, id: u64) -> Call {
        Call { core, id: Some(id) }
    }
}

impl Future for Call {
    type Output = Result<Reply>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = match self.id {
            Some(id) => ready!(self.core.calls.borrow_mut().poll(id, context.waker())),
            None => None,
        };
        self.id = None;
        Poll::Ready(result.unwrap_or_else(|| Err(Error::new(Der::INVAL, "a finished call was polled again"))))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            // A reply that came gives its buffer back outside of the table's borrow.
            let result = self.core.calls.borrow_mut().forget(id);
            drop(result);
        }
    }
}

/// Waits for a request.
pub(super) struct Accept {
    pub(super) core: Rc<Core>,
}

impl Future for Accept {
    type Output = Incoming;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Incoming> {
        self.core.accepts.set(true);
        let next = (self.core.written.get() < WRITTEN_PER_TURN).then(|| self.core.incoming.borrow_mut().pop_front());
        let Some(queued) = next.flatten() else {
            let mut acceptors = self.core.acceptors.borrow_mut();
            if !acceptors.iter().any(|waker| waker.will_wake(context.waker())) {
                acceptors.push(context.waker().clone());
            }
            return Poll::Pending;
        };
        let Queued { opcode, call, peer, message, is_trusted } = queued;
        let answer = Answer::new(self.core.clone(), peer, call);
        Poll::Ready(Incoming { opcode, message, is_trusted, answer })
    }
}

/// A read or write under way.
pub(super) struct Rma {
    core: Rc<Core>,
    started: Result<usize>,
}

impl Rma {
    pub(super) fn new(core: Rc<Core>, started: Result<usize>) -> Rma {
        Rma { core, started }
    }
}

impl Future for Rma {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        let index = match &self.started {
            Ok(index) => *index,
            Err(error) => return Poll::Ready(Err(error.clone())),
        };
        let mut table = self.core.rma.borrow_mut();
        match table.get(index) {
            Some(op) if !op.done => {
                op.at_end = AtEnd::Wake(Some(context.waker().clone()));
                return Poll::Pending;
            }
            _ => {}
        }
        let op = table.remove(index);
        drop(table);
        self.started = Err(Error::new(Der::INVAL, "a finished transfer was polled again"));
        Poll::Ready(match op.and_then(|op| op.error) {
            Some(error) => Err(error),
            None => Ok(()),
        })
    }
}

impl Drop for Rma {
    fn drop(&mut self) {
        let Ok(index) = self.started else { return };
        let mut table = self.core.rma.borrow_mut();
        match table.get(index) {
            Some(op) if !op.done => op.abandoned = true,
            _ => {}
        }
        let over = table.get(index).is_some_and(|op| op.done || (op.in_flight == 0 && !op.waiting));
        if over {
            let op = table.remove(index);
            drop(table);
            drop(op);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::memory::{MemoryConfig, MemoryNetwork};
    use crate::runtime::Runtime;
    use crate::types::Access;

    /// Aim: a transfer counts as an answer that is awaited, for as long as it lasts.
    #[test]
    fn transfers_are_awaited() {
        let network = MemoryNetwork::new(MemoryConfig::default());
        let [reader, owner] = ["reader", "owner"].map(|name| Runtime::new(network.open(name).unwrap()).unwrap());
        let (endpoint, mut there, mut here) = (reader.endpoint(), [1u8; 8], [0u8; 8]);
        let peer = endpoint.peer("memory://owner").unwrap();
        // SAFETY: `there` outlives the registration.
        let exposed = unsafe { owner.endpoint().expose(&[(there.as_mut_ptr(), 8)], Access::RemoteRead) }.unwrap();
        // SAFETY: `here` outlives the transfer.
        let read = unsafe { endpoint.rma_read(&peer, &exposed.descriptors(), 0, here.as_mut_ptr(), 8) };
        assert!(endpoint.awaits_answer());
        network.block_on(&[&reader, &owner], read).unwrap().unwrap();
        assert!(!endpoint.awaits_answer());
    }
}
