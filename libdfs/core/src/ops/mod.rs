//! The file system operations.

pub mod acl;
pub mod ancestry;
pub mod attr;
pub mod deferred;
pub mod dir;
pub mod gather;
pub mod info;
pub mod io;
pub mod listing;
pub mod locks;
pub mod lookup;
pub mod names;
pub mod open;
pub mod paths;
pub mod promise;
mod removal;
pub mod removed;
pub mod setattr;
pub mod size;
pub mod space;
pub mod tree;
pub mod walk;
pub mod xattr;
