//! With the feature `spdk`: bindings of what is used of SPDK, and its static libraries. pkg-config finds both.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    #[cfg(feature = "spdk")]
    spdk::bind();
}

#[cfg(feature = "spdk")]
mod spdk {
    use std::collections::BTreeSet;
    use std::env;
    use std::path::{Path, PathBuf};
    use std::process::Command;

    const PACKAGES: [&str; 5] = ["spdk_bdev_nvme", "spdk_bdev_aio", "spdk_init", "spdk_env_dpdk", "spdk_syslibs"];
    const HEADERS: [&str; 10] =
        ["accel", "bdev", "env", "init", "log", "nvme", "module/bdev/nvme", "rpc", "thread", "version"];
    /// Earlier releases can't flush an NVMe drive.
    const VERSION_CHECK: &str = "#if SPDK_VERSION_MAJOR < 26\n#error \"DAOS needs SPDK 26.01 or later\"\n#endif\n";
    const FUNCTIONS: &str = "vsnprintf|spdk_(log_open|env_(opts_init|init)|pci_addr_parse|dma_(zmalloc|free)|\
        pci_device_cfg_(read|write)16|nvme_ctrlr_(fail|is_failed|get_admin_qp_failure_reason|get_pci_device|get_opts)|\
        rpc_set_state|subsystem_load_config|(iobuf|accel|bdev|bdev_nvme)_(get_opts|set_opts|initialize)|\
        thread_(lib_init_ext|create|poll|exit|is_exited|destroy)|(get|set)_thread|put_io_channel|\
        nvme_(transport_id_parse|ctrlr_get_default_ctrlr_opts|ns_get_ctrlr|ctrlr_get_data|ctrlr_cmd_get_log_page)|\
        bdev_nvme_(create|delete|get_default_ctrlr_opts)|\
        bdev_(open_ext|close|desc_get_bdev|get_io_channel|read|write|flush|unmap|free_io|has_write_cache|is_zoned|\
        io_type_supported|get_(num_blocks|block_size|md_size|module_ctx)))";
    const OPAQUE: &str = "spdk_(bdev|bdev_io|bdev_desc|io_channel|thread|cpuset|pci_device)|spdk_nvme_(cmd|ctrlr_data|ctrlr_opts|transport_id)";

    pub fn bind() {
        let flags = pkg_config();
        link(&flags);
        let includes = HEADERS.map(|name| format!("#include <spdk/{name}.h>\n")).concat();
        let out_dir = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
        bindgen::Builder::default()
            .header_contents("spdk.h", &(includes + VERSION_CHECK))
            .clang_args(flags.iter().filter(|flag| flag.starts_with("-I") || flag.starts_with("-D")))
            .allowlist_function(FUNCTIONS)
            .allowlist_var("SPDK_RPC_RUNTIME")
            .allowlist_type("spdk_log_level")
            .opaque_type(OPAQUE)
            .prepend_enum_name(false)
            .layout_tests(false)
            .generate_comments(false)
            .merge_extern_blocks(true)
            .generate()
            .expect("SPDK's headers make bindings")
            .write_to_file(out_dir.join("spdk.rs"))
            .expect("the bindings are writable");
    }

    fn link(flags: &[String]) {
        let directories: Vec<&str> = flags.iter().filter_map(|flag| flag.strip_prefix("-L")).collect();
        directories.iter().for_each(|directory| println!("cargo:rustc-link-search=native={directory}"));
        let mut seen = BTreeSet::new();
        for flag in flags.iter().filter(|flag| seen.insert(*flag)) {
            match flag.strip_prefix("-l") {
                // Modules and drivers register themselves in constructors; nothing refers to them.
                Some(name) if name.starts_with("spdk_") || name.starts_with("rte_") => {
                    println!("cargo:rustc-link-lib=static:+whole-archive,-bundle={name}");
                    let archives = directories.iter().map(|directory| format!("{directory}/lib{name}.a"));
                    archives.filter(|it| Path::new(it).exists()).for_each(|it| println!("cargo:rerun-if-changed={it}"));
                }
                Some(name) => println!("cargo:rustc-link-lib={name}"),
                // An SPDK that isn't installed names its own ISA-L by path.
                None if flag.ends_with(".a") => {
                    let (directory, file) = flag.rsplit_once('/').expect("the path of an archive is absolute");
                    println!("cargo:rustc-link-search=native={directory}");
                    println!("cargo:rustc-link-lib=static:-bundle,+verbatim={file}");
                }
                None => {}
            }
        }
    }

    fn pkg_config() -> Vec<String> {
        let mut command = Command::new("pkg-config");
        // The later one counts.
        for name in ["PKG_CONFIG_PATH", "SPDK_PKG_CONFIG_PATH"] {
            println!("cargo:rerun-if-env-changed={name}");
            command.envs(env::var_os(name).map(|path| ("PKG_CONFIG_PATH", path)));
        }
        let output = command.args(["--static", "--cflags", "--libs"]).args(PACKAGES).output().expect("pkg-config runs");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.success(),
            "the feature spdk needs SPDK; `make stage SPDK=1` finds or builds one: {said}"
        );
        String::from_utf8_lossy(&output.stdout).split_whitespace().map(str::to_owned).collect()
    }
}
