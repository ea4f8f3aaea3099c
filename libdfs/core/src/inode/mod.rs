//! Where a file's inode is: in its entry, moved by a rename, or shared by several names.

pub mod links;
pub mod moves;
