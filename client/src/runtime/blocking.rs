//! Blocking calls: the calling thread drives a context of its own, or one of the [`endpoint_pool`].

use super::context::{Context, discard};
use super::endpoint_pool::{self, Binding, Driver};
use super::process;
use super::waiter::Waiter;
use daos_common::{Der, Result};
use futures_channel::oneshot;
use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};

/// The calling thread's context, if it has one.
struct ThreadSlot(RefCell<Option<Rc<Context>>>);

thread_local! {
    static THREAD: ThreadSlot = const { ThreadSlot(RefCell::new(None)) };
    /// Takes its place once it is destroyed, for `atexit` handlers and later destructors: a context lasts while it has tasks, so
    /// whoever waits for one of them finds the context that drives it.
    static LATE: Cell<ManuallyDrop<Weak<Context>>> = const { Cell::new(ManuallyDrop::new(Weak::new())) };
}

impl Drop for ThreadSlot {
    fn drop(&mut self) {
        if let Some(context) = self.0.get_mut().take() {
            discard(context);
        }
    }
}

/// The calling thread's use of a context. Every function of the C API has instances of [`block_on`], so the work is here.
enum Access {
    /// It is out of the thread's slot meanwhile. `None` only during the drop.
    Own(Option<Rc<Context>>),
    Pooled(Driver),
}

impl Access {
    fn begin() -> Result<Access> {
        Ok(match endpoint_pool::enter()? {
            Some(driver) => Access::Pooled(driver),
            None => Access::Own(Some(take_thread_context()?)),
        })
    }

    fn context(&self) -> &Rc<Context> {
        match self {
            Access::Own(context) => context.as_ref().expect("it is there until the drop"),
            Access::Pooled(driver) => driver.context(),
        }
    }

    fn drive<T>(&mut self, future: Pin<&mut dyn Future<Output = T>>) -> T {
        match self {
            Access::Own(_) => self.context().runtime().block_on(future),
            Access::Pooled(driver) => driver.drive(future),
        }
    }
}

impl Drop for Access {
    fn drop(&mut self) {
        if let Access::Own(context) = self
            && let Some(context) = context.take().filter(|_| !std::thread::panicking())
        {
            return_thread_context(context);
        }
    }
}

/// Runs a future until it is done. Nothing of the context may outlive the future.
///
/// # Errors
/// `UNINIT`: the library is not initialised (in this process); what opening an endpoint answers; what the future does.
pub fn block_on<T: Send, F: Future<Output = Result<T>>>(make: impl FnOnce(Rc<Context>) -> F) -> Result<T> {
    // Declared first, so that the future is dropped while a pooled context is locked.
    let mut access = Access::begin()?;
    let future = pin!(make(access.context().clone()));
    access.drive(future)
}

/// A call that [`spawn`] has begun.
pub struct Spawned {
    outcome: oneshot::Receiver<Result<()>>,
    /// Keeps the thread's further calls on the pooled context that has this one.
    _binding: Option<Binding>,
}

impl Spawned {
    /// Waits for it, on the thread that has begun it.
    ///
    /// # Errors
    /// Those of the call; `UNINIT`: its context was closed before it was done.
    pub fn wait(mut self) -> Result<()> {
        if let Ok(Some(outcome)) = self.outcome.try_recv() {
            return outcome;
        }
        let outcome = &mut self.outcome;
        block_on(|_| async { outcome.await.unwrap_or_else(|_| Err(Der::UNINIT.err("the library was finalised"))) })
    }
}

/// Begins a call. All blocking calls of this thread drive it from now on, until it is done.
///
/// # Errors
/// `UNINIT`; what opening an endpoint answers.
pub fn spawn<F: Future<Output = Result<()>> + 'static>(
    make: impl FnOnce(Rc<Context>) -> F + 'static,
) -> Result<Spawned> {
    let access = Access::begin()?;
    let (sender, outcome) = oneshot::channel();
    let context = access.context().clone();
    let waiter = Waiter::current();
    // Its first message goes out with those of the call that this thread makes next.
    access.context().runtime().launch(|| async move {
        let call = pin!(make(context));
        drop(sender.send(Waiter::attach(waiter, call).await));
    });
    let binding = if let Access::Pooled(driver) = &access { Some(driver.binding()) } else { None };
    Ok(Spawned { outcome, _binding: binding })
}

fn take_thread_context() -> Result<Rc<Context>> {
    let mut held =
        THREAD.try_with(|slot| slot.0.borrow_mut().take()).unwrap_or_else(|_| replace_late(Weak::new()).upgrade());
    if held.as_ref().is_some_and(|context| !context.is_current())
        && let Some(stale) = held.take()
    {
        discard(stale);
    }
    // Empty also while this thread is inside another call of ours (a completion callback): that one gets its own.
    match held {
        Some(context) => Ok(context),
        None => Context::open(process::system()?),
    }
}

fn return_thread_context(context: Rc<Context>) {
    match THREAD.try_with(|slot| slot.0.borrow_mut().replace(context.clone())) {
        Ok(previous) => previous.into_iter().for_each(discard),
        Err(_) if Rc::strong_count(&context) > 1 => drop(replace_late(Rc::downgrade(&context))),
        Err(_) => {}
    }
}

fn replace_late(context: Weak<Context>) -> Weak<Context> {
    ManuallyDrop::into_inner(LATE.replace(ManuallyDrop::new(context)))
}

/// Closes the calling thread's context; others close when their threads next use or leave the library.
pub fn close_thread_context() {
    if let Ok(Some(context)) = THREAD.try_with(|slot| slot.0.borrow_mut().take()) {
        discard(context);
    }
}
