//! HTTP/1.1 with or without TLS, and the life of the process.

mod body;
mod connection;
pub mod daemon;
mod tls;
