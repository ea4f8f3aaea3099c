//! Copying trees of files between file systems and POSIX containers, as `cp -a` does: owners (or else no set-id bits), modes,
//! modification times, symlinks, hard links, special files, the user's extended attributes and holes are kept.
//!
//! Work is a queue of directories, files and pieces of large files, for any number of threads. What is finished gets its
//! time of change last, so that a file that has the source's size and time is a whole one: a copy that was interrupted
//! goes on where it was when it is started again. Until then the directory that it began carries [`MARK`].
//!
//! Cost of a small file from an empty start: four calls to the source (entry, opening, attributes, data) and four to the
//! destination (making, data, attributes, time). A container takes up to 32 of one directory together, in two commits.

mod acls;
mod contents;
mod engine;
mod hard_links;
mod placed;
pub mod posix;
mod total;
pub mod tree;

pub use engine::{Counts, copy_directory, copy_file, open_or_make};
pub use placed::Placed;
pub use total::Total;

/// Extended attribute of a directory that is being made by a copy; its value names the source.
pub const MARK: &[u8] = b"user.daos.copy";
/// Extended attribute of a path that stands for a container: a copy would be a second path to it.
const LINK_TO_CONTAINER: &[u8] = b"user.daos";

#[cfg(test)]
mod tests;
