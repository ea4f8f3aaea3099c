//! What follows the commit of a transaction that punches whole objects of a POSIX container. Most need nothing.

use crate::container::handle::Container;
use crate::object::handle::{OPEN_RW, Object};
use crate::object::route::Route;
use crate::object::times_table::{TOUCHED_DKEY, keys_of, open_table};
use crate::runtime::context::Context;
use crate::tx::sets::{Change, Write};
use crate::tx::view::View;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::reach::Reach;
use daos_common::{ObjectId, Result};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

/// The punched objects that need a further change.
#[derive(Default)]
pub(crate) struct Punched {
    /// Those that may have a row in the table of original times. In the transaction, its punch would make all removals conflict.
    restored: BTreeSet<ObjectId>,
    /// Wide files that the transaction writes again. Aggregation would take their homes for removed, and drop their reach.
    rewritten: BTreeSet<ObjectId>,
}

impl Punched {
    /// `None` if there are none.
    pub(crate) fn by(container: &Container, writes: &[Write]) -> Option<Punched> {
        let is_whole = |write: &Write| matches!(&write.change, Change::Punch { dkeys, .. } if dkeys.is_empty());
        let first = writes.iter().position(is_whole).filter(|_| container.is_posix)?;
        let mut punched = Punched::default();
        let mut wide = BTreeSet::new();
        for write @ Write { oid, change, .. } in &writes[first..] {
            if is_whole(write) {
                punched.restored.extend((container.times_class != 0).then(|| oid.file()));
                punched.rewritten.remove(oid);
                wide.extend((oid.type_byte() == TYPE_BYTE_ARRAY && oid.groups() > 1).then_some(*oid));
            } else if matches!(change, Change::Update { .. }) && wide.contains(oid) {
                punched.rewritten.insert(*oid);
            }
        }
        (!punched.restored.is_empty() || !punched.rewritten.is_empty()).then_some(punched)
    }

    /// Makes those changes. The transaction has taken effect, so a failure is only logged.
    pub(crate) async fn follow_up(self, context: &Rc<Context>, container: &Arc<Container>) {
        for oid in self.rewritten {
            if let Err(error) = touch_home(context, container, oid).await {
                tracing::error!("object {oid}: libdfs may see it shorter than it is: {error}; write its first chunk");
            }
        }
        for oid in self.restored {
            drop_times(context, container, oid).await;
        }
    }
}

async fn touch_home(context: &Rc<Context>, container: &Arc<Container>, oid: ObjectId) -> Result<()> {
    let file = Object::open(container, oid, OPEN_RW)?;
    file.punch_group(context, 0, Route::Group(Reach::home(file.groups())), &[TOUCHED_DKEY.into()], &[]).await
}

/// Drops the original times of an object that was punched. They no longer count, so a failure costs only their space.
pub(super) async fn drop_times(context: &Rc<Context>, container: &Arc<Container>, oid: ObjectId) {
    if let Err(error) = drop_row(context, container, oid).await {
        tracing::info!("object {oid}: its original times stay stored: {error}");
    }
}

async fn drop_row(context: &Rc<Context>, container: &Arc<Container>, oid: ObjectId) -> Result<()> {
    let (dkey, akey) = keys_of(oid);
    open_table(container, container.times_class, OPEN_RW)?
        .punch_akeys(context, View::Newest, 0, dkey.into(), vec![akey])
        .await
}
