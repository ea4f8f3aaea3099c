//! Encrypted and compressed containers.
