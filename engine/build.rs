//! Has the engine find the libfabric that is installed with it, wherever that is.
fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rustc-link-arg-bins=-Wl,-rpath,$ORIGIN:$ORIGIN/../lib");
    // That one is installed in libexec/daos/spdk.
    #[cfg(feature = "spdk")]
    println!("cargo:rustc-link-arg-bins=-Wl,-rpath,$ORIGIN/../../../lib");
}
