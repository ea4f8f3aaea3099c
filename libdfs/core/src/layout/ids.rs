//! Numbers of the container properties and object types that a file system uses.

/// Property numbers (`DAOS_PROP_CO_*`).
pub mod prop {
    /// Label.
    pub const LABEL: u32 = 0x1001;
    /// Layout type.
    pub const LAYOUT_TYPE: u32 = 0x1002;
    /// Redundancy factor.
    pub const REDUN_FAC: u32 = 0x1007;
    /// Superblock and root directory object ids.
    pub const ROOTS: u32 = 0x1011;
    /// Value of [`LAYOUT_TYPE`] for a file system.
    pub const LAYOUT_POSIX: u64 = 1;
}

/// Object type of directories (`DAOS_OT_MULTI_HASHED`).
pub const TYPE_DIRECTORY: u8 = 0;
/// Object type of files (`DAOS_OT_ARRAY_BYTE`).
pub const TYPE_FILE: u8 = 13;
/// Object type of locks and their sessions (`DAOS_OT_MULTI_LEXICAL`): one that no file, directory or shared inode has.
pub const TYPE_LOCKS: u8 = daos_locks::table::OBJECT_TYPE;
