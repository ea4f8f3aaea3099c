//! The unified name space: paths that stand for containers.
//!
//! A path is either direct (`daos://pool/container/dir/file`) or lies on a file system at or below an entry whose extended
//! attribute `user.daos` names pool and container by their UUIDs. Called by `libduns.so` and the tools.

pub(crate) mod links;
pub mod mount_system;
pub(crate) mod resolve;

pub use links::{POSIX, Wanted, create, create_container, destroy, link, pool_uuid};
pub use resolve::{Options, Resolved, above, attribute, parse_attribute, resolve, resolve_below};
