//! Send and receive.
