//! The `.snap` directory of a mount.
