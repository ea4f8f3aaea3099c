//! Model checks of the protocols with stateright: every interleaving within stated bounds, where the simulator samples some.
//!
//! The models call the product's own decisions where they can, and restate the I/O around them. Each has planted errors, which must
//! give counterexamples. `make test` runs small bounds, and `make model` the ignored tests too. The crate has nothing but tests.
#![cfg(test)]

mod check;
mod column_updates;
mod commit;
mod promotion;
mod wal_data;
mod write_back;
