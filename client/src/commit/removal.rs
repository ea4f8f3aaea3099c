//! Widens the removals of a transaction that was refused because a file is not where it was believed to be.

use crate::container::handle::Container;
use crate::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RO, Object};
use crate::object::route::place;
use crate::runtime::context::Context;
use crate::tx::sets::Committing;
use crate::tx::view::View;
use daos_common::Result;
use daos_common::reach::Reach;
use futures_util::future::join_all;
use std::rc::Rc;
use std::sync::Arc;

/// Widens those whose homes say that they are too narrow. If none does, all go to all groups: the shards of a home may differ. Whether
/// any could be widened.
///
/// # Errors
/// As [`Object::open`].
pub(super) async fn widen(context: &Rc<Context>, container: &Arc<Container>, work: &mut Committing) -> Result<bool> {
    let narrow = Vec::from_iter(work.removals.iter_mut().filter(|removal| removal.reach != Some(Reach::All)));
    let layouts = narrow.iter().map(|removal| place(container, removal.file)).collect::<Result<Vec<_>>>()?;
    let questions = narrow.iter().zip(&layouts).map(|(removal, layout)| {
        let body = Object::at(container, removal.file, OPEN_RO | OPEN_NEVER_PUNCHED, layout.clone());
        let believed = removal.reach;
        async move {
            let told = body.ask_reach(context, &View::Newest).await.unwrap_or(Reach::All);
            (Some(told) > believed).then_some(told)
        }
    });
    let mut wider = join_all(questions).await;
    if wider.iter().all(Option::is_none) {
        wider.fill(Some(Reach::All));
    }
    for ((removal, layout), reach) in narrow.into_iter().zip(layouts).zip(&wider).filter(|(_, reach)| reach.is_some()) {
        assert!(*reach > removal.reach, "each attempt is wider than the last, so they end");
        removal.reach = *reach;
        work.writes.retain(|write| !removal.has(write));
        work.writes.extend(removal.writes(|| layout.groups));
        work.layouts.insert(removal.file, layout);
    }
    Ok(!wider.is_empty())
}
