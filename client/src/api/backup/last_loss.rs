//! A container's last loss of data, as the limit of incremental streams.
//!
//! A loss takes data out of all earlier snapshots, and leaves no version that a difference could show. Such a snapshot no longer equals its
//! copy on the other side, so it is no base, neither in the source nor in the destination.

use crate::container::handle::Container;
use crate::runtime::context::Context;
use daos_common::{Der, Epoch, Result};
use daos_wire::lost::LAST_LOSS_ATTRIBUTE;
use daos_wire::pool::AttrAction;
use std::rc::Rc;

/// Checks that the source has lost nothing since the snapshot that a stream builds on: its base, or for a resumed whole stream its own.
///
/// # Errors
/// `DATA_LOSS`.
pub(super) fn check_source(last_loss: Option<Epoch>, snapshot: Epoch) -> Result<()> {
    if last_loss < Some(snapshot) {
        return Ok(());
    }
    Err(Der::DATA_LOSS.err(
        "it has lost data since the snapshot that the stream builds on, and a difference can't show that; send a whole stream of a \
         new snapshot, and base later streams on that",
    ))
}

/// Checks that a destination still has all of its base, or with 0 all that has arrived of a whole stream.
///
/// # Errors
/// `DATA_LOSS`; as [`last_loss`].
pub(super) async fn check_destination(context: &Rc<Context>, container: &Container, base: Epoch) -> Result<()> {
    if last_loss(context, container).await? < Some(base) {
        return Ok(());
    }
    Err(Der::DATA_LOSS.err(
        "it has lost data that the stream builds on; discard an unfinished receive (--abort), and receive a whole \
         stream into a new container",
    ))
}

/// The epoch of the last loss, or a slightly later one.
///
/// # Errors
/// `BUSY`: one is about to be recorded; as [`Container::attributes`].
pub(super) async fn last_loss(context: &Rc<Context>, container: &Container) -> Result<Option<Epoch>> {
    // Records first: one that is forgotten meanwhile is then found in the attribute.
    let losses = container.losses(context).await?;
    if losses.is_pending {
        return Err(Der::BUSY.err("it is being recovered from a loss of data; wait until the pool's rebuild is done"));
    }
    if let Some(recorded) = losses.epochs.last() {
        return Ok(Some(*recorded));
    }
    let value = match container.raw_attributes(context, AttrAction::Get(vec![LAST_LOSS_ATTRIBUTE.to_owned()])).await {
        // Release 0.3 forgets a loss without keeping its epoch.
        Err(error) if error.code() == Der::NONEXIST => return Ok(losses.all_before),
        reply => reply?.values.concat(),
    };
    let bytes = value.try_into().map_err(|_| Der::DF_INVAL.err("the epoch of the container's last loss is damaged"))?;
    Ok(Some(Epoch::from_le_bytes(bytes)))
}
