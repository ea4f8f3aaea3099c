//! What the kernel knows of the mount (inodes, open handles, cached attributes and pages), and keeping that coherent.

pub mod catalog;
pub mod coherence;
pub mod forgotten;
pub mod handles;
pub mod inodes;
pub mod kernel;
pub mod overtaken;
pub mod readahead;
pub mod revalidate;
pub mod views;
