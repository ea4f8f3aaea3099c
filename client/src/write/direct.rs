//! A change of a shard that only one target has.

use crate::object::handle::{Object, ShardRequest, UNCONFIRMED};
use crate::runtime::context::Context;
use daos_common::Result;
use daos_fabric::Reply;
use daos_wire::object::ObjHeader;
use std::rc::Rc;

/// As [`Object::call_shard`]. The place of a file is confirmed whenever the pool map has changed.
pub(super) async fn change_shard(
    object: &Object,
    context: &Rc<Context>,
    request: ShardRequest<'_>,
    encode: impl Fn(ObjHeader) -> Result<Vec<u8>>,
) -> Result<Reply> {
    loop {
        match object.call_shard(context, request, &encode).await {
            Err(error) if error.code() == UNCONFIRMED && object.relies_on_place(request.flags) => {
                Box::pin(object.confirm_place(context)).await?;
            }
            outcome => return outcome,
        }
    }
}
