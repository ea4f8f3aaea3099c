//! The C ABI as Rust sees it: types, constants and prototypes made by bindgen from the headers (see `wrapper.h`).
//!
//! The crate `daos-api` is a safe API over it.
//!
//! Programs that use it are linked with `libdaos.so`, `libdfs.so` and `libduns.so`, and need no build script for that.
//!
//! - As a git or path dependency, it takes the headers of its tree, and links by import libraries, which have the symbols and sonames
//!   of the real ones and no code. DAOS has to be installed only where the program runs.
//! - Packaged or vendored, it finds headers and libraries by pkg-config (`daos-dev` of Debian, or what `PKG_CONFIG_PATH` names).
//!
//! The build script of a direct dependent gets the directory of the import libraries as `DEP_DAOS_SYS_IMPORT_DIR`. The crates that
//! *are* the C libraries choose from there what they link (`daos_export::build`).
//!
//! Enumerations are plain integers with their enumerators as constants. Records are `Copy` and have a zeroed `Default`.
#![allow(
    missing_docs,
    non_camel_case_types,
    non_snake_case,
    non_upper_case_globals,
    unnecessary_transmutes,
    unsafe_op_in_unsafe_fn,
    clippy::all,
    clippy::undocumented_unsafe_blocks,
    rustdoc::all
)]

include!(concat!(env!("OUT_DIR"), "/bindings.rs"));

/// The handle that stands for none.
pub const DAOS_HDL_INVAL: daos_handle_t = daos_handle_t { cookie: 0 };
/// In place of a transaction handle: the operation is a transaction of its own.
pub const DAOS_TX_NONE: daos_handle_t = DAOS_HDL_INVAL;
/// The object identifier that stands for none.
pub const DAOS_OBJ_NIL: daos_obj_id_t = daos_obj_id_t { lo: 0, hi: 0 };
/// The highest epoch: "now" for reads.
pub const DAOS_EPOCH_MAX: daos_epoch_t = u64::MAX;
/// In place of a length in `dfs_punch`: up to the end of the file.
pub const DFS_MAX_FSIZE: daos_size_t = u64::MAX;
