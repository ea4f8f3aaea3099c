//! Widens the removals of a transaction that was refused because a file is not where it was believed to be.

use crate::container::handle::Container;
use crate::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RO, Object};
use crate::object::route::place;
use crate::runtime::context::Context;
use crate::tx::sets::Committing;
use crate::tx::view::View;
use daos_common::Result;
use daos_common::reach::Reach;
use std::rc::Rc;
use std::sync::Arc;

/// Widens each to what its home says, and further than it was: the shards of home may differ. Whether any could be.
///
/// # Errors
/// As [`Object::open`].
pub(super) async fn widen(context: &Rc<Context>, container: &Arc<Container>, work: &mut Committing) -> Result<bool> {
    let mut is_wider = false;
    for removal in work.removals.iter_mut().filter(|removal| removal.reach != Some(Reach::All)) {
        let layout = place(container, removal.file)?;
        let body = Object::at(container, removal.file, OPEN_RO | OPEN_NEVER_PUNCHED, layout.clone());
        let told = body.ask_reach(context, &View::Newest).await.ok();
        let wider = Some(told.filter(|_| told > removal.reach).unwrap_or(Reach::All));
        assert!(wider > removal.reach, "each attempt is wider than the last, so they end");
        removal.reach = wider;
        work.writes.retain(|write| !removal.has(write));
        work.writes.extend(removal.writes(|| layout.groups));
        work.layouts.insert(removal.file, layout);
        is_wider = true;
    }
    Ok(is_wider)
}
