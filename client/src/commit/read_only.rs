//! Commit of a read-only transaction: validates its reads against the uncertainty window (`daos_wire::tx`).

use crate::container::handle::Container;
use crate::object::handle::{OPEN_RO, Object, Whom};
use crate::object::route::{Route, group_of};
use crate::read::columns::GroupQuery;
use crate::runtime::context::Context;
use crate::tx::sets::Committing;
use crate::tx::view::View;
use daos_common::{Der, ObjectId, Result, flags};
use daos_wire::tx::{ReadScope, TxValidateRequest};
use daos_wire::{Opcode, encode};
use futures_util::stream;
use futures_util::stream::StreamExt;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// Scopes in one request, and requests at once.
const SCOPES_MAX: usize = 64;
const PARALLEL: usize = 32;

/// Checks the reads of a transaction without writes.
///
/// # Errors
/// `TX_RESTART`: one has a version in the uncertainty window by now; as [`Object::fetch`].
pub(crate) async fn validate(context: &Rc<Context>, container: &Arc<Container>, work: &Committing) -> Result<()> {
    let mut groups = BTreeMap::<(u64, u64, u32), Vec<ReadScope>>::new();
    for read in &work.reads {
        let group = group_of(&work.layouts[&read.oid], read.route).0;
        groups.entry((read.oid.hi, read.oid.lo, group)).or_default().push(read.scope.clone());
    }
    let check = async |(&(hi, lo, group), scopes): (&(u64, u64, u32), &[ReadScope])| {
        let oid = ObjectId { lo, hi };
        let object = Object::at(container, oid, OPEN_RO, work.layouts[&oid].clone());
        let ask = async |_: &View, whom: Whom| {
            let request = whom.request(Opcode::TxValidate, flags::UNCERTAIN, work.read_epoch);
            object
                .call_shard(context, request, |header| encode(&TxValidateRequest { header, scopes: scopes.to_vec() }))
                .await
        };
        let query =
            GroupQuery { object: &object, context, view: &View::At(work.read_epoch), route: Route::Group(group) };
        match query.ask(ask).await {
            // An engine of an older version has no uncertainty window.
            Err(error) if error.code() == Der::UNREG => Ok(()),
            answer => answer.map(drop),
        }
    };
    let requests: Vec<_> =
        groups.iter().flat_map(|(group, all)| all.chunks(SCOPES_MAX).map(move |some| (group, some))).collect();
    let mut answers = stream::iter(requests).map(check).buffer_unordered(PARALLEL);
    while let Some(answer) = answers.next().await {
        answer?;
    }
    Ok(())
}
