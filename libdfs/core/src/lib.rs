//! The DAOS file system: a POSIX name space in a container.
//!
//! Called by `libdfs.so`, the C API of `daos_fs.h`; reaches storage through the exported C symbols of `libdaos.so` alone,
//! by way of `daos_api`. Directories are objects whose dkeys are names, files are byte arrays; each module says which
//! messages its calls cost. No call uses what it remembers without asking whether it still holds: every call sees what other
//! clients did before it.

pub mod ancestry;
pub mod attr;
pub mod check;
pub mod cont;
pub mod dfuse;
pub mod dir;
pub mod direct;
pub mod entry;
pub mod errno;
mod expected;
pub mod filter;
pub mod global;
pub mod held;
pub mod hints;
pub mod info;
pub mod io;
pub mod links;
pub mod listing;
pub mod location;
pub mod locks;
pub mod lookup;
pub mod mount;
pub mod names;
pub mod node;
pub mod paths;
pub mod reader;
pub mod removed;
pub mod repair;
mod series;
pub mod size;
pub mod space;
pub mod superblock;
mod survey;
mod transact;
pub mod tree;
pub mod uns;
pub mod xattr;

pub use errno::answer;
pub use transact::View;
