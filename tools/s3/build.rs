//! Links against the library of the C ABI that the file system is built on.
fn main() {
    daos_export::build::link_to(&["daos"]);
}
