//! The position of an enumeration.

/// Where a listing goes on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Anchor {
    /// Group it has come to (dkeys only).
    pub group: u32,
    /// Do not go on to the next group (`DIOF_TO_SPEC_GROUP`).
    pub one_group: bool,
    /// Position in that group's shard; at most [`Anchor::POSITION_MAX_BYTES`].
    pub position: Vec<u8>,
    /// Nothing follows.
    pub eof: bool,
}

impl Anchor {
    /// Longest position that a target answers with.
    pub const POSITION_MAX_BYTES: usize = 96;
}
