//! The pool map, as far as DTX recovery reads it.

use daos_common::pool_map::ComponentState;
use daos_wire::tx::TxTarget;

/// What the pool map says of a target. The fields are those of [`daos_common::pool_map::Target`].
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// Its state.
    pub state: ComponentState,
    /// Map version at which it last went out; 0 if never.
    pub out_version: u32,
    /// It has not been whole since it was added, or since it lost its store.
    pub is_blank: bool,
    /// Of two targets, the one with more of this has all that the other has.
    pub recency: (u32, u32),
}

/// One target's pool map, for one container.
pub trait MapView {
    /// Its version.
    fn version(&self) -> u32;

    /// `None` for a target that it doesn't have.
    fn standing(&self, target: TxTarget) -> Option<Standing>;

    /// The version up to which an administrator has accepted the container's losses.
    fn accepted(&self) -> Option<u32>;

    /// Whether a target was lost after version `since`. One that came back counts too: others may have decided without it.
    fn has_lost(&self, target: TxTarget, since: u32) -> bool {
        self.standing(target).is_some_and(|it| it.state.failed() || it.out_version > since)
    }

    /// The version at which a target went out, if it is away now.
    fn failed_in(&self, target: TxTarget) -> Option<u32> {
        self.standing(target).filter(|it| it.state.failed()).map(|it| it.out_version)
    }

    /// Whether a target is written to.
    fn takes_part(&self, target: TxTarget) -> bool {
        self.standing(target).is_some_and(|it| it.state.takes_part())
    }

    /// Whether a target is read and written.
    fn in_service(&self, target: TxTarget) -> bool {
        self.standing(target).is_some_and(|it| it.state.in_service())
    }
}
