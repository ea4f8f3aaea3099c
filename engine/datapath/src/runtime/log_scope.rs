//! Log scopes: the pool and the operation that a task works for. The log adds them to each line; the thread's name tells the target.
//!
//! A `tracing` span would allocate and format its fields for every request. A scope is copied into a thread-local while its task is
//! polled, and formatted only when a line is written.

use daos_wire::Opcode;
use std::cell::Cell;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use uuid::Uuid;

thread_local! {
    static CURRENT: Cell<LogScope> = const { Cell::new(LogScope { pool: Uuid::nil(), operation: Operation::None }) };
}

/// What a task works for. It is shown as ` pool=UUID op=NAME`, without the parts that are unknown.
#[derive(Clone, Copy)]
pub struct LogScope {
    pool: Uuid,
    operation: Operation,
}

#[derive(Clone, Copy)]
enum Operation {
    None,
    Request(u16),
    Task(&'static str),
}

impl LogScope {
    /// Of a request. Those about a pool begin with the version, the length of a UUID, and the pool's.
    #[inline]
    pub fn request(opcode: u16, body: &[u8]) -> LogScope {
        let pool = match body.first_chunk::<18>() {
            Some([_, 16, pool @ ..]) => Uuid::from_bytes(*pool),
            _ => Uuid::nil(),
        };
        LogScope { pool, operation: Operation::Request(opcode) }
    }

    /// Of background work.
    pub fn task(name: &'static str, pool: Uuid) -> LogScope {
        LogScope { pool, operation: Operation::Task(name) }
    }

    /// Of the task that is running.
    #[inline]
    pub fn current() -> LogScope {
        CURRENT.get()
    }

    /// Has a future run in this scope.
    #[inline]
    pub fn over<F: Future>(self, future: F) -> Scoped<F> {
        Scoped { scope: self, future }
    }
}

impl fmt::Display for LogScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use Opcode::{GroupMap, MgmtForward, Ping, PoolFind, RankInfo, Relay, Swim};
        let pool = self.pool;
        match self.operation {
            Operation::None => Ok(()),
            Operation::Task(name) => write!(f, " pool={pool} op={name}"),
            Operation::Request(number) => match Opcode::from_number(number) {
                None => write!(f, " op={number}"),
                // Their bodies may begin like a UUID by chance.
                Some(name @ (GroupMap | MgmtForward | Ping | PoolFind | RankInfo | Relay | Swim)) => {
                    write!(f, " op={name:?}")
                }
                Some(name) if pool.is_nil() => write!(f, " op={name:?}"),
                Some(name) => write!(f, " pool={pool} op={name:?}"),
            },
        }
    }
}

pin_project_lite::pin_project! {
    /// See [`LogScope::over`].
    pub struct Scoped<F> {
        scope: LogScope,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Scoped<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let outer = CURRENT.replace(*this.scope);
        let polled = this.future.poll(context);
        CURRENT.set(outer);
        polled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{FutureExt, pending};

    /// Aim: a request's scope holds whenever it runs, and not while it waits; a label is not taken for a pool.
    #[test]
    fn a_scope_follows_its_task() {
        let (pool, shown) = (Uuid::from_u128(7), || LogScope::current().to_string());
        let scope = LogScope::request(Opcode::ObjUpdate as u16, &daos_wire::encode(&(pool, 1u8)).unwrap());
        let mut task = Box::pin(scope.over(async {
            pending!();
            shown()
        }));
        assert_eq!((task.as_mut().now_or_never(), shown()), (None, String::new()));
        assert_eq!(task.now_or_never().unwrap(), format!(" pool={pool} op=ObjUpdate"));
        let find = LogScope::request(Opcode::PoolFind as u16, &daos_wire::encode(&"sixteen letters.").unwrap());
        assert_eq!(find.to_string(), " op=PoolFind");
    }
}
