//! A function of libdaos that has no stand-in in `daos-interception` must fail the link, not somebody's program.
fn main() {
    daos_export::build::omit_default_imports();
    println!("cargo:rustc-cdylib-link-arg=-Wl,-z,defs");
    // In a build of the workspace, s3s turns on the C functions of crc-fast, which would be exported.
    println!("cargo:rustc-cdylib-link-arg=-Wl,--exclude-libs,ALL");
}
