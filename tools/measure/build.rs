//! Links against the libraries of the C ABI that the tools call.
fn main() {
    daos_export::build::link_to(&["daos", "daos_common", "dfs"]);
}
