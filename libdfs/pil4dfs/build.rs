//! A function of libdaos that has no stand-in in `daos-interception` must fail the link, not somebody's program.
fn main() {
    println!("cargo:rustc-cdylib-link-arg=-Wl,-z,defs");
}
