//! Stubs, soname, link arguments: see `daos-export`.
fn main() {
    daos_export::build::cdylib("libds3");
    daos_export::build::need(&["dfs", "daos", "daos_common", "gurt"]);
}
