//! Compiles proto/ with protox (no protoc needed).

fn main() {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(["csi.proto", "mounter.proto", "registration.proto"], ["proto"])
        .unwrap_or_else(|error| panic!("proto files do not compile: {error:?}"));
    tonic_prost_build::configure()
        .btree_map(".")
        .include_file("packages.rs")
        .compile_fds(descriptors)
        .unwrap_or_else(|error| panic!("code generation from the proto files failed: {error}"));
}
