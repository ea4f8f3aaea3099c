//! The DAOS file system: a POSIX name space in a container.
//!
//! Called by `libdfs.so`, the C API of `daos_fs.h`; reaches storage through the exported C symbols of `libdaos.so` alone,
//! by way of `daos_api`. Directories are objects whose dkeys are names, files are byte arrays; each module says which
//! messages its calls cost. Every call sees what other clients did before it: what it remembers, it uses only under a lease or as a
//! precondition that the engine checks. A listing may have read ahead.
#![forbid(unsafe_code)]

pub mod admin;
pub mod cache;
pub mod direct;
pub mod errno;
pub mod inode;
pub mod layout;
pub mod mount;
pub mod ops;
pub mod uns;

pub use errno::answer;
pub use mount::transact::{View, in_transaction};
